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
import { leaseId, whole } from '../arguments.js'
import type { CallTimeout } from '../client.js'
import { givenEndpoints } from '../endpoints.js'
import { ClientError, ofRead } from '../errors.js'
import * as kv from '../kv.js'
import { Calls, callOf } from './calls.js'
import { Election } from './election.js'
import { askKeepAlive, grantLease, type Lease, type LeaseOptions } from './lease.js'
import { type HoldOptions, hold, Lock, tryHold } from './lock.js'
import * as methods from './methods.js'
import { type EtcdClientOptions, etcdSettings } from './options.js'
import { readSnapshot } from './snapshot.js'
import { isSerializable, repeatOf, Txn } from './txn.js'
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
    const endpoints = givenEndpoints(options.endpoints, options.tls !== undefined)
    this.#calls = new Calls(endpoints, etcdSettings(options), options)
  }

  get endpoints(): readonly string[] {
    return this.#calls.endpoints
  }

  /** Not repeated if it may have been executed; it then throws `Indeterminate`. */
  async put(
    key: kv.Bytes,
    value: kv.Bytes,
    options: kv.PutOptions & CallTimeout = {},
  ): Promise<PutResponse> {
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

  async range(
    key: kv.Bytes,
    options: kv.RangeOptions & SerializableOption = {},
  ): Promise<RangeResponse> {
    const serializable = options.serializable ?? false
    const request = { ...kv.rangeRequest(key, options), serializable }
    const call = { ...callOf('read', options), serializable }
    return this.#calls.unary(methods.RANGE, request, call)
  }

  /**
   * Reads a range of any size in parts, all of one revision, as fast as the caller takes them. Only
   * the last part has `header`, `more` and `count`. The timeout applies to each part. Throws
   * ClientError, also after some parts: if the revision is compacted, or the member fails.
   * Needs Quorate 0.4 or etcd 3.7.
   *
   * @example
   * for await (const { kvs } of client.rangeStream('users/', { prefix: true })) save(kvs)
   */
  async *rangeStream(
    key: kv.Bytes,
    options: Omit<kv.RangeOptions, `${'sort' | 'min' | 'max'}${string}`> & SerializableOption = {},
  ): AsyncGenerator<RangeResponse, void> {
    const request = {
      ...kv.rangeRequest(key, options),
      serializable: options.serializable ?? false,
    }
    for await (const { rangeResponse } of this.#calls.read(methods.RANGE_STREAM, request, options))
      if (rangeResponse !== undefined) yield rangeResponse
  }

  /** Not repeated if it may have been executed; it then throws `Indeterminate`. */
  async delete(
    key: kv.Bytes,
    options: kv.DeleteOptions & CallTimeout = {},
  ): Promise<DeleteRangeResponse> {
    const call = callOf('write', options)
    return this.#calls.unary(methods.DELETE_RANGE, kv.deleteRequest(key, options), call)
  }

  /** Repeated like a read if it only reads. */
  txn(options: CallTimeout = {}): Txn {
    return new Txn(async (request): Promise<TxnResponse> => {
      kv.checkTxn(request)
      const call = { ...callOf(repeatOf(request), options), serializable: isSerializable(request) }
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

  /**
   * Takes the lock without waiting. Returns null if another holds it, or has asked for it first.
   *
   * @example
   * await using lock = await client.tryLock('jobs/nightly')
   * if (lock !== null) await runJob(lock.lost)
   */
  async tryLock(name: string, options: HoldOptions = {}): Promise<Lock | null> {
    const held = await tryHold(this.#calls, name, options)
    return held === null ? null : new Lock(held)
  }

  election(name: string): Election {
    return new Election(this.#calls, name)
  }

  /** Deletes the history below `revision`. With `physical`, waits until its space is free. */
  async compact(
    revision: number,
    options: { readonly physical?: boolean } & CallTimeout = {},
  ): Promise<CompactionResponse> {
    const request = { revision: whole('a revision', revision), physical: options.physical ?? false }
    const call = callOf('write', options)
    return this.#calls.unary(methods.COMPACT, request, call)
  }

  // Leases of any client, by id.

  async grant(ttl: number, id = '0', options: CallTimeout = {}): Promise<LeaseGrantResponse> {
    return this.#calls.unary(
      methods.LEASE_GRANT,
      { TTL: String(whole('ttl', ttl)), ID: leaseId(id) },
      callOf('write', options),
    )
  }

  async revoke(id: string, options: CallTimeout = {}): Promise<LeaseRevokeResponse> {
    return this.#calls.unary(methods.LEASE_REVOKE, { ID: leaseId(id) }, callOf('write', options))
  }

  /** The answer's TTL is 0 if the cluster does not know the lease. */
  async keepAliveOnce(id: string, options: CallTimeout = {}): Promise<LeaseKeepAliveResponse> {
    return (await askKeepAlive(this.#calls, leaseId(id), options)).response
  }

  async timeToLive(
    id: string,
    keys = false,
    options: CallTimeout = {},
  ): Promise<LeaseTimeToLiveResponse> {
    return this.#calls.unary(
      methods.LEASE_TIME_TO_LIVE,
      { ID: leaseId(id), keys },
      callOf('read', options),
    )
  }

  leases(options: CallTimeout = {}): Promise<LeaseLeasesResponse> {
    return this.#calls.unary(methods.LEASE_LEASES, {}, callOf('read', options))
  }

  // Members.

  memberList(
    options: { readonly linearizable?: boolean } & CallTimeout = {},
  ): Promise<MemberListResponse> {
    const request = { linearizable: options.linearizable ?? true }
    return this.#calls.unary(methods.MEMBER_LIST, request, callOf('read', options))
  }

  /** Adds a member, which then has to be started. A learner has no vote until it is promoted. */
  memberAdd(
    member: {
      readonly peerURLs: string[]
      readonly isLearner: boolean
    },
    options: CallTimeout = {},
  ): Promise<MemberAddResponse> {
    return this.#calls.unary(methods.MEMBER_ADD, member, callOf('write', options))
  }

  memberRemove(id: string, options: CallTimeout = {}): Promise<MemberRemoveResponse> {
    return this.#calls.unary(methods.MEMBER_REMOVE, { ID: id }, callOf('write', options))
  }

  memberUpdate(
    id: string,
    peerURLs: string[],
    options: CallTimeout = {},
  ): Promise<MemberUpdateResponse> {
    return this.#calls.unary(methods.MEMBER_UPDATE, { ID: id, peerURLs }, callOf('write', options))
  }

  memberPromote(id: string, options: CallTimeout = {}): Promise<MemberPromoteResponse> {
    return this.#calls.unary(methods.MEMBER_PROMOTE, { ID: id }, callOf('write', options))
  }

  alarms(options: CallTimeout = {}): Promise<AlarmResponse> {
    return this.#calls.unary(
      methods.ALARM,
      { action: 0, memberID: '0', alarm: 0 },
      callOf('read', options),
    )
  }

  /** Ends one alarm, or all of them by default. Returns the alarms that were active. */
  async disarm(alarm: AlarmMember = NO_ALARM, options: CallTimeout = {}): Promise<AlarmResponse> {
    const clear = (one: AlarmMember) =>
      this.#calls.unary(methods.ALARM, { action: 2, ...one }, callOf('repeatable', options))
    if (alarm.memberID !== NO_ALARM.memberID || alarm.alarm !== NO_ALARM.alarm) return clear(alarm)
    const { header, alarms } = await this.alarms(options)
    const cleared: AlarmMember[] = []
    for (const one of alarms) cleared.push(...(await clear(one)).alarms)
    return { header, alarms: cleared }
  }

  // Users and roles.

  authEnable(options: CallTimeout = {}): Promise<AuthEnableResponse> {
    return this.#calls.unary(methods.AUTH_ENABLE, {}, callOf('write', options))
  }

  authDisable(options: CallTimeout = {}): Promise<AuthDisableResponse> {
    return this.#calls.unary(methods.AUTH_DISABLE, {}, callOf('write', options))
  }

  authStatus(options: CallTimeout = {}): Promise<AuthStatusResponse> {
    return this.#calls.unary(methods.AUTH_STATUS, {}, callOf('read', options))
  }

  /** Without a password it is known by its certificate alone. */
  userAdd(
    name: string,
    password: string | null,
    options: CallTimeout = {},
  ): Promise<AuthUserAddResponse> {
    const noPassword = password === null
    const request = { name, password: password ?? '', options: { noPassword }, hashedPassword: '' }
    return this.#calls.unary(methods.USER_ADD, request, callOf('write', options))
  }

  userGet(name: string, options: CallTimeout = {}): Promise<AuthUserGetResponse> {
    return this.#calls.unary(methods.USER_GET, { name }, callOf('read', options))
  }

  userList(options: CallTimeout = {}): Promise<AuthUserListResponse> {
    return this.#calls.unary(methods.USER_LIST, {}, callOf('read', options))
  }

  userDelete(name: string, options: CallTimeout = {}): Promise<AuthUserDeleteResponse> {
    return this.#calls.unary(methods.USER_DELETE, { name }, callOf('write', options))
  }

  userChangePassword(
    name: string,
    password: string,
    options: CallTimeout = {},
  ): Promise<AuthUserChangePasswordResponse> {
    const request = { name, password, hashedPassword: '' }
    return this.#calls.unary(methods.USER_CHANGE_PASSWORD, request, callOf('write', options))
  }

  userGrantRole(
    user: string,
    role: string,
    options: CallTimeout = {},
  ): Promise<AuthUserGrantRoleResponse> {
    return this.#calls.unary(methods.USER_GRANT_ROLE, { user, role }, callOf('write', options))
  }

  userRevokeRole(
    name: string,
    role: string,
    options: CallTimeout = {},
  ): Promise<AuthUserRevokeRoleResponse> {
    return this.#calls.unary(methods.USER_REVOKE_ROLE, { name, role }, callOf('write', options))
  }

  roleAdd(name: string, options: CallTimeout = {}): Promise<AuthRoleAddResponse> {
    return this.#calls.unary(methods.ROLE_ADD, { name }, callOf('write', options))
  }

  roleGet(role: string, options: CallTimeout = {}): Promise<AuthRoleGetResponse> {
    return this.#calls.unary(methods.ROLE_GET, { role }, callOf('read', options))
  }

  roleList(options: CallTimeout = {}): Promise<AuthRoleListResponse> {
    return this.#calls.unary(methods.ROLE_LIST, {}, callOf('read', options))
  }

  roleDelete(role: string, options: CallTimeout = {}): Promise<AuthRoleDeleteResponse> {
    return this.#calls.unary(methods.ROLE_DELETE, { role }, callOf('write', options))
  }

  roleGrantPermission(
    name: string,
    perm: Permission,
    options: CallTimeout = {},
  ): Promise<AuthRoleGrantPermissionResponse> {
    return this.#calls.unary(
      methods.ROLE_GRANT_PERMISSION,
      { name, perm },
      callOf('write', options),
    )
  }

  roleRevokePermission(
    role: string,
    range: Pick<Permission, 'key' | 'rangeEnd'>,
    options: CallTimeout = {},
  ): Promise<AuthRoleRevokePermissionResponse> {
    const { key, rangeEnd } = range
    const request = { role, key, rangeEnd }
    return this.#calls.unary(methods.ROLE_REVOKE_PERMISSION, request, callOf('write', options))
  }

  // Requests to the member at `endpoint`.

  status(endpoint: string, options: CallTimeout = {}): Promise<StatusResponse> {
    return this.#ask(endpoint, methods.STATUS, {}, options)
  }

  /** Resolves when the member has given back the memory and disk space that compactions have freed. */
  async defragment(endpoint: string, options: CallTimeout = {}): Promise<void> {
    await this.#calls.at(endpoint, methods.DEFRAGMENT, {}, options.timeoutMs, options.signal)
  }

  hashKv(endpoint: string, revision = 0, options: CallTimeout = {}): Promise<HashKVResponse> {
    return this.#ask(endpoint, methods.HASH_KV, { revision }, options)
  }

  /**
   * Yields the member's state as an etcd database in pieces, the last one being the SHA-256 of the
   * others. Not linearizable: it contains what this member has applied. Throws ClientError if it is
   * incomplete.
   */
  snapshot(
    endpoint: string,
    options: Pick<CallTimeout, 'signal'> = {},
  ): AsyncGenerator<Uint8Array, void> {
    return readSnapshot(this.#calls, endpoint, options.signal)
  }

  /** Makes a linearizable read. It succeeds if the member is healthy. */
  async ping(endpoint: string, options: CallTimeout = {}): Promise<void> {
    const request = kv.rangeRequest('health')
    await this.#ask(endpoint, methods.RANGE, request, options)
  }

  /** Transfers leadership from the member at `endpoint` to the member `target`. */
  async moveLeader(endpoint: string, target: string, options: CallTimeout = {}): Promise<void> {
    await this.#calls.at(
      endpoint,
      methods.MOVE_LEADER,
      { targetID: target },
      options.timeoutMs,
      options.signal,
    )
  }

  /** Asks one member, for requests that change nothing. */
  async #ask<Req, Res>(
    endpoint: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    { timeoutMs, signal }: CallTimeout,
  ): Promise<Res> {
    try {
      return await this.#calls.at(endpoint, method, request, timeoutMs, signal)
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

  /** `using` closes it. */
  [Symbol.dispose](): void {
    this.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }
}

const NO_ALARM: AlarmMember = { memberID: '0', alarm: 0 }
