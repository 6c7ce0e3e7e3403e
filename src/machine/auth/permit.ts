/**
 * The permissions that each command needs. Servers check them when a request arrives, so that a
 * denied one costs no log entry. Every node checks again on apply, as they may have changed.
 */
import { latin1Decode } from '../../base/latin1.js'
import type { PutRequest, RequestOp, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { isAlarmQuery } from '../kv/alarm-commands.js'
import type { Command } from '../kv/commands.js'
import type { KvError } from '../kv/errors.js'
import { ABOVE_ALL_KEYS, intervalWith } from '../kv/intervals.js'
import { keyRange } from '../kv/range.js'
import type { KeyRange, Store } from '../kv/store.js'
import type { Caller } from './caller.js'
import { AUTH_ERRORS } from './errors.js'
import { type AuthRequest, isAuthQuery } from './requests.js'
import { type Access, allows, BACKUP_ROLE, type Rights } from './rights.js'

type State = Pick<Store, 'auth' | 'leases' | 'versions'>

/** The range of all keys. It can start at '\0' because keys are never empty. */
const ALL_KEYS: KeyRange = { key: '\0', end: null }

/** Returns why the caller may not send the command, or null. */
export function permit(state: State, caller: Caller | null, command: Command): KvError | null {
  const { auth } = state
  if (!auth.enabled || caller?.type === 'Cluster') return null
  if (caller === null) return AUTH_ERRORS.userEmpty
  if (caller.mustBeCurrent === true && caller.revision < auth.revision)
    return AUTH_ERRORS.oldRevision
  const rights = auth.rightsOf(caller.name)
  if (rights === null) return needsRoot(command) ? AUTH_ERRORS.userNotFound : AUTH_ERRORS.denied
  if (command.type === 'Auth') return permitAuth(state, caller.name, rights, command.request)
  if (needsRoot(command)) return rights.isRoot ? null : AUTH_ERRORS.denied
  // Reject an outdated login, which may belong to a deleted user of the same name.
  if (caller.revision < auth.revision) return AUTH_ERRORS.oldRevision
  return rights.isRoot || new Check(state, rights).command(command) ? null : AUTH_ERRORS.denied
}

/** Returns why the caller may not read or write all keys of a range, or null. */
export function permitRange(
  { auth }: Pick<State, 'auth'>,
  caller: Caller | null,
  access: Access,
  range: KeyRange,
): KvError | null {
  if (!auth.enabled || caller?.type === 'Cluster') return null
  if (caller === null) return AUTH_ERRORS.userEmpty
  const rights = auth.rightsOf(caller.name)
  if (rights === null) return AUTH_ERRORS.denied
  if (caller.revision < auth.revision) return AUTH_ERRORS.oldRevision
  return allows(rights, access, range) ? null : AUTH_ERRORS.denied
}

export function needsRoot(command: Command): boolean {
  switch (command.type) {
    case 'Compact':
    case 'Auth':
      return true
    case 'Alarm':
      return !isAlarmQuery(command.request)
    default:
      return false
  }
}

function permitAuth(
  { auth }: State,
  caller: string,
  rights: Rights,
  request: AuthRequest,
): KvError | null {
  if (isAuthQuery(request) && auth.actsAs(caller, BACKUP_ROLE)) return null
  switch (request.type) {
    case 'Authenticate':
      // Only a member that has checked the password may log a user in.
      return AUTH_ERRORS.denied
    case 'UserGet':
      return rights.isRoot || request.request.name === caller ? null : AUTH_ERRORS.denied
    case 'RoleGet': {
      const isOwn = auth.user(caller)?.roles.includes(request.request.role) ?? false
      return rights.isRoot || isOwn ? null : AUTH_ERRORS.denied
    }
    default:
      return rights.isRoot ? null : AUTH_ERRORS.denied
  }
}

/** Checks one user's permissions for each key and lease that a command touches. */
class Check {
  readonly #state: State
  readonly #rights: Rights
  /** Leases already found writable. A transaction may name the same lease many times. */
  readonly #writable = new Set<string>()

  constructor(state: State, rights: Rights) {
    this.#state = state
    this.#rights = rights
  }

  /** True if the command is allowed for this user, who does not have the role `root`. */
  command(command: Command): boolean {
    switch (command.type) {
      case 'Put':
        return this.#put(command.request)
      case 'Range':
        return this.#may('read', command.request)
      case 'DeleteRange':
        return this.#delete(command.request)
      case 'Txn':
        return this.#txn(command.request)
      case 'LeaseRevoke':
        return this.#lease('write', command.request.ID)
      case 'LeaseKeepAlives':
        return command.request.ids.every((id) => this.#lease('write', id))
      case 'LeaseTimeToLive':
        return !command.request.keys || this.#lease('read', command.request.ID)
      case 'LeaseLeases':
        return [...this.#state.leases.all()].every(({ id }) => this.#lease('read', id))
      case 'Changes':
        return allows(this.#rights, 'read', ALL_KEYS)
      case 'LeaseGrant':
      case 'Alarm':
        return true
      // An invalid command only returns its error. `permit` decides Auth and Compact earlier.
      case 'Refused':
        return true
      case 'Auth':
      case 'Compact':
        return false
    }
  }

  /** The user needs the permissions of both branches, whichever branch is executed. */
  #txn({ compare, success, failure }: TxnRequest): boolean {
    return (
      compare.every((one) => this.#may('read', one)) &&
      success.every((op) => this.#op(op)) &&
      failure.every((op) => this.#op(op))
    )
  }

  #op({ request }: RequestOp): boolean {
    switch (request?.$case) {
      case 'requestRange':
        return this.#may('read', request.value)
      case 'requestPut':
        return this.#put(request.value)
      case 'requestDeleteRange':
        return this.#delete(request.value)
      case 'requestTxn':
        return this.#txn(request.value)
      case undefined:
        return false
    }
  }

  /** A put with a lease needs write access to all of the lease's keys, which expire with it. */
  #put({ key, prevKv, lease }: PutRequest): boolean {
    const range: KeyRange = { key: latin1Decode(key), end: '' }
    return (
      allows(this.#rights, 'write', range) &&
      (!prevKv || allows(this.#rights, 'read', range)) &&
      this.#lease('write', lease)
    )
  }

  #delete(request: { key: Uint8Array; rangeEnd: Uint8Array; prevKv: boolean }): boolean {
    return this.#may('write', request) && (!request.prevKv || this.#may('read', request))
  }

  #may(access: Access, { key, rangeEnd }: { key: Uint8Array; rangeEnd: Uint8Array }): boolean {
    return allows(this.#rights, access, keyRange(key, rangeEnd))
  }

  /** Whether the user has this access to all keys of the lease. True for an unknown lease. */
  #lease(access: Access, id: string): boolean {
    if (access === 'write' && this.#writable.has(id)) return true
    const { leases, versions } = this.#state
    if (leases.get(id) === null) return true
    // The keys are sorted, so skip all that the same interval of permissions covers.
    let [key] = versions.attached(id, '', 1)
    while (key !== undefined) {
      const interval = intervalWith(this.#rights[access], key)
      if (interval === null) return false
      if (interval.high === ABOVE_ALL_KEYS) break
      key = versions.attached(id, interval.high, 1)[0]
    }
    if (access === 'write') this.#writable.add(id)
    return true
  }
}
