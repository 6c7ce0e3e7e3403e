/**
 * Sends etcd calls to the cluster. It uses the endpoints round-robin, and retries a call only if
 * that is known to be safe.
 */

import { present } from '../../base/assert.js'
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { Repeat } from '../../consensus/client/retry.js'
import { Code, RpcError } from '../../rpc/status.js'
import type {
  CallObserver,
  CallOptions,
  Channel,
  StreamMethod,
  UnaryMethod,
} from '../../rpc/types.js'
import { requireDuration } from '../arguments.js'
import { asRpcError } from '../attempts.js'
import { Channels } from '../channels.js'
import type { CallTimeout } from '../client.js'
import { publish, traced } from '../diagnostics.js'
import { EndpointSync } from '../endpoint-sync.js'
import { endpointOf } from '../endpoints.js'
import { asReadError, ClientError } from '../errors.js'
import { KeyPrefix } from '../key-prefix.js'
import { UNRESPONSIVE_REASON } from '../liveness.js'
import { failureOf, runWithRetries } from '../retry.js'
import { verdictOfError } from '../verdict.js'
import { Login, type LoginMember, loginMetadata } from './login.js'
import {
  AUTHENTICATE,
  DEFRAGMENT,
  DELETE_RANGE,
  HASH_KV,
  LEASE_GRANT,
  LEASE_REVOKE,
  MEMBER_LIST,
  PUT,
  RANGE,
  REPORT_BACKUP,
  STATUS,
  TXN,
} from './methods.js'
import type { EtcdClientOptions, EtcdSettings } from './options.js'
import { type MethodPrefixer, prefixedMethods } from './prefixed-methods.js'
import { isLearnerRejection, RejectionWarning } from './refusals.js'
import { ResponseReader } from './responses.js'
import { RestoreDetector } from './restore-detector.js'
import { WatchPool } from './watch-pool.js'

/** The methods that a member serves without a leader, which is when operators need them most. */
const LOCAL_PATHS: readonly string[] = [STATUS, HASH_KV, DEFRAGMENT, REPORT_BACKUP].map(
  ({ path }) => path,
)

/** The common methods that no member can serve without the leader, unless they are serializable. */
const LEADER_PATHS: ReadonlySet<string> = new Set(
  [RANGE, PUT, DELETE_RANGE, TXN, LEASE_GRANT, LEASE_REVOKE].map(({ path }) => path),
)

export interface Call {
  readonly repeat: Repeat
  /** The timeout for all attempts together. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
  /** If true, `signal` stops retries but lets the attempt in flight finish, so it can be undone. */
  readonly finishesAttempt?: boolean
  /** If true, a member without a leader may serve the call. */
  readonly serializable?: boolean
  readonly endsIfSilent?: boolean | undefined
  readonly answerBytesMax?: number | undefined
  readonly uploadMsMax?: number | undefined
}

/** Internal options for tables, whose writes are safe to retry. Applications cannot set them. */
export interface InternalCallOptions extends CallTimeout {
  /** If true, a write fails as Indeterminate as soon as its endpoint is found unresponsive. */
  readonly endsIfSilent?: boolean
  /** For reads: a larger response is rejected before it is downloaded. */
  readonly answerBytesMax?: number
  /** For writes: upload progress restarts the timeout, extending it by at most this much. */
  readonly uploadMsMax?: number
}

export function callOf(repeat: Repeat, options: InternalCallOptions): Call {
  const { timeoutMs, signal, endsIfSilent, answerBytesMax, uploadMsMax } = options
  return { repeat, timeoutMs, signal, endsIfSilent, answerBytesMax, uploadMsMax }
}

export class Calls {
  endpoints: readonly string[]
  readonly #settings: EtcdSettings
  readonly refusals: RejectionWarning = new RejectionWarning(() => this.endpoints)
  readonly watches: WatchPool = new WatchPool(this)
  readonly restores: RestoreDetector = new RestoreDetector(this)
  readonly #channels: Channels
  readonly #onClose = new Set<() => void>()
  readonly #login: Login | null
  readonly #prefixed: MethodPrefixer
  closed = false
  #turn = 0
  #inflight = 0

  constructor(
    endpoints: readonly string[],
    settings: EtcdSettings,
    { keyPrefix, syncEndpointsMs }: Pick<EtcdClientOptions, 'keyPrefix' | 'syncEndpointsMs'>,
  ) {
    this.endpoints = endpoints
    this.#settings = settings
    this.#channels = new Channels(settings.dial, settings.dialTimeoutMs)
    this.#channels.liveness.endpoints = () => this.endpoints
    const onLogin = (endpoint: string): void => this.watches.onLogin(endpoint)
    this.#login = settings.user === null ? null : new Login(settings.user, onLogin)
    this.#prefixed = prefixedMethods(KeyPrefix.of(keyPrefix))
    if (syncEndpointsMs === undefined) return
    const request = { linearizable: true }
    const sync = new EndpointSync(endpoints, syncEndpointsMs, {
      memberList: (member) =>
        this.#attempt(this.#channels.to(member), MEMBER_LIST, request, settings.attemptTimeoutMs),
      use: (members) => {
        this.endpoints = members
        for (const name of this.#channels.unused(members)) this.#channels.forget(name)
      },
    })
    this.onClose(() => sync.close())
  }

  get channels(): Channels {
    return this.#channels
  }

  get settings(): EtcdSettings {
    return this.#settings
  }

  /** The current login token, which a new stream would use. Null without a login. */
  get token(): string | null {
    return this.#login?.token ?? null
  }

  /**
   * Whether a new stream has to wait for a login. Without a token, etcd would take the name in
   * the client's or a proxy's certificate for the user.
   */
  get needsLogin(): boolean {
    return this.#login?.isNeeded === true
  }

  /** Makes a unary call with retries. Throws ClientError, or the reason of `signal`. */
  unary<Req, Res>(method: UnaryMethod<Req, Res>, request: Req, call: Call): Promise<Res> {
    const signal = call.finishesAttempt === true ? undefined : call.signal
    return traced(method.path, signal, () => this.#counted(this.#prefixed(method), request, call))
  }

  /** Enforces `inflightMax`. An aborted call counts until its attempt has finished. */
  async #counted<Req, Res>(method: UnaryMethod<Req, Res>, request: Req, call: Call): Promise<Res> {
    if (this.#inflight >= this.#settings.inflightMax)
      throw new ClientError(
        'Overloaded',
        `${this.#inflight} calls are in flight, which is the limit`,
      )
    this.#inflight++
    try {
      const metadata = call.serializable === true ? {} : METADATA
      return await this.#attempts(call, (channel, ms, observer) =>
        this.#attempt(channel, method, request, ms, metadata, {
          observer,
          answerBytesMax: call.answerBytesMax,
        }),
      )
    } finally {
      this.#inflight--
    }
  }

  /** Sends a request to this endpoint once, without retries. */
  at<Req, Res>(
    endpoint: string,
    method: UnaryMethod<Req, Res>,
    request: Req,
    timeoutMs = this.#settings.requestTimeoutMs,
    signal?: AbortSignal,
  ): Promise<Res> {
    return traced(method.path, signal, async () => {
      const ms = requireDuration('a timeout', 'ms', timeoutMs)
      const channel = this.#channels.to(endpointOf(endpoint, this.#settings.secure))
      const metadata = LOCAL_PATHS.includes(method.path) ? {} : METADATA
      try {
        return await this.#attempt(channel, this.#prefixed(method), request, ms, metadata)
      } catch (thrown) {
        this.#throwIfClosed()
        const error = asRpcError(thrown)
        publish('failure', { endpoint, reason: error.message })
        throw failureOf(error, endpoint).error
      }
    })
  }

  /**
   * Yields the responses of a streaming read, retrying until the first one arrives. The timeout
   * applies to each response. Throws ClientError, or the reason of `signal`.
   */
  async *read<Req, Res>(
    method: StreamMethod<Req, Res>,
    request: Req,
    options: CallTimeout & { readonly serializable?: boolean },
  ): AsyncGenerator<Res, void> {
    const { timeoutMs = this.#settings.requestTimeoutMs, signal } = options
    const silenceMs = Math.min(requireDuration('a timeout', 'ms', timeoutMs), TIMER_MS_MAX)
    const metadata = options.serializable === true ? {} : METADATA
    const attempt = (channel: Channel, ms: number, observer: CallObserver) => {
      const open = async () => {
        const { endpoint, stream } = this.streamAt(channel.endpoint, method, request, {
          metadata,
          observer,
        })
        const responses = new ResponseReader(stream, signal)
        const first = await responses.next(ms).catch((error: unknown) => {
          this.#channels.outages.note(channel, verdictOfError(asRpcError(error)))
          throw error
        })
        return { endpoint, responses, first }
      }
      return this.#login?.call(this.#loginAt(channel, ms), open) ?? open()
    }
    const begin = () => this.#attempts(callOf('read', options), attempt)
    const { endpoint, responses, first } = await traced(method.path, signal, begin)
    try {
      for (let next: Res | null = first; next !== null; next = await responses.next(silenceMs)) {
        signal?.throwIfAborted()
        yield next
      }
    } catch (thrown) {
      signal?.throwIfAborted()
      this.#throwIfClosed()
      throw thrown instanceof RpcError ? asReadError(failureOf(thrown, endpoint).error) : thrown
    } finally {
      responses.cancel()
    }
  }

  /** Opens a stream to the next endpoint and sends `first`. Throws ClientError. */
  stream<Req, Res>(method: StreamMethod<Req, Res>, first: Req, options?: CallOptions) {
    return this.streamAt(this.nextEndpoint(), method, first, options)
  }

  /** Returns the next endpoint in turn. Throws ClientError if the client is closed. */
  nextEndpoint(): string {
    this.#throwIfClosed()
    return this.#next().endpoint
  }

  streamAt<Req, Res>(
    endpoint: string,
    method: StreamMethod<Req, Res>,
    first: Req,
    { metadata = METADATA, ...options }: CallOptions = {},
  ) {
    const channel = this.#channels.to(endpoint)
    const stream = channel.stream(this.#prefixed(method), {
      ...options,
      metadata: this.#login === null ? metadata : { ...metadata, ...loginMetadata(this.token) },
    })
    try {
      stream.write(first)
    } catch (error) {
      stream.cancel()
      throw new ClientError('InvalidRequest', `not a request: ${String(error)}`)
    }
    return { endpoint, channel, stream }
  }

  /** Logs the user in at this endpoint if needed, before a stream is opened. Throws ClientError. */
  async loggedIn(endpoint: string, timeoutMs?: number): Promise<void> {
    const channel = this.#channels.to(endpoint)
    try {
      await this.#login?.call(this.#loginAt(channel, timeoutMs), () => Promise.resolve())
    } catch (thrown) {
      throw failureOf(asRpcError(thrown), endpoint).error
    }
  }

  /** Returns whether a stream that ended for this reason may be opened again with a new login. */
  renewsLogin(reason: string): boolean {
    // `close` also ends the streams, and leaves no channel to log in at.
    if (this.closed) return false
    return this.#login?.renew(reason, this.#loginAt(this.#next())) ?? false
  }

  /**
   * Replaces the outdated login token, unless that is already done. Requires the `user` option.
   * Rejects with RpcError, also as soon as the member is found unresponsive.
   */
  async replaceToken(outdated: string | null): Promise<void> {
    const [login, channel] = [present(this.#login, 'the login'), this.#next()]
    await new Promise<void>((resolve, reject) => {
      const onSilent = (): void => reject(new RpcError(Code.UNAVAILABLE, UNRESPONSIVE_REASON))
      const stopWaiting = this.#channels.wait(channel.endpoint, { onSilent })
      const onFailure = (error: unknown): void => {
        if (asRpcError(error).code === Code.DEADLINE_EXCEEDED) this.wasSilent(channel.endpoint)
        reject(error)
      }
      void login
        .replace(outdated, this.#loginAt(channel))
        .then(resolve, onFailure)
        .finally(stopWaiting)
    })
  }

  /** Marks an endpoint as slow after a timeout. */
  readonly wasSilent = (endpoint: string): void => {
    if (this.closed) return
    this.#channels.liveness.wasSlow(this.#channels.to(endpoint))
    this.#channels.timedOut(endpoint)
  }

  onClose(callback: () => void): () => void {
    this.#onClose.add(callback)
    return () => this.#onClose.delete(callback)
  }

  close(): void {
    this.closed = true
    for (const callback of [...this.#onClose]) callback()
    this.#onClose.clear()
    this.#channels.close()
  }

  #attempts<Res>(
    {
      repeat,
      timeoutMs = this.#settings.requestTimeoutMs,
      signal,
      endsIfSilent,
      answerBytesMax,
      uploadMsMax,
    }: Call,
    attempt: (channel: Channel, timeoutMs: number, observer: CallObserver) => Promise<Res>,
  ): Promise<Res> {
    const { attemptTimeoutMs } = this.#settings
    const round = this.endpoints.length
    const retries = {
      repeat,
      timeoutMs: requireDuration('a timeout', 'ms', timeoutMs),
      attemptTimeoutMs,
      round,
      stopped: this.whyClosed,
      onSlow: this.wasSilent,
      channels: this.#channels,
      endsIfSilent,
      uploadMsMax,
    }
    return runWithRetries(retries, (asked) => {
      signal?.throwIfAborted()
      const channel = this.nextBesides(asked)
      if (channel === null) return null
      return {
        endpoint: channel.endpoint,
        send: (ms, observer) => attempt(channel, ms, observer),
        failureOf: (thrown) => {
          const error = asRpcError(thrown)
          if (error.code === Code.DEADLINE_EXCEEDED) this.wasSilent(channel.endpoint)
          // Do not retry, because every member would return the same oversized response.
          if (answerBytesMax !== undefined && error.message.includes('message larger than max'))
            return {
              type: 'Refused',
              error: new ClientError('InvalidRequest', error.message, error.code),
            }
          publish('failure', { endpoint: channel.endpoint, reason: error.message })
          if (isLearnerRejection(error.message)) this.refusals.note(channel.endpoint, 'learner')
          return failureOf(error, channel.endpoint)
        },
      }
    })
  }

  #attempt<Req, Res>(
    channel: Channel,
    method: UnaryMethod<Req, Res>,
    request: Req,
    timeoutMs: number,
    withoutToken = METADATA,
    { observer, answerBytesMax }: CallOptions = {},
  ): Promise<Res> {
    const options = { timeoutMs, metadata: withoutToken, observer, answerBytesMax }
    const needsLeader = withoutToken === METADATA && LEADER_PATHS.has(method.path)
    if (this.#login === null)
      return this.#channels.call(channel, method, request, options, needsLeader)
    return this.#login.call(this.#loginAt(channel, timeoutMs), (token) => {
      const metadata = { ...withoutToken, ...loginMetadata(token) }
      return this.#channels.call(channel, method, request, { ...options, metadata }, needsLeader)
    })
  }

  #loginAt(channel: Channel, timeoutMs = this.#settings.requestTimeoutMs): LoginMember {
    return {
      endpoint: channel.endpoint,
      timeoutMs,
      authenticate: async (user, leftMs) => {
        const options = { timeoutMs: Math.max(1, leftMs), metadata: METADATA }
        return (await this.#channels.call(channel, AUTHENTICATE, { ...user }, options, true)).token
      },
    }
  }

  #next(): Channel {
    return present(this.nextBesides([]), 'endpoint of a client')
  }

  /**
   * Returns the channel of the next endpoint that is neither in `asked` nor unresponsive, or null.
   * It prefers healthy endpoints, then slow or unavailable ones, then those that failed to connect.
   */
  nextBesides(asked: readonly string[]): Channel | null {
    const { endpoints } = this
    const { liveness, outages } = this.#channels
    let slow: Channel | null = null
    let failed: Channel | null = null
    for (let i = 0; i < endpoints.length; i++) {
      const endpoint = endpoints[this.#turn++ % endpoints.length]
      if (endpoint === undefined || asked.includes(endpoint)) continue
      const channel = this.#channels.to(endpoint)
      if (liveness.avoids(channel)) continue
      if (channel.state === 'failed') failed ??= channel
      else if (outages.isUsedLast(channel) || liveness.isSlow(channel)) slow ??= channel
      else return channel
    }
    // No endpoint is healthy. Advance the rotation, so that the next call starts at another one.
    this.#turn++
    return slow ?? failed
  }

  readonly whyClosed = (): ClientError | null =>
    this.closed ? new ClientError('Closed', 'the client is closed') : null

  #throwIfClosed(): void {
    const error = this.whyClosed()
    if (error !== null) throw error
  }
}

/** gRPC metadata that makes etcd fail a call or stream if its member has no leader. */
const METADATA: Readonly<Record<string, string>> = { hasleader: 'true' }
