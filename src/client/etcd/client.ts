/** The client of etcd's API. */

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
import { requireInteger, requireLeaseId } from '../arguments.js'
import type { CallTimeout } from '../client.js'
import { givenEndpoints } from '../endpoints.js'
import { asReadError, ClientError } from '../errors.js'
import { checkOptions } from '../known-options.js'
import * as kv from '../kv.js'
import { Calls, callOf } from './calls.js'
import { Election } from './election.js'
import { grantLease, type Lease, type LeaseOptions, renewLease } from './lease.js'
import { acquireLock, type HoldOptions, Lock, tryAcquireLock } from './lock.js'
import * as methods from './methods.js'
import { type EtcdClientOptions, etcdSettings } from './options.js'
import { readSnapshot } from './snapshot.js'
import { isSerializable, retryClassOf, Txn } from './txn.js'
import { Watch, type WatchOptions } from './watch.js'

/** The options of a read by `EtcdClient`. */
export interface SerializableOption extends CallTimeout {
  /** Read what the member has applied so far, even without a leader. Default: linearizable. */
  readonly serializable?: boolean
}

/**
 * A client of etcd's v3 API, for Quorate clusters (Raft or PBFT) and for etcd itself. It uses the
 * given endpoints in turn, retries a request only if that is known to be safe, and reports when the
 * outcome of a request is unknown.
 *
 * It trusts the member that responds. If single members must not be trusted, use `Client` with
 * `pbft`.
 *
 *     await using client = new EtcdClient({ endpoints: ['127.0.0.1:2379'] })
 *     await client.put('greeting', 'hello')
 *     const kv = await client.get('greeting')
 */
export class EtcdClient {
  readonly #calls: Calls

  /** Throws ClientError (InvalidRequest) if an option is invalid. Does not connect yet. */
  constructor(options: EtcdClientOptions) {
    checkOptions('EtcdClient', options, 'EtcdClient')
    checkOptions('tls', options.tls, 'tls')
    const endpoints = givenEndpoints(options.endpoints, options.tls !== undefined)
    this.#calls = new Calls(endpoints, etcdSettings(options), options)
  }

  /** The endpoints that the client uses now. */
  get endpoints(): readonly string[] {
    return this.#calls.endpoints
  }

  /**
   * Sets the value of a key. Not retried if it may have been executed; it then throws
   * `Indeterminate`.
   */
  async put(
    key: kv.Bytes,
    value: kv.Bytes,
    options: kv.PutOptions & CallTimeout = {},
  ): Promise<PutResponse> {
    checkOptions('put', options, 'put')
    const call = callOf('write', options)
    return this.#calls.unary(methods.PUT, kv.putRequest(key, value, options), call)
  }

  /** Returns the key with its value, or null if it does not exist. */
  async get(
    key: kv.Bytes,
    options: Pick<kv.RangeOptions, 'revision'> & SerializableOption = {},
  ): Promise<KeyValue | null> {
    return (await this.range(key, options)).kvs[0] ?? null
  }

  /** Reads a key, or with `prefix` or `rangeEnd` a range of keys, in one response. */
  async range(
    key: kv.Bytes,
    options: kv.RangeOptions & SerializableOption = {},
  ): Promise<RangeResponse> {
    checkOptions('get or range', options, 'etcdRange')
    const serializable = options.serializable ?? false
    const request = { ...kv.rangeRequest(key, options), serializable }
    const call = { ...callOf('read', options), serializable }
    return this.#calls.unary(methods.RANGE, request, call)
  }

  /**
   * Reads a range of any size in parts, all at the same revision, at the pace of the caller. Only
   * the last part has `header`, `more` and `count`. The timeout applies to each part. Throws
   * ClientError, also after some parts: if the revision is compacted, or the member fails. Needs
   * Quorate 0.4 or etcd 3.7.
   *
   * @example
   * for await (const { kvs } of client.rangeStream('users/', { prefix: true })) save(kvs)
   */
  async *rangeStream(
    key: kv.Bytes,
    options: Omit<kv.RangeOptions, `${'sort' | 'min' | 'max'}${string}`> & SerializableOption = {},
  ): AsyncGenerator<RangeResponse, void> {
    checkOptions('rangeStream', options, 'etcdRange')
    const request = {
      ...kv.rangeRequest(key, options),
      serializable: options.serializable ?? false,
    }
    for await (const { rangeResponse } of this.#calls.read(methods.RANGE_STREAM, request, options))
      if (rangeResponse !== undefined) yield rangeResponse
  }

  /**
   * Deletes a key or a range of keys. Not retried if it may have been executed; it then throws
   * `Indeterminate`.
   */
  async delete(
    key: kv.Bytes,
    options: kv.DeleteOptions & CallTimeout = {},
  ): Promise<DeleteRangeResponse> {
    checkOptions('delete', options, 'delete')
    const call = callOf('write', options)
    return this.#calls.unary(methods.DELETE_RANGE, kv.deleteRequest(key, options), call)
  }

  /** Starts a transaction, which `commit` sends. A read-only transaction is retried like a read. */
  txn(options: CallTimeout = {}): Txn {
    checkOptions('txn', options)
    return new Txn(async (request): Promise<TxnResponse> => {
      kv.checkTxn(request)
      const call = {
        serializable: isSerializable(request),
        ...callOf(retryClassOf(request), options),
      }
      return this.#calls.unary(methods.TXN, request, call)
    })
  }

  /** Reports the changes of a key or a range of keys, in order and across failures of members. */
  watch(key: kv.Bytes, options: WatchOptions = {}): Watch {
    checkOptions('watch', options, 'watch')
    return new Watch(this.#calls, key, options)
  }

  /** Grants a lease and keeps it alive. `ttl` in seconds. */
  async lease(ttl: number, options: LeaseOptions = {}): Promise<Lease> {
    checkOptions('lease', options, 'lease')
    return grantLease(this.#calls, ttl, options)
  }

  /** Waits until this client holds the lock; see `Lock.token` and `Lock.lost`. */
  async lock(name: string, options: HoldOptions = {}): Promise<Lock> {
    checkOptions('lock', options, 'hold')
    return new Lock(await acquireLock(this.#calls, name, '', options))
  }

  /**
   * Tries to take the lock without waiting. Returns null if another client holds it or is waiting
   * for it.
   *
   * @example
   * await using lock = await client.tryLock('jobs/nightly')
   * if (lock !== null) await runJob(lock.lost)
   */
  async tryLock(name: string, options: HoldOptions = {}): Promise<Lock | null> {
    checkOptions('tryLock', options, 'hold')
    const held = await tryAcquireLock(this.#calls, name, options)
    return held === null ? null : new Lock(held)
  }

  /** Returns the election with this name, to campaign in it or observe it. Sends no request yet. */
  election(name: string): Election {
    return new Election(this.#calls, name)
  }

  /** Deletes the history below `revision`. With `physical`, waits until its space is free. */
  async compact(
    revision: number,
    options: { readonly physical?: boolean } & CallTimeout = {},
  ): Promise<CompactionResponse> {
    checkOptions('compact', options, 'compact')
    const request = {
      revision: requireInteger('a revision', revision),
      physical: options.physical ?? false,
    }
    const call = callOf('write', options)
    return this.#calls.unary(methods.COMPACT, request, call)
  }

  // Calls that manage any lease by its id.

  /** Grants a lease of `ttl` seconds without renewing it. By default the cluster chooses the id. */
  async grant(ttl: number, id = '0', options: CallTimeout = {}): Promise<LeaseGrantResponse> {
    checkOptions('grant', options)
    return this.#calls.unary(
      methods.LEASE_GRANT,
      { TTL: String(requireInteger('ttl', ttl)), ID: requireLeaseId(id) },
      callOf('write', options),
    )
  }

  /** Revokes a lease and deletes its keys. */
  async revoke(id: string, options: CallTimeout = {}): Promise<LeaseRevokeResponse> {
    checkOptions('revoke', options)
    return this.#calls.unary(
      methods.LEASE_REVOKE,
      { ID: requireLeaseId(id) },
      callOf('write', options),
    )
  }

  /** Renews a lease once. The response's TTL is 0 if the cluster does not know the lease. */
  async keepAliveOnce(id: string, options: CallTimeout = {}): Promise<LeaseKeepAliveResponse> {
    checkOptions('keepAliveOnce', options)
    return (await renewLease(this.#calls, requireLeaseId(id), options)).response
  }

  /** Returns a lease's remaining seconds (-1 if it is unknown) and, with `keys`, its keys. */
  async timeToLive(
    id: string,
    keys = false,
    options: CallTimeout = {},
  ): Promise<LeaseTimeToLiveResponse> {
    checkOptions('timeToLive', options)
    return this.#calls.unary(
      methods.LEASE_TIME_TO_LIVE,
      { ID: requireLeaseId(id), keys },
      callOf('read', options),
    )
  }

  /** Lists the ids of all leases. */
  async leases(options: CallTimeout = {}): Promise<LeaseLeasesResponse> {
    checkOptions('leases', options)
    return this.#calls.unary(methods.LEASE_LEASES, {}, callOf('read', options))
  }

  // Calls that manage the cluster's members.

  /** Lists the members. With `linearizable: false` it works without a leader. */
  async memberList(
    options: { readonly linearizable?: boolean } & CallTimeout = {},
  ): Promise<MemberListResponse> {
    checkOptions('memberList', options, 'memberList')
    const request = { linearizable: options.linearizable ?? true }
    return this.#calls.unary(methods.MEMBER_LIST, request, callOf('read', options))
  }

  /** Adds a member, which then has to be started. A learner has no vote until it is promoted. */
  async memberAdd(
    member: {
      readonly peerURLs: string[]
      readonly isLearner: boolean
    },
    options: CallTimeout = {},
  ): Promise<MemberAddResponse> {
    checkOptions('memberAdd', options)
    return this.#calls.unary(methods.MEMBER_ADD, member, callOf('write', options))
  }

  /** Removes a member. `id` is decimal, as `memberList` returns it. */
  async memberRemove(id: string, options: CallTimeout = {}): Promise<MemberRemoveResponse> {
    checkOptions('memberRemove', options)
    return this.#calls.unary(methods.MEMBER_REMOVE, { ID: id }, callOf('write', options))
  }

  /** Changes the URLs at which the other members reach a member. */
  async memberUpdate(
    id: string,
    peerURLs: string[],
    options: CallTimeout = {},
  ): Promise<MemberUpdateResponse> {
    checkOptions('memberUpdate', options)
    return this.#calls.unary(methods.MEMBER_UPDATE, { ID: id, peerURLs }, callOf('write', options))
  }

  /** Gives a learner a vote. Fails until it has caught up with the leader. */
  async memberPromote(id: string, options: CallTimeout = {}): Promise<MemberPromoteResponse> {
    checkOptions('memberPromote', options)
    return this.#calls.unary(methods.MEMBER_PROMOTE, { ID: id }, callOf('write', options))
  }

  /** Lists the active alarms, such as NOSPACE. */
  async alarms(options: CallTimeout = {}): Promise<AlarmResponse> {
    checkOptions('alarms', options)
    return this.#calls.unary(
      methods.ALARM,
      { action: 0, memberID: '0', alarm: 0 },
      callOf('read', options),
    )
  }

  /** Clears one alarm, or all of them by default. Returns the alarms that were active. */
  async disarm(alarm: AlarmMember = NO_ALARM, options: CallTimeout = {}): Promise<AlarmResponse> {
    checkOptions('disarm', options)
    const clear = (one: AlarmMember) =>
      this.#calls.unary(methods.ALARM, { action: 2, ...one }, callOf('repeatable', options))
    if (alarm.memberID !== NO_ALARM.memberID || alarm.alarm !== NO_ALARM.alarm) return clear(alarm)
    const { header, alarms } = await this.alarms(options)
    const cleared: AlarmMember[] = []
    for (const one of alarms) cleared.push(...(await clear(one)).alarms)
    return { header, alarms: cleared }
  }

  // Calls that manage users and roles.

  /** Enables authentication. A user with the role `root` must exist: see docs/users.md. */
  async authEnable(options: CallTimeout = {}): Promise<AuthEnableResponse> {
    checkOptions('authEnable', options)
    return this.#calls.unary(methods.AUTH_ENABLE, {}, callOf('write', options))
  }

  /** Disables authentication. Users and roles are kept. */
  async authDisable(options: CallTimeout = {}): Promise<AuthDisableResponse> {
    checkOptions('authDisable', options)
    return this.#calls.unary(methods.AUTH_DISABLE, {}, callOf('write', options))
  }

  /** Reports whether authentication is enabled. */
  async authStatus(options: CallTimeout = {}): Promise<AuthStatusResponse> {
    checkOptions('authStatus', options)
    return this.#calls.unary(methods.AUTH_STATUS, {}, callOf('read', options))
  }

  /** Adds a user. Without a password the user can authenticate only by certificate. */
  async userAdd(
    name: string,
    password: string | null,
    options: CallTimeout = {},
  ): Promise<AuthUserAddResponse> {
    checkOptions('userAdd', options)
    const noPassword = password === null
    const request = { name, password: password ?? '', options: { noPassword }, hashedPassword: '' }
    return this.#calls.unary(methods.USER_ADD, request, callOf('write', options))
  }

  /** Returns the roles of a user. */
  async userGet(name: string, options: CallTimeout = {}): Promise<AuthUserGetResponse> {
    checkOptions('userGet', options)
    return this.#calls.unary(methods.USER_GET, { name }, callOf('read', options))
  }

  /** Lists the names of all users. */
  async userList(options: CallTimeout = {}): Promise<AuthUserListResponse> {
    checkOptions('userList', options)
    return this.#calls.unary(methods.USER_LIST, {}, callOf('read', options))
  }

  /** Deletes a user. */
  async userDelete(name: string, options: CallTimeout = {}): Promise<AuthUserDeleteResponse> {
    checkOptions('userDelete', options)
    return this.#calls.unary(methods.USER_DELETE, { name }, callOf('write', options))
  }

  /** Gives a user a new password. */
  async userChangePassword(
    name: string,
    password: string,
    options: CallTimeout = {},
  ): Promise<AuthUserChangePasswordResponse> {
    checkOptions('userChangePassword', options)
    const request = { name, password, hashedPassword: '' }
    return this.#calls.unary(methods.USER_CHANGE_PASSWORD, request, callOf('write', options))
  }

  /** Gives a role to a user. */
  async userGrantRole(
    user: string,
    role: string,
    options: CallTimeout = {},
  ): Promise<AuthUserGrantRoleResponse> {
    checkOptions('userGrantRole', options)
    return this.#calls.unary(methods.USER_GRANT_ROLE, { user, role }, callOf('write', options))
  }

  /** Takes a role away from a user. */
  async userRevokeRole(
    name: string,
    role: string,
    options: CallTimeout = {},
  ): Promise<AuthUserRevokeRoleResponse> {
    checkOptions('userRevokeRole', options)
    return this.#calls.unary(methods.USER_REVOKE_ROLE, { name, role }, callOf('write', options))
  }

  /** Adds a role without permissions. */
  async roleAdd(name: string, options: CallTimeout = {}): Promise<AuthRoleAddResponse> {
    checkOptions('roleAdd', options)
    return this.#calls.unary(methods.ROLE_ADD, { name }, callOf('write', options))
  }

  /** Returns the permissions of a role. */
  async roleGet(role: string, options: CallTimeout = {}): Promise<AuthRoleGetResponse> {
    checkOptions('roleGet', options)
    return this.#calls.unary(methods.ROLE_GET, { role }, callOf('read', options))
  }

  /** Lists the names of all roles. */
  async roleList(options: CallTimeout = {}): Promise<AuthRoleListResponse> {
    checkOptions('roleList', options)
    return this.#calls.unary(methods.ROLE_LIST, {}, callOf('read', options))
  }

  /** Deletes a role, and takes it away from its users. */
  async roleDelete(role: string, options: CallTimeout = {}): Promise<AuthRoleDeleteResponse> {
    checkOptions('roleDelete', options)
    return this.#calls.unary(methods.ROLE_DELETE, { role }, callOf('write', options))
  }

  /** Lets a role read (`permType` 0), write (1) or do both (2) with a key or a range of keys. */
  async roleGrantPermission(
    name: string,
    perm: Permission,
    options: CallTimeout = {},
  ): Promise<AuthRoleGrantPermissionResponse> {
    checkOptions('roleGrantPermission', options)
    return this.#calls.unary(
      methods.ROLE_GRANT_PERMISSION,
      { name, perm },
      callOf('write', options),
    )
  }

  /** Takes away a role's permission for exactly this key or range. */
  async roleRevokePermission(
    role: string,
    range: Pick<Permission, 'key' | 'rangeEnd'>,
    options: CallTimeout = {},
  ): Promise<AuthRoleRevokePermissionResponse> {
    checkOptions('roleRevokePermission', options)
    const { key, rangeEnd } = range
    const request = { role, key, rangeEnd }
    return this.#calls.unary(methods.ROLE_REVOKE_PERMISSION, request, callOf('write', options))
  }

  // Requests to the member at `endpoint`.

  /** Returns one member's version, leader, term, indices and size of the store. */
  async status(endpoint: string, options: CallTimeout = {}): Promise<StatusResponse> {
    checkOptions('status', options)
    return this.#ask(endpoint, methods.STATUS, {}, options)
  }

  /** Resolves when the member has released the memory and disk space freed by compactions. */
  async defragment(endpoint: string, options: CallTimeout = {}): Promise<void> {
    checkOptions('defragment', options)
    await this.#calls.at(endpoint, methods.DEFRAGMENT, {}, options.timeoutMs, options.signal)
  }

  /**
   * Returns one member's hash of its keys and their history up to `revision`, by default the
   * newest.
   */
  async hashKv(endpoint: string, revision = 0, options: CallTimeout = {}): Promise<HashKVResponse> {
    checkOptions('hashKv', options)
    return this.#ask(endpoint, methods.HASH_KV, { revision }, options)
  }

  /**
   * Yields the member's state as an etcd database, in chunks. The last chunk is the SHA-256 of the
   * others. It contains every write acknowledged before the call. Throws ClientError if the member
   * cannot confirm that with a quorum, or if the backup is incomplete. With `consistency: 'stale'`,
   * it contains what this member has applied. With `reports`, the member counts the backup as saved
   * only after a call of `reportBackup`.
   */
  snapshot(
    endpoint: string,
    options: Pick<CallTimeout, 'signal'> & {
      readonly reports?: boolean
      readonly consistency?: 'linearizable' | 'stale'
    } = {},
  ): AsyncGenerator<Uint8Array, void> {
    checkOptions('snapshot', options, 'snapshot')
    const { signal } = options
    return readSnapshot(this.#calls, endpoint, options, () =>
      this.ping(endpoint, signal && { signal }),
    )
  }

  /**
   * Reports a backup's outcome to a member, for its status and alerts. Omit `error` if the backup
   * was saved; set `isSource` to false if it was read from another member. Throws ClientError; etcd
   * does not support the call.
   */
  static async reportBackup(
    client: EtcdClient,
    endpoint: string,
    { error = '', isSource = true }: { readonly error?: string; readonly isSource?: boolean } = {},
    options: CallTimeout = {},
  ): Promise<void> {
    // Static, because a new instance method would break the types of applications' mocks.
    await client.#ask(endpoint, methods.REPORT_BACKUP, { error, isSource }, options)
  }

  /** Makes a linearizable read. It succeeds if the member is healthy. */
  async ping(endpoint: string, options: CallTimeout = {}): Promise<void> {
    checkOptions('ping', options)
    const request = kv.rangeRequest('health')
    await this.#ask(endpoint, methods.RANGE, request, options)
  }

  /** Transfers leadership from the member at `endpoint` to the member `target`. */
  async moveLeader(endpoint: string, target: string, options: CallTimeout = {}): Promise<void> {
    checkOptions('moveLeader', options)
    await this.#calls.at(
      endpoint,
      methods.MOVE_LEADER,
      { targetID: target },
      options.timeoutMs,
      options.signal,
    )
  }

  /** Sends a read-only request to one member. */
  async #ask<Req, Res>(
    endpoint: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    { timeoutMs, signal }: CallTimeout,
  ): Promise<Res> {
    try {
      return await this.#calls.at(endpoint, method, request, timeoutMs, signal)
    } catch (error) {
      throw error instanceof ClientError ? asReadError(error) : error
    }
  }

  /** Rejects all pending calls, closes all watches, and stops renewing leases. */
  close(): void {
    this.#calls.close()
  }

  /** Closes the client at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.close()
  }

  /** Closes the client at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }
}

const NO_ALARM: AlarmMember = { memberID: '0', alarm: 0 }
