/** The client of Quorate's own API, `quorate.v1`. */

import { types } from 'node:util'
import { concat } from '../base/bytes.js'
import type { Operation } from '../consensus/client/state.js'
import { encodeFeatures } from '../consensus/features.js'
import { encodeKeyChange, type KeyChange } from '../consensus/key-change.js'
import { encodeVersion, FIRST_VERSION } from '../consensus/machine-version.js'
import type {
  DeleteRangeResponse,
  PutResponse,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../gen/etcd/api/etcdserverpb/rpc.js'
import type { KeyValue } from '../gen/etcd/api/mvccpb/kv.js'
import type { TargetFaults } from '../gen/quorate/v1/faults.js'
import type { StoredIncident } from '../gen/quorate/v1/incidents.js'
import {
  Consistency,
  type DiagnoseResponse,
  type StatusResponse,
} from '../gen/quorate/v1/quorate.js'
import { decodeAnswer, isUpgradeDenied } from '../machine/answers.js'
import { AUTH_ERRORS } from '../machine/auth/errors.js'
import type { UnaryMethod } from '../rpc/types.js'
import { requireDuration } from './arguments.js'
import { type AttemptOptions, Attempts, asRpcError } from './attempts.js'
import { Channels } from './channels.js'
import { publish, traced } from './diagnostics.js'
import { dialWith } from './dial.js'
import { EndpointSync } from './endpoint-sync.js'
import { endpointOf, givenEndpoints, mayFollowHint } from './endpoints.js'
import { Engine } from './engine.js'
import { asReadError, ClientError, upgradeDenied } from './errors.js'
import { Login } from './etcd/login.js'
import { MEMBER_LIST } from './etcd/methods.js'
import { KeyPrefix } from './key-prefix.js'
import { keyValueFlagOf } from './key-value-mark.js'
import { checkOptions } from './known-options.js'
import * as kv from './kv.js'
import {
  CAPTURE_INCIDENT,
  DIAGNOSE,
  GET_FAULTS,
  LIST_INCIDENTS,
  QUERY,
  READ_INCIDENT,
  REPLACE_MEMBER,
  SCALE,
  SET_BYZANTINE,
  SET_FAULTS,
  SET_JOIN_TOKEN,
  SET_PARTITION,
  STATUS,
  SUBMIT_COMMAND,
  scaleRequest,
  TRANSFER_LEADERSHIP,
} from './methods.js'
import { type ClientOptions, type Dial, type Settings, settingsOf } from './options.js'
import { callerOf, type UnaryCaller } from './pbft/call-signer.js'
import { LazyPbftEngine } from './pbft/lazy.js'
import { type Attempt, type Failure, runWithRetries } from './retry.js'
import { clientTls } from './tls.js'
import { asUser } from './user-channel.js'
import { type Verdict, verdictOfError } from './verdict.js'

/** Caps the download of an incident recording. No node stores more than this. */
export const INCIDENT_BYTES_MAX: number = 256 * 1024 * 1024

declare global {
  /** Lets applications compile without TypeScript's `esnext.disposable` library. */
  interface SymbolConstructor {
    readonly dispose: unique symbol
    readonly asyncDispose: unique symbol
  }
}

/** The options that limit the wait for one call. */
export interface CallTimeout {
  /**
   * The time for the call over all its attempts. Default: the client's `requestTimeoutMs` or
   * `commandTimeoutMs`.
   */
  readonly timeoutMs?: number
  /**
   * Rejects the call at once with the signal's reason, and no further attempt is made. A write that
   * was in flight may have been executed, or may still be.
   */
  readonly signal?: AbortSignal | undefined
}

/** The options of a read by `Client`. */
export interface ReadOptions extends CallTimeout {
  /**
   * `stale` returns what the node has applied so far, and works without a leader. Default
   * `linearizable`.
   */
  readonly consistency?: 'linearizable' | 'stale'
}

/**
 * A client of a Quorate cluster. It finds the leader, executes each command once, and reports if
 * the outcome is unknown. It connects only to the given endpoints, to those that nodes report as
 * the leader's, and to those that Q PBFT replicas have signed for an added one.
 *
 *     await using client = new Client({ endpoints: ['127.0.0.1:2379'] })
 *     const result = await client.submit(Buffer.from('add 1'))
 */
export class Client {
  readonly #settings: Settings
  readonly #channels: Channels
  /** Sends the calls that are addressed to one specific node, and signs them over PBFT. */
  readonly #caller: UnaryCaller
  readonly #attempts: Attempts
  readonly #engine: Engine | LazyPbftEngine
  /** True for PBFT, where query results are wrapped like command results. */
  readonly #signs: boolean
  /** Whether endpoints without a scheme use TLS. */
  readonly #secure: boolean
  readonly #prefix: KeyPrefix | null
  readonly #sync: EndpointSync | null = null
  #turn = 0

  /** Throws ClientError (InvalidRequest) if an option is invalid. Does not connect yet. */
  constructor(options: ClientOptions) {
    checkOptions('Client', options, 'Client')
    checkOptions('tls', options.tls, 'tls')
    this.#secure = options.tls !== undefined || options.connections?.isSecure === true
    const endpoints = givenEndpoints(options.endpoints, this.#secure)
    this.#settings = settingsOf(options)
    this.#channels = new Channels(dialOf(options), this.#settings.dialTimeoutMs)
    this.#caller = callerOf(this.#channels, options.pbft)
    this.#attempts = new Attempts(this.#channels, this.#settings.transport)
    this.#prefix = KeyPrefix.of(options.keyPrefix)
    this.#engine =
      options.pbft === undefined
        ? new Engine(endpoints, this.#settings, this.#attempts)
        : new LazyPbftEngine(endpoints, this.#settings, {
            ...options.pbft,
            channels: this.#channels,
            ...(options.connections === undefined ? {} : { connections: options.connections }),
          })
    this.#signs = options.pbft !== undefined
    const engine = this.#engine
    this.#channels.liveness.endpoints = () => engine.nodes
    if (options.syncEndpointsMs === undefined || !(engine instanceof Engine)) return
    const call = { timeoutMs: this.#settings.attemptTimeoutMs }
    this.#sync = new EndpointSync(endpoints, options.syncEndpointsMs, {
      memberList: (node) =>
        this.#channels.call(this.#channels.to(node), MEMBER_LIST, { linearizable: true }, call),
      use: (nodes) => {
        engine.use(nodes)
        for (const node of this.#channels.unused(nodes)) this.#attempts.forget(node)
      },
    })
  }

  /** The given endpoints, and those learned from nodes. */
  get endpoints(): readonly string[] {
    return this.#engine.nodes
  }

  /**
   * Executes a command once, through the log, and returns the state machine's result. Throws
   * ClientError; the command may have been executed only if its kind is `Indeterminate`.
   */
  async submit(command: Uint8Array, options: CallTimeout = {}): Promise<Uint8Array> {
    checkOptions('submit', options)
    return resultOf(await this.#run('command', payloadOf('command', command), options))
  }

  /** Reads from the state machine; linearizable by default. */
  async query(query: Uint8Array, options: ReadOptions = {}): Promise<Uint8Array> {
    checkOptions('query', options, 'query')
    const payload = payloadOf('query', query)
    if (options.consistency === 'stale')
      return traced(QUERY.path, options.signal, () => this.#staleQuery(payload, options))
    const asked = this.#run('query', payload, options)
    return this.#signs ? asked.then(resultOf) : asked
  }

  /** Sets the value of a key. Like each command, it is executed once even if it is sent again. */
  async put(
    key: kv.Bytes,
    value: kv.Bytes,
    options: kv.PutOptions & CallTimeout = {},
  ): Promise<PutResponse> {
    checkOptions('put', options, 'put')
    const request = kv.putRequest(key, value, options)
    const command = kv.encodePut(this.#prefix?.put(request) ?? request)
    const response = await asAllowed(async () =>
      kv.decodePut(await this.submit(command, timeoutIn(options))),
    )
    return this.#prefix?.fromPut(response) ?? response
  }

  /** Returns the key with its value, or null if it does not exist. */
  async get(key: kv.Bytes, options: ReadOptions = {}): Promise<KeyValue | null> {
    return (await this.range(key, options)).kvs[0] ?? null
  }

  /** Reads a key, or with `prefix` or `rangeEnd` a range of keys. */
  async range(key: kv.Bytes, options: kv.RangeOptions & ReadOptions = {}): Promise<RangeResponse> {
    checkOptions('get or range', options, 'range')
    const request = kv.rangeRequest(key, options)
    const query = kv.encodeRange(this.#prefix?.span(request) ?? request)
    const response = await asAllowed(async () =>
      kv.decodeRange(
        await this.query(query, {
          ...timeoutIn(options),
          consistency: options.consistency ?? 'linearizable',
        }),
      ),
    )
    return this.#prefix?.fromRange(response) ?? response
  }

  /** Deletes a key or a range of keys. */
  async del(
    key: kv.Bytes,
    options: kv.DeleteOptions & CallTimeout = {},
  ): Promise<DeleteRangeResponse> {
    checkOptions('del', options, 'delete')
    const request = kv.deleteRequest(key, options)
    const command = kv.encodeDelete(this.#prefix?.span(request) ?? request)
    const response = await asAllowed(async () =>
      kv.decodeDelete(await this.submit(command, timeoutIn(options))),
    )
    return this.#prefix?.fromDelete(response) ?? response
  }

  /** Executes a transaction. `compare` and `op` build its parts. */
  async txn(request: TxnRequest, options: CallTimeout = {}): Promise<TxnResponse> {
    checkOptions('txn', options)
    kv.checkTxn(request)
    const command = kv.encodeTxn(this.#prefix?.txn(request) ?? request)
    const response = await asAllowed(async () =>
      kv.decodeTxn(await this.submit(command, timeoutIn(options))),
    )
    return this.#prefix?.fromTxn(response) ?? response
  }

  /**
   * Enables storage and wire formats that earlier releases cannot read; `status` lists them under
   * `readable`. Afterwards no member can be downgraded. Throws ClientError (InvalidRequest) if a
   * member still runs an earlier release. `machineVersion` also raises the version of a custom
   * state machine, and all members must support that version.
   */
  async enable(
    features: readonly string[],
    options: CallTimeout & { readonly machineVersion?: number } = {},
  ): Promise<void> {
    checkOptions('enable', options, 'enable')
    const { machineVersion = FIRST_VERSION } = options
    const result = resultOf(await this.#run('enable', encodeFeatures(features), options))
    if (isUpgradeDenied(result)) throw upgradeDenied()
    if (machineVersion > FIRST_VERSION)
      resultOf(await this.#run('enable', encodeVersion(machineVersion), options))
  }

  /**
   * PBFT: submits a membership change that Q replicas have signed (`quorate member sign`): it adds
   * or removes a replica, or replaces a replica's key.
   */
  async changeKey(change: KeyChange, options: CallTimeout = {}): Promise<void> {
    checkOptions('changeKey', options)
    resultOf(await this.#run('enable', encodeKeyChange(change), options))
  }

  /**
   * PBFT: submits an encoded change of users or roles that Q replicas have signed, and returns its
   * encoded result. `quorate member submit` uses it. Throws ClientError.
   */
  static async submitSigned(client: Client, change: Uint8Array): Promise<Uint8Array> {
    // Static, because a new instance method would break the types of applications' mocks of Client.
    return resultOf(await client.#run('enable', change, {}))
  }

  /** Returns the status of the node at `endpoint`. */
  async status(endpoint: string, options: CallTimeout = {}): Promise<StatusResponse> {
    checkOptions('status', options)
    return this.#ask(endpoint, STATUS, {}, options)
  }

  /**
   * Reports what keeps the node at `endpoint` from logging users in: it has no quorum, belongs to no
   * cluster, or has too many logins. Unlike `status`, it needs no login.
   */
  async diagnose(endpoint: string, options: CallTimeout = {}): Promise<DiagnoseResponse> {
    checkOptions('diagnose', options)
    return this.#ask(endpoint, DIAGNOSE, {}, options)
  }

  /** Returns the incidents that the node at `endpoint` has written, newest first. */
  async incidents(endpoint: string, options: CallTimeout = {}): Promise<readonly StoredIncident[]> {
    checkOptions('incidents', options)
    return (await this.#ask(endpoint, LIST_INCIDENTS, {}, options)).incidents
  }

  /** Downloads one incident recording. The timeout applies to each chunk. */
  async readIncident(
    endpoint: string,
    name: string,
    options: CallTimeout = {},
  ): Promise<Uint8Array> {
    checkOptions('readIncident', options)
    const parts: Uint8Array[] = []
    let [position, bytes] = [0, 0]
    do {
      const { part, next } = await this.#ask(endpoint, READ_INCIDENT, { name, position }, options)
      bytes += part.length
      if (bytes > INCIDENT_BYTES_MAX || (next !== 0 && part.length === 0))
        throw new ClientError('Unavailable', `${endpoint} sent an oversized or endless recording`)
      parts.push(part)
      position = next
    } while (position !== 0)
    return concat(parts)
  }

  /**
   * Returns a recording of the node's last minutes, for `quorate incident open`.
   *
   *     const client = new Client({ endpoints })
   *     const { fileName, bytes } = await client.captureIncident('127.0.0.1:2379')
   */
  async captureIncident(
    endpoint: string,
    options: CallTimeout = {},
  ): Promise<{ readonly fileName: string; readonly bytes: Uint8Array }> {
    checkOptions('captureIncident', options)
    const { name, fileName } = await this.#ask(endpoint, CAPTURE_INCIDENT, {}, options)
    return { fileName, bytes: await this.readIncident(endpoint, name, options) }
  }

  /**
   * Makes the node at `endpoint` drop its messages to these peers; an empty list heals the
   * partition. Works in one direction only. `ttlMs` 0: until the next call.
   */
  async setPartition(
    endpoint: string,
    blockedNodeIds: readonly string[],
    options: CallTimeout & { readonly ttlMs?: number } = {},
  ): Promise<void> {
    checkOptions('setPartition', options, 'fault')
    const request = { blockedNodeIds: [...blockedNodeIds], ttlMs: options.ttlMs ?? 0 }
    await this.#call(endpoint, SET_PARTITION, request, options)
  }

  /**
   * Sets the faults that the node at `endpoint` injects into its messages to peers; an empty list
   * clears them. `ttlMs` 0: until the next call.
   */
  async setFaults(
    endpoint: string,
    targets: readonly TargetFaults[],
    options: CallTimeout & { readonly ttlMs?: number } = {},
  ): Promise<void> {
    checkOptions('setFaults', options, 'fault')
    const request = { targets: [...targets], ttlMs: options.ttlMs ?? 0 }
    await this.#call(endpoint, SET_FAULTS, request, options)
  }

  /**
   * Makes the node at `endpoint` violate PBFT in these ways; an empty list restores correct
   * behaviour. Throws RequestError (INVALID_ARGUMENT) for unknown kinds, and lists the known ones.
   */
  async setByzantine(
    endpoint: string,
    kinds: readonly string[],
    options: CallTimeout = {},
  ): Promise<void> {
    checkOptions('setByzantine', options)
    await this.#call(endpoint, SET_BYZANTINE, { kinds: [...kinds] }, options)
  }

  /**
   * Returns the Byzantine behaviours that are set on the node at `endpoint`, and how often each has
   * been triggered since startup.
   */
  async byzantine(
    endpoint: string,
    options: CallTimeout = {},
  ): Promise<readonly { readonly kind: string; readonly acted: number }[]> {
    checkOptions('byzantine', options)
    return (await this.#ask(endpoint, GET_FAULTS, {}, options)).byzantine
  }

  /** Asks the leader to transfer leadership to `to`. Poll `status` to see it complete. */
  async transferLeadership(to: string, options: CallTimeout = {}): Promise<void> {
    checkOptions('transferLeadership', options)
    await this.#askLeader(TRANSFER_LEADERSHIP, { to }, options)
  }

  /**
   * Adds a member that replaces `member` (an id or a name) once it is running and has caught up.
   * Returns the new member's id. The call is idempotent.
   */
  async replaceMember(
    member: string,
    peerUrls: readonly string[],
    options: CallTimeout = {},
  ): Promise<string> {
    checkOptions('replaceMember', options)
    const request = { member, peerUrls: [...peerUrls] }
    return (await this.#askLeader(REPLACE_MEMBER, request, options)).id
  }

  /**
   * Requires a join token to start a new member. The token is 32 random bytes, valid once and for
   * an hour; `tokenHash` is its SHA-256. Returns the SHA-256 of the members' CA certificate, or
   * empty bytes without a CA. `name` lets commands refer to the member before it has started.
   */
  async setJoinToken(
    peerUrl: string,
    tokenHash: Uint8Array,
    options: CallTimeout & { readonly name?: string | undefined } = {},
  ): Promise<Uint8Array> {
    const { name, ...call } = options
    checkOptions('setJoinToken', call)
    return (await this.#askLeader(SET_JOIN_TOKEN, { peerUrl, tokenHash, name }, call)).authority
  }

  /**
   * Sets the desired members of a cluster whose nodes join automatically, by count or by name.
   * Resolves once all other members are removed. `missing` lists those that have not joined yet.
   */
  async scale(
    wanted: number | readonly string[],
    options: CallTimeout = {},
  ): Promise<{ wanted: string[]; missing: string[] }> {
    checkOptions('scale', options)
    return await this.#askLeader(SCALE, scaleRequest(wanted), options)
  }

  /** Sends an idempotent request to the leader. Tries each node once, following leader hints. */
  #askLeader<Req, Res>(
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: CallTimeout,
  ): Promise<Res> {
    const tried = new Set<string>()
    let open: string[] = [...this.endpoints]
    const { attemptTimeoutMs } = this.#settings
    const timeoutMs = this.#timeoutOf(options)
    const next = (): Attempt<Res> | null => {
      options.signal?.throwIfAborted()
      const node = this.#firstOf(open.filter((one) => !tried.has(one)))
      if (node === undefined) return null
      tried.add(node)
      return {
        endpoint: node,
        send: (ms, observer) =>
          this.#channels.call(this.#channels.to(node), method, request, {
            timeoutMs: ms,
            observer,
          }),
        failureOf: (thrown) => {
          const verdict = this.#failed(node, thrown)
          const leader = verdict.type === 'NotLeader' ? verdict.leader : null
          const isFollowed = leader !== null && mayFollowHint(this.endpoints, leader)
          if (isFollowed && tried.size <= this.endpoints.length) open = [leader, ...open]
          const error = errorOf(verdict, node)
          return { type: AT_LEADER[verdict.type], error, isRedirect: leader !== null }
        },
      }
    }
    const retries = {
      repeat: 'repeatable',
      timeoutMs,
      attemptTimeoutMs,
      channels: this.#channels,
    } as const
    return traced(method.path, options.signal, () => runWithRetries(retries, next))
  }

  /** Closes the client and rejects all pending calls. */
  close(): void {
    this.#sync?.close()
    this.#engine.close()
    this.#attempts.close()
    this.#channels.close()
  }

  /** Closes the client at the end of a `using` block. */
  [Symbol.dispose](): void {
    this.close()
  }

  /** Closes the client at the end of an `await using` block. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  #run(kind: Operation['kind'], payload: Uint8Array, options: CallTimeout): Promise<Uint8Array> {
    const { signal } = options
    const timeoutMs = this.#timeoutOf(options)
    const { path } = kind === 'query' ? QUERY : SUBMIT_COMMAND
    return traced(path, signal, () => this.#engine.run(kind, payload, timeoutMs, signal))
  }

  #timeoutOf(options: CallTimeout): number {
    return requireDuration('a timeout', 'ms', options.timeoutMs ?? this.#settings.commandTimeoutMs)
  }

  /** Returns the first node that is not known to be unresponsive, or else the first node. */
  #firstOf(nodes: readonly string[]): string | undefined {
    return nodes.find((node) => !this.#channels.avoids(node)) ?? nodes[0]
  }

  /** Sends a stale read to each node in turn, at most once. Returns the first response. */
  async #staleQuery(query: Uint8Array, options: CallTimeout): Promise<Uint8Array> {
    const timeoutMs = this.#timeoutOf(options)
    const first = this.#turn++ % this.endpoints.length
    const open = [...this.endpoints.slice(first), ...this.endpoints.slice(0, first)]
    const request = { query, consistency: Consistency.STALE, keyValue: keyValueFlagOf(query) }
    const { attemptTimeoutMs } = this.#settings
    const retries = { timeoutMs, attemptTimeoutMs, channels: this.#channels }
    const { answer } = await runWithRetries({ repeat: 'read', ...retries }, () => {
      options.signal?.throwIfAborted()
      const node = this.#firstOf(open)
      if (node === undefined) return null
      open.splice(open.indexOf(node), 1)
      return {
        endpoint: node,
        send: (ms, observer) => this.#attempt(node, QUERY, request, { timeoutMs: ms, observer }),
        failureOf: (error): Failure => {
          if (!(error instanceof ClientError)) throw error
          return {
            type: error.kind === 'InvalidRequest' ? 'Refused' : 'NotExecuted',
            error: asReadError(error),
          }
        },
      }
    })
    return answer
  }

  /** Sends a read-only request to one node. */
  async #ask<Req, Res>(
    endpoint: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: CallTimeout,
  ): Promise<Res> {
    try {
      return await this.#call(endpoint, method, request, options)
    } catch (error) {
      throw error instanceof ClientError ? asReadError(error) : error
    }
  }

  #call<Req, Res>(
    endpoint: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: CallTimeout,
  ): Promise<Res> {
    const timeoutMs = this.#timeoutOf(options)
    return traced(method.path, options.signal, () =>
      this.#attempt(endpoint, method, request, { timeoutMs }),
    )
  }

  async #attempt<Req, Res>(
    endpoint: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    options: AttemptOptions,
  ): Promise<Res> {
    const channel = this.#channels.to(endpointOf(endpoint, this.#secure))
    try {
      return await this.#caller.call(channel, method, request, options)
    } catch (error) {
      throw errorOf(this.#failed(endpoint, error), endpoint)
    }
  }

  #failed(endpoint: string, thrown: unknown): Verdict {
    const error = asRpcError(thrown)
    publish('failure', { endpoint, reason: error.message })
    return verdictOfError(error)
  }
}

/** Maps a node's verdict to a retry decision, for requests that only the leader serves. */
const AT_LEADER: { readonly [K in Verdict['type']]: Failure['type'] } = {
  NotLeader: 'NotExecuted',
  Unreachable: 'NotExecuted',
  // The node that did not respond may be the leader, and may have executed the request.
  Indeterminate: 'Unknown',
  Overloaded: 'Refused',
  Rejected: 'Refused',
  Answer: 'Refused',
}

function resultOf(bytes: Uint8Array): Uint8Array {
  const answer = decodeAnswer(bytes)
  if (answer?.type === 'Ok') return answer.result
  throw new ClientError('Indeterminate', 'the node sent a response without a result')
}

/** Retries once if the request was rejected because users or roles changed before it applied. */
async function asAllowed<T>(send: () => Promise<T>): Promise<T> {
  try {
    return await send()
  } catch (error) {
    if (!(error instanceof ClientError) || error.message !== AUTH_ERRORS.oldRevision.message)
      throw error
    return send()
  }
}

/** Converts a verdict to an error, for calls that bypass the log. */
function errorOf(verdict: Verdict, endpoint: string): ClientError {
  switch (verdict.type) {
    case 'Rejected':
      return verdict.error
    case 'NotLeader':
      if (verdict.reason !== undefined)
        return new ClientError('Unavailable', `${endpoint}: ${verdict.reason}`)
      return verdict.leader === null
        ? new ClientError('NoLeader', `${endpoint} does not lead, and no leader is known`)
        : new ClientError('NoLeader', `${endpoint} does not lead: the leader is ${verdict.leader}`)
    case 'Overloaded':
      return new ClientError('Overloaded', verdict.reason)
    case 'Indeterminate':
      return new ClientError('Indeterminate', `${endpoint}: ${verdict.reason}`, verdict.code)
    case 'Unreachable':
      return new ClientError('Unavailable', `${endpoint}: ${verdict.reason}`)
    case 'Answer':
      return new ClientError('Unavailable', `${endpoint}: expected an error, but received a result`)
  }
}

/**
 * Validates and copies the caller's bytes, which are sent later and may be retried. Marked
 * key-value payloads were built by this client and need no copy.
 */
function payloadOf(what: string, bytes: unknown): Uint8Array {
  if (types.isUint8Array(bytes)) return keyValueFlagOf(bytes) === true ? bytes : Buffer.from(bytes)
  const given = bytes === null ? 'null' : typeof bytes
  throw new ClientError('InvalidRequest', `a ${what} is a Uint8Array, not ${given}`)
}

/** Returns the function that opens channels, logged in as `user`. Throws on invalid options. */
function dialOf(options: ClientOptions): Dial {
  const dial = dialPlainly(options)
  if (options.user === undefined) return dial
  if (options.pbft !== undefined)
    throw new ClientError('InvalidRequest', 'over PBFT the key of a client is its user')
  const login = new Login(options.user)
  return (endpoint) => asUser(dial(endpoint), login)
}

/** Returns the function that opens channels without a login. Throws on invalid options. */
function dialPlainly({ dial, connections, tls }: ClientOptions): Dial {
  if (dial !== undefined) return dial
  if (connections === undefined) return dialWith(tls === undefined ? null : clientTls(tls))
  if (tls !== undefined)
    throw new ClientError(
      'InvalidRequest',
      'clients that share connections cannot set their own tls',
    )
  return (endpoint) => connections.channel(endpoint)
}

function timeoutIn({ timeoutMs, signal }: CallTimeout): CallTimeout {
  return timeoutMs === undefined ? { signal } : { timeoutMs, signal }
}
