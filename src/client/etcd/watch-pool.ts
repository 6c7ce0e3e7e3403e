/**
 * Assigns a client's watches to streams, and moves them when a stream is lost. Normally they all
 * share one, because a proxy limits the streams of a connection.
 */
import { backoffMs } from '../../consensus/client/retry.js'
import { Code, RpcError } from '../../rpc/status.js'
import { publish } from '../diagnostics.js'
import { asReadError, ClientError } from '../errors.js'
import { failureOf } from '../retry.js'
import type { Calls } from './calls.js'
import { isLoginRejection, isOutdatedToken } from './login.js'
import { isLearnerRejection } from './refusals.js'
import { type Subscription, WatchStream, type WatchStreamEvents } from './watch-stream.js'

/**
 * The maximum number of watch streams. Each new login token needs a new stream, and open watches
 * stay on the old one, because moving them would check their permissions again. At this limit, the
 * watches of the smallest stream are moved anyway.
 */
const STREAMS_MAX = 32
/** The pause before watches are created again. It grows with each failure. */
const PAUSE_MS_MIN = 50
const PAUSE_MS_MAX = 1_000
/** A stream that fails after sending more request bytes may have exceeded a proxy's body limit. */
const LARGE_BODY_BYTES = 256 * 1024
/** The error text of a member that has reached its maximum number of watches. */
const FULL = 'etcdserver: too many requests'
const NOT_PERMITTED = /permission denied|user name is empty|invalid auth token|auth store is old/

export class WatchPool {
  readonly #calls: Calls
  /** The open streams, oldest first. */
  readonly #streams = new Set<WatchStream>()
  /** Watches without a stream that wait for the next retry. */
  readonly #retrying = new Set<Subscription>()
  /** Watches without a stream that wait for a login. */
  readonly #loggingIn = new Set<Subscription>()
  #timer: NodeJS.Timeout | null = null
  #isLoginPending = false
  /** True while those watches only lack a token, as opposed to having had one rejected. */
  #takesAnyLogin = false
  /** The number of retries since a watch was last created successfully. */
  #failures = 0
  #lastGroup = 0

  constructor(calls: Calls) {
    this.#calls = calls
  }

  /** Adds a watch to a stream. If it needs a new one, `endpoint` overrides the next in turn. */
  add(watch: Subscription, endpoint?: string): void {
    const { token } = this.#calls
    for (const stream of this.#streams) {
      const isAlike = stream.group === watch.group && stream.isBackground === watch.isBackground
      if (isAlike && stream.acceptsWatches && (token ?? stream.token) === stream.token)
        return stream.add(watch)
    }
    if (this.#calls.needsLogin) return this.#logIn(null, [watch])
    const full = this.#streams.size >= STREAMS_MAX ? [...this.#streams] : []
    const [smallest] = full.sort((a, b) => a.size - b.size)
    const stream = new WatchStream(this.#calls, watch, this.#events, endpoint)
    this.#streams.add(stream)
    if (watch.isPaused) stream.pause(watch)
    smallest?.abort('the client has too many watch streams')
  }

  /**
   * Starts the watches that wait for a token, on the connection that has just got one. Otherwise:
   * 1. An application calls `watch(a)` and `put(a)`, which log in at different members.
   * 2. The put is executed while the watch still logs in or connects, and is never reported.
   */
  onLogin(endpoint: string): void {
    if (!this.#takesAnyLogin) return
    this.#takesAnyLogin = false
    for (const watch of [...this.#loggingIn])
      if (this.#loggingIn.delete(watch)) this.add(watch, endpoint)
  }

  remove(watch: Subscription): void {
    watch.stream?.remove(watch)
    this.#loggingIn.delete(watch)
    if (!this.#retrying.delete(watch) || this.#retrying.size > 0) return
    clearTimeout(this.#timer ?? undefined)
    this.#timer = null
  }

  pause(watch: Subscription): void {
    watch.isPaused = true
    watch.stream?.pause(watch)
  }

  resume(watch: Subscription): void {
    watch.isPaused = false
    watch.stream?.add(watch)
  }

  readonly #events: WatchStreamEvents = {
    onCreated: () => {
      this.#failures = 0
    },
    onCancelled: (stream, watch, reason) => this.#onCancelled(stream, watch, reason),
    onClosed: (stream, watches, error) => {
      this.#streams.delete(stream)
      if (watches.length > 0) this.#onLost(stream, watches, error)
    },
  }

  #onCancelled(stream: WatchStream, watch: Subscription, reason: string): void {
    // Also take the unsent watches, which would get the same rejection, one per round trip.
    if (this.#rejectsToken(reason)) return this.#logIn(stream, [watch, ...stream.takeUnsent()])
    if (reason === FULL) {
      // The member has too many watches. Retry on a new stream, to another member or later.
      stream.acceptsWatches = false
      this.#calls.refusals.note(stream.endpoint, 'watches')
    } else if (reason !== '') {
      const kind = NOT_PERMITTED.test(reason) ? 'NotPermitted' : 'InvalidRequest'
      return watch.onRejected(new ClientError(kind, reason))
    }
    const error = new RpcError(Code.UNAVAILABLE, reason || 'the server ended the watch')
    const queued = reason === FULL ? stream.takeUnsent() : []
    this.#retry([watch, ...queued], asReadError(failureOf(error, stream.endpoint).error))
  }

  #onLost(stream: WatchStream, watches: Subscription[], cause: RpcError): void {
    const { endpoint } = stream
    publish('failure', { endpoint, reason: cause.message })
    if (isLearnerRejection(cause.message)) this.#calls.refusals.note(endpoint, 'learner')
    if (this.#rejectsToken(cause.message)) return this.#logIn(stream, watches)
    const { type, error } = failureOf(cause, endpoint)
    if (type === 'Refused' && (watches.length === 1 || error.kind === 'NotPermitted')) {
      for (const watch of watches) watch.onRejected(error)
      return
    }
    // Decide whether to split the watches across two streams. One watch's oversized request or
    // response can fail every stream that carries it. Splitting isolates that watch, and also gets
    // below a proxy's body limit.
    const isLarge = stream.requestBytes > LARGE_BODY_BYTES && stream.hasUnconfirmed
    // Do not split on overload, which has the same code: more streams would add to the load.
    const isOversized = cause.code === Code.RESOURCE_EXHAUSTED && error.kind !== 'Overloaded'
    const splits = isLarge || type === 'Refused' || isOversized
    if (splits) this.#lastGroup += 2
    for (const [at, watch] of watches.entries())
      watch.group = splits ? this.#lastGroup - (at % 2) : 0
    this.#retry(watches, asReadError(error))
  }

  #rejectsToken(reason: string): boolean {
    return this.#calls.settings.user !== null && isOutdatedToken(reason)
  }

  /** Logs in, and adds the watches again. `stream` is the one whose token was rejected, if any. */
  #logIn(stream: WatchStream | null, watches: readonly Subscription[]): void {
    if (stream !== null) stream.acceptsWatches = false
    for (const watch of watches) this.#loggingIn.add(watch)
    if (this.#isLoginPending) return
    this.#isLoginPending = true
    this.#takesAnyLogin = stream === null
    const takeWaiting = (): Subscription[] => {
      this.#isLoginPending = false
      this.#takesAnyLogin = false
      const waiting = [...this.#loggingIn]
      this.#loggingIn.clear()
      return waiting
    }
    this.#calls.replaceToken(stream?.token ?? null).then(
      () => {
        // If a server rejected the old token, back off: it may reject the new one too. Otherwise add
        // the watches at once, or they could miss writes that the application sends in the meantime.
        if (stream !== null) return this.#retry(takeWaiting(), null)
        for (const watch of takeWaiting()) this.add(watch)
      },
      (error: Error) => {
        if (!(error instanceof RpcError && isLoginRejection(error)))
          return this.#retry(takeWaiting(), new ClientError('Unavailable', error.message))
        for (const watch of takeWaiting())
          watch.onRejected(new ClientError('NotPermitted', error.message, error.code))
      },
    )
  }

  #retry(watches: readonly Subscription[], error: ClientError | null): void {
    if (watches.length === 0) return
    for (const watch of watches) this.#retrying.add(watch)
    this.#timer ??= setTimeout(
      () => this.#addRetrying(),
      backoffMs(PAUSE_MS_MIN, PAUSE_MS_MAX, this.#failures++),
    ).unref()
    if (watches.some(({ isBackground }) => !isBackground)) this.#timer.ref()
    // Check `#retrying` each time, because an `onDisconnect` callback may close any watch.
    for (const watch of watches) if (error && this.#retrying.has(watch)) watch.onDisconnect(error)
  }

  #addRetrying(): void {
    this.#timer = null
    for (const watch of [...this.#retrying]) if (this.#retrying.delete(watch)) this.add(watch)
  }
}
