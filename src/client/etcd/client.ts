/**
 * A client of etcd's v3 API, for Quorate clusters (Raft or PBFT) and for etcd itself. It uses the
 * given endpoints in turn, repeats requests where that is certainly harmless, and reports if the
 * outcome of a request is unknown.
 *
 * It trusts the member that answers. If single members must not be trusted, use `Client` with
 * `pbft`.
 */
import type { Permission } from '../../gen/etcd/api/authpb/auth.js'
import type {
  AlarmMember,
  AlarmResponse,
  AuthDisableResponse,
  AuthEnableResponse,
  AuthRoleAddResponse,
  AuthRoleDeleteResponse,
  AuthRoleGetResponse,
  AuthRoleGrantPermissionResponse,
  AuthRoleListResponse,
  AuthRoleRevokePermissionResponse,
  AuthStatusResponse,
  AuthUserAddResponse,
  AuthUserChangePasswordResponse,
  AuthUserDeleteResponse,
  AuthUserGetResponse,
  AuthUserGrantRoleResponse,
  AuthUserListResponse,
  AuthUserRevokeRoleResponse,
  CompactionResponse,
  DeleteRangeResponse,
  HashKVResponse,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeResponse,
  LeaseTimeToLiveResponse,
  MemberAddResponse,
  MemberListResponse,
  MemberPromoteResponse,
  MemberRemoveResponse,
  MemberUpdateResponse,
  PutResponse,
  RangeResponse,
  StatusResponse,
  TxnResponse,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import type { KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import type { UnaryMethod } from '../../rpc/types.js'
import type { CallTimeout } from '../client.js'
import { parseEndpoints } from '../endpoints.js'
import { ClientError, ofRead } from '../errors.js'
import * as kv from '../kv.js'
import { Calls } from './calls.js'
import { Election } from './election.js'
import { askKeepAlive, grantLease, type Lease, type LeaseOptions } from './lease.js'
import { type HoldOptions, hold, Lock } from './lock.js'
import * as methods from './methods.js'
import { type EtcdClientOptions, etcdSettings } from './options.js'
import { readSnapshot } from './snapshot.js'
import { repeatOf, Txn } from './txn.js'
import { Watch, type WatchOptions } from './watch.js'

export interface SerializableOption extends CallTimeout {
  /**
   * Read what the member has applied so far, which works without a leader. Default: linearizable.
   */
  readonly serializable?: boolean
}

export class EtcdClient {
  readonly #calls: Calls

  /** Throws ClientError (InvalidRequest) if an option is invalid. Does not connect yet. */
  constructor(options: EtcdClientOptions) {
    const parsed = parseEndpoints(options.endpoints, options.tls !== undefined)
    if ('bad' in parsed)
      throw new ClientError('InvalidRequest', `not an endpoint (host:port): ${parsed.bad}`)
    if (parsed.endpoints.length === 0)
      throw new ClientError('InvalidRequest', 'a client needs at least one endpoint')
    this.#calls = new Calls(parsed.endpoints, etcdSettings(options))
  }

  get endpoints(): readonly string[] {
    return this.#calls.endpoints
  }

  /** Not repeated if it may have been executed; it then throws `Indeterminate`. */
  put(
    key: kv.Bytes,
    value: kv.Bytes,
    options: kv.PutOptions & CallTimeout = {},
  ): Promise<PutResponse> {
    const call = { repeat: 'write', timeoutMs: options.timeoutMs } as const
    return this.#calls.unary(methods.PUT, kv.putRequest(key, value, options), call)
  }

  /** Returns the key with its value, or null if it does not exist. */
  async get(
    key: kv.Bytes,
    options: Pick<kv.RangeOptions, 'revision'> & SerializableOption = {},
  ): Promise<KeyValue | null> {
    return (await this.range(key, options)).kvs[0] ?? null
  }

  range(key: kv.Bytes, options: kv.RangeOptions & SerializableOption = {}): Promise<RangeResponse> {
    const serializable = options.serializable ?? false
    const request = { ...kv.rangeRequest(key, options), serializable }
    const call = { repeat: 'read', timeoutMs: options.timeoutMs } as const
    return this.#calls.unary(methods.RANGE, request, call)
  }

  /** Not repeated if it may have been executed; it then throws `Indeterminate`. */
  delete(
    key: kv.Bytes,
    options: kv.DeleteOptions & CallTimeout = {},
  ): Promise<DeleteRangeResponse> {
    const call = { repeat: 'write', timeoutMs: options.timeoutMs } as const
    return this.#calls.unary(methods.DELETE_RANGE, kv.deleteRequest(key, options), call)
  }

  /** Repeated like a read if it only reads. */
  txn(options: CallTimeout = {}): Txn {
    return new Txn((request): Promise<TxnResponse> => {
      const call = { repeat: repeatOf(request), timeoutMs: options.timeoutMs }
      return this.#calls.unary(methods.TXN, request, call)
    })
  }

  watch(key: kv.Bytes, options: WatchOptions = {}): Watch {
    return new Watch(this.#calls, key, options)
  }

  /** Grants a lease and keeps it alive. `ttl` in seconds. */
  lease(ttl: number, options: LeaseOptions = {}): Promise<Lease> {
    return grantLease(this.#calls, ttl, options)
  }

  /** Waits until this client holds the lock; see `Lock.token` and `Lock.lost`. */
  async lock(name: string, options: HoldOptions = {}): Promise<Lock> {
    return new Lock(await hold(this.#calls, name, '', options))
  }

  election(name: string): Election {
    return new Election(this.#calls, name)
  }

  /** Deletes the history below `revision`. With `physical`, waits until its space is free. */
  compact(
    revision: number,
    options: { readonly physical?: boolean } & CallTimeout = {},
  ): Promise<CompactionResponse> {
    const request = { revision, physical: options.physical ?? false }
    const call = { repeat: 'write', timeoutMs: options.timeoutMs } as const
    return this.#calls.unary(methods.COMPACT, request, call)
  }

  // Leases of any client, by id.

  grant(ttl: number, id = '0'): Promise<LeaseGrantResponse> {
    return this.#calls.unary(methods.LEASE_GRANT, { TTL: String(ttl), ID: id }, { repeat: 'write' })
  }

  revoke(id: string): Promise<LeaseRevokeResponse> {
    return this.#calls.unary(methods.LEASE_REVOKE, { ID: id }, { repeat: 'write' })
  }

  /** The answer's TTL is 0 if the cluster does not know the lease. */
  async keepAliveOnce(id: string): Promise<LeaseKeepAliveResponse> {
    return (await askKeepAlive(this.#calls, id)).response
  }

  timeToLive(id: string, keys = false): Promise<LeaseTimeToLiveResponse> {
    return this.#calls.unary(methods.LEASE_TIME_TO_LIVE, { ID: id, keys }, { repeat: 'read' })
  }

  leases(): Promise<LeaseLeasesResponse> {
    return this.#calls.unary(methods.LEASE_LEASES, {}, { repeat: 'read' })
  }

  // Members.

  memberList(options: { readonly linearizable?: boolean } = {}): Promise<MemberListResponse> {
    const request = { linearizable: options.linearizable ?? true }
    return this.#calls.unary(methods.MEMBER_LIST, request, { repeat: 'read' })
  }

  /** Adds a member, which then has to be started. A learner has no vote until it is promoted. */
  memberAdd(member: {
    readonly peerURLs: string[]
    readonly isLearner: boolean
  }): Promise<MemberAddResponse> {
    return this.#calls.unary(methods.MEMBER_ADD, member, { repeat: 'write' })
  }

  memberRemove(id: string): Promise<MemberRemoveResponse> {
    return this.#calls.unary(methods.MEMBER_REMOVE, { ID: id }, { repeat: 'write' })
  }

  memberUpdate(id: string, peerURLs: string[]): Promise<MemberUpdateResponse> {
    return this.#calls.unary(methods.MEMBER_UPDATE, { ID: id, peerURLs }, { repeat: 'write' })
  }

  memberPromote(id: string): Promise<MemberPromoteResponse> {
    return this.#calls.unary(methods.MEMBER_PROMOTE, { ID: id }, { repeat: 'write' })
  }

  alarms(): Promise<AlarmResponse> {
    return this.#calls.unary(methods.ALARM, { action: 0, memberID: '0', alarm: 0 }, READ)
  }

  /** Ends one alarm, or all of them by default. Returns the alarms that were active. */
  async disarm(alarm: AlarmMember = NO_ALARM): Promise<AlarmResponse> {
    const clear = (one: AlarmMember) =>
      this.#calls.unary(methods.ALARM, { action: 2, ...one }, { repeat: 'repeatable' })
    if (alarm.memberID !== NO_ALARM.memberID || alarm.alarm !== NO_ALARM.alarm) return clear(alarm)
    const { header, alarms } = await this.alarms()
    const cleared: AlarmMember[] = []
    for (const one of alarms) cleared.push(...(await clear(one)).alarms)
    return { header, alarms: cleared }
  }

  // Users and roles.

  authEnable(): Promise<AuthEnableResponse> {
    return this.#calls.unary(methods.AUTH_ENABLE, {}, { repeat: 'write' })
  }

  authDisable(): Promise<AuthDisableResponse> {
    return this.#calls.unary(methods.AUTH_DISABLE, {}, { repeat: 'write' })
  }

  authStatus(): Promise<AuthStatusResponse> {
    return this.#calls.unary(methods.AUTH_STATUS, {}, READ)
  }

  /** Without a password it is known by its certificate alone. */
  userAdd(name: string, password: string | null): Promise<AuthUserAddResponse> {
    const options = { noPassword: password === null }
    const request = { name, password: password ?? '', options, hashedPassword: '' }
    return this.#calls.unary(methods.USER_ADD, request, { repeat: 'write' })
  }

  userGet(name: string): Promise<AuthUserGetResponse> {
    return this.#calls.unary(methods.USER_GET, { name }, READ)
  }

  userList(): Promise<AuthUserListResponse> {
    return this.#calls.unary(methods.USER_LIST, {}, READ)
  }

  userDelete(name: string): Promise<AuthUserDeleteResponse> {
    return this.#calls.unary(methods.USER_DELETE, { name }, { repeat: 'write' })
  }

  userChangePassword(name: string, password: string): Promise<AuthUserChangePasswordResponse> {
    const request = { name, password, hashedPassword: '' }
    return this.#calls.unary(methods.USER_CHANGE_PASSWORD, request, { repeat: 'write' })
  }

  userGrantRole(user: string, role: string): Promise<AuthUserGrantRoleResponse> {
    return this.#calls.unary(methods.USER_GRANT_ROLE, { user, role }, { repeat: 'write' })
  }

  userRevokeRole(name: string, role: string): Promise<AuthUserRevokeRoleResponse> {
    return this.#calls.unary(methods.USER_REVOKE_ROLE, { name, role }, { repeat: 'write' })
  }

  roleAdd(name: string): Promise<AuthRoleAddResponse> {
    return this.#calls.unary(methods.ROLE_ADD, { name }, { repeat: 'write' })
  }

  roleGet(role: string): Promise<AuthRoleGetResponse> {
    return this.#calls.unary(methods.ROLE_GET, { role }, READ)
  }

  roleList(): Promise<AuthRoleListResponse> {
    return this.#calls.unary(methods.ROLE_LIST, {}, READ)
  }

  roleDelete(role: string): Promise<AuthRoleDeleteResponse> {
    return this.#calls.unary(methods.ROLE_DELETE, { role }, { repeat: 'write' })
  }

  roleGrantPermission(name: string, perm: Permission): Promise<AuthRoleGrantPermissionResponse> {
    return this.#calls.unary(methods.ROLE_GRANT_PERMISSION, { name, perm }, { repeat: 'write' })
  }

  roleRevokePermission(
    role: string,
    range: Pick<Permission, 'key' | 'rangeEnd'>,
  ): Promise<AuthRoleRevokePermissionResponse> {
    const { key, rangeEnd } = range
    const request = { role, key, rangeEnd }
    return this.#calls.unary(methods.ROLE_REVOKE_PERMISSION, request, { repeat: 'write' })
  }

  // Requests to the member at `endpoint`.

  status(endpoint: string, options: CallTimeout = {}): Promise<StatusResponse> {
    return this.#ask(endpoint, methods.STATUS, {}, options)
  }

  /** Resolves when the member has given back the memory and disk space that compactions have freed. */
  async defragment(endpoint: string, options: CallTimeout = {}): Promise<void> {
    await this.#calls.at(endpoint, methods.DEFRAGMENT, {}, options.timeoutMs)
  }

  hashKv(endpoint: string, revision = 0): Promise<HashKVResponse> {
    return this.#ask(endpoint, methods.HASH_KV, { revision })
  }

  /**
   * Yields the member's state as an etcd database in pieces, the last one being the SHA-256 of the
   * others. Not linearizable: it contains what this member has applied. Throws ClientError if it is
   * incomplete.
   */
  snapshot(endpoint: string): AsyncGenerator<Uint8Array, void> {
    return readSnapshot(this.#calls, endpoint)
  }

  /** Makes a linearizable read. It succeeds if the member is healthy. */
  async ping(endpoint: string, options: CallTimeout = {}): Promise<void> {
    const request = kv.rangeRequest('health')
    await this.#ask(endpoint, methods.RANGE, request, options)
  }

  /** Transfers leadership from the member at `endpoint` to the member `target`. */
  async moveLeader(endpoint: string, target: string): Promise<void> {
    await this.#calls.at(endpoint, methods.MOVE_LEADER, { targetID: target })
  }

  /** Asks one member, for requests that change nothing. */
  async #ask<Req, Res>(
    endpoint: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    { timeoutMs }: CallTimeout = {},
  ): Promise<Res> {
    try {
      return await this.#calls.at(endpoint, method, request, timeoutMs)
    } catch (error) {
      throw error instanceof ClientError ? ofRead(error) : error
    }
  }

  /**
   * Ends all calls and watches, and stops renewing leases. Calls without an answer are rejected.
   */
  close(): void {
    this.#calls.close()
  }
}

const READ = { repeat: 'read' } as const

const NO_ALARM: AlarmMember = { memberID: '0', alarm: 0 }
