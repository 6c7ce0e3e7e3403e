/**
 * Whether etcd has executed a request of its log. The log has rejected requests too, and names
 * neither their outcome nor etcd's patch version. The rules are those of `etcdserver/apply.go`,
 * `etcdserver/apply_auth.go` and `auth/store.go` in etcd 3.4.23, 3.5.16 and 3.5.30.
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
export type Verdict = 'executed' | 'rejected' | { readonly doubt: string }

interface Circumstances {
  /** The user in the request's header. */
  readonly caller: Caller | null
  /** The alarms that etcd obeys if it has not restarted since they changed. */
  readonly obeyed: Alarms
}

export function verdictOf(
  store: Store,
  command: Command,
  { caller, obeyed }: Circumstances,
): Verdict {
  const shallow: Command =
    command.type === 'Txn' ? { ...command, request: shallowTxn(command.request) } : command
  if (obeyed.refusal(shallow) !== null) return 'rejected'
  const isDenied = !isUnchecked(store, command) && permit(store, caller, command) !== null
  // A new alarm also turns the checks of rights off, until it is cleared or etcd restarts.
  if (isDenied && obeyed.size === 0 && isAlwaysDenied(store, shallow, caller)) return 'rejected'
  if (store.alarms.refusal(command) !== null || (isDenied && obeyed.size > 0))
    return { doubt: 'etcd does not always reject it during an alarm' }
  if (isDenied)
    return { doubt: 'its user lacks a permission that only some versions of etcd require' }
  if (command.type === 'Auth' && isDisputed(store, command.request))
    return { doubt: 'versions of etcd treat such a password or permission differently' }
  return 'executed'
}

/** What all versions check of a transaction: no nested one, and of a put only the key. */
function shallowTxn(txn: TxnRequest): TxnRequest {
  const shallow = ({ request }: RequestOp): RequestOp[] => {
    if (request?.$case === 'requestTxn') return []
    if (request?.$case !== 'requestPut') return [{ request }]
    return [{ request: { ...request, value: { ...request.value, lease: '0', prevKv: false } } }]
  }
  return { ...txn, success: txn.success.flatMap(shallow), failure: txn.failure.flatMap(shallow) }
}

/** etcd checks no rights for some requests once they are in its log. */
function isUnchecked({ leases }: Store, command: Command): boolean {
  if (command.type === 'LeaseRevoke') return leases.get(command.request.ID)?.keys.size === 0
  return ['Compact', 'Alarm', 'LeaseGrant'].includes(command.type)
}

function isAlwaysDenied(store: Store, shallow: Command, caller: Caller | null): boolean {
  // etcd looks at the user only when it checks a key.
  if (shallow.type === 'Txn') {
    const { compare, success, failure } = shallow.request
    if (compare.length + success.length + failure.length === 0) return false
  }
  // etcd 3.5.16 accepts this from root with an outdated login, and 3.4.23 does not.
  const isRoot = caller?.type === 'User' && store.auth.rightsOf(caller.name)?.isRoot === true
  if (shallow.type === 'LeaseRevoke' && isRoot) return false
  return permit(store, caller, shallow) !== null
}

function isDisputed({ auth }: Store, change: AuthRequest): boolean {
  // In etcd 3.4 the empty password then logs in, and in 3.5 none does.
  if (change.type === 'UserChangePassword')
    return change.request.password === '' && change.request.hashedPassword === ''
  if (change.type !== 'RoleGrantPermission' || change.request.perm === undefined) return false
  const { name, perm } = change.request
  const [key, end] = [latin1Decode(perm.key), latin1Decode(perm.rangeEnd)]
  // Of the permissions that begin at one key etcd replaces only the first, and their order is open.
  const rivals = auth.role(name)?.permissions.filter((one) => one.key === key) ?? []
  return key === '' || (rivals.length > 1 && rivals.some((one) => one.end === end))
}
