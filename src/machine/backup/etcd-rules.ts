/**
 * Decides whether etcd executed a request in its log. The log also has rejected requests, and
 * records neither their outcome nor etcd's patch version. The rules are those of
 * `etcdserver/apply.go`, `etcdserver/apply_auth.go` and `auth/store.go` in etcd 3.4.23, 3.5.16 and
 * 3.5.30.
 */
import { latin1Decode } from '../../base/latin1.js'
import type { RequestOp, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { Caller } from '../auth/caller.js'
import { permit } from '../auth/permit.js'
import type { AuthRequest } from '../auth/requests.js'
import type { Alarms } from '../kv/alarms.js'
import type { Command } from '../kv/commands.js'
import type { Store } from '../kv/store.js'

/** `doubt` says why some members or versions of etcd execute the request and others do not. */
export type EtcdOutcome = 'executed' | 'rejected' | { readonly doubt: string }

interface Circumstances {
  /** The user in the request's header. */
  readonly caller: Caller | null
  /** The alarms that etcd enforces, provided that it has not restarted since the last change. */
  readonly obeyed: Alarms
}

export function outcomeInEtcd(
  store: Store,
  command: Command,
  { caller, obeyed }: Circumstances,
): EtcdOutcome {
  const shallow: Command =
    command.type === 'Txn' ? { ...command, request: shallowTxn(command.request) } : command
  if (obeyed.refusal(shallow) !== null) return 'rejected'
  const isDenied = !isUnchecked(store, command) && permit(store, caller, command) !== null
  // A denial is certain only without an alarm: a new alarm disables etcd's permission checks until
  // it is cleared or etcd restarts.
  if (isDenied && obeyed.size === 0 && isAlwaysDenied(store, shallow, caller)) return 'rejected'
  if (store.alarms.refusal(command) !== null || (isDenied && obeyed.size > 0))
    return { doubt: 'etcd does not always reject it during an alarm' }
  if (isDenied)
    return { doubt: 'its user lacks a permission that only some versions of etcd require' }
  if (command.type === 'Auth' && isDisputed(store, command.request))
    return { doubt: 'versions of etcd treat such a password or permission differently' }
  return 'executed'
}

/** Strips what some etcd versions do not check: nested Txns, and a put's lease and prevKv. */
function shallowTxn(txn: TxnRequest): TxnRequest {
  const shallow = ({ request }: RequestOp): RequestOp[] => {
    if (request?.$case === 'requestTxn') return []
    if (request?.$case !== 'requestPut') return [{ request }]
    return [{ request: { ...request, value: { ...request.value, lease: '0', prevKv: false } } }]
  }
  return { ...txn, success: txn.success.flatMap(shallow), failure: txn.failure.flatMap(shallow) }
}

/** True for requests whose permissions etcd does not check once they are in its log. */
function isUnchecked({ leases }: Store, command: Command): boolean {
  if (command.type === 'LeaseRevoke') return leases.get(command.request.ID)?.keys.size === 0
  return ['Compact', 'Alarm', 'LeaseGrant'].includes(command.type)
}

function isAlwaysDenied(store: Store, shallow: Command, caller: Caller | null): boolean {
  // etcd authorizes a Txn key by key, so it never denies an empty Txn.
  if (shallow.type === 'Txn') {
    const { compare, success, failure } = shallow.request
    if (compare.length + success.length + failure.length === 0) return false
  }
  // etcd 3.5.16 lets root revoke a lease with an outdated login, but 3.4.23 does not.
  const isRoot = caller?.type === 'User' && store.auth.rightsOf(caller.name)?.isRoot === true
  if (shallow.type === 'LeaseRevoke' && isRoot) return false
  return permit(store, caller, shallow) !== null
}

function isDisputed({ auth }: Store, change: AuthRequest): boolean {
  // After a change to an empty password, etcd 3.4 accepts it at login, but 3.5 accepts none.
  if (change.type === 'UserChangePassword')
    return change.request.password === '' && change.request.hashedPassword === ''
  if (change.type !== 'RoleGrantPermission' || change.request.perm === undefined) return false
  const { name, perm } = change.request
  const [key, end] = [latin1Decode(perm.key), latin1Decode(perm.rangeEnd)]
  // Of a role's permissions with the same start key, etcd replaces an arbitrary one.
  const rivals = auth.role(name)?.permissions.filter((one) => one.key === key) ?? []
  return key === '' || (rivals.length > 1 && rivals.some((one) => one.end === end))
}
