/** Retries a sessionless request across members, by the rules in `consensus/client/retry.ts`. */

import { TIMER_MS_MAX } from '../base/timers.js'
import { backoffMs, type FailureType, mayRepeat, type Repeat } from '../consensus/client/retry.js'
import { isDialTimeout } from '../rpc/link.js'
import { Code, type RpcError } from '../rpc/status.js'
import type { CallObserver } from '../rpc/types.js'
import type { Channels } from './channels.js'
import { publish } from './diagnostics.js'
import { displayEndpoint } from './endpoints.js'
import { asReadError, ClientError } from './errors.js'
import { UNRESPONSIVE_REASON } from './liveness.js'
import { NO_ANSWER_YET, OPEN_ATTEMPTS_MAX, OpenAttempt } from './open-attempt.js'
import { Rejections } from './rejections.js'
import { verdictOfError } from './verdict.js'

/** The pause after all endpoints were tried. It grows with each round, up to PAUSE_MS_MAX. */
const PAUSE_MS_MIN = 25
const PAUSE_MS_MAX = 800
/**
 * The final fraction of a timeout in which a write that was rejected for overload is not retried. A
 * retry would probably time out, and turn a certain failure into an unknown outcome.
 */
const LAST_SHARE = 1 / 5

export interface Failure {
  readonly type: FailureType
  /** The error for the caller. Its kind says whether the request may have been executed. */
  readonly error: ClientError
  /** True if the node knows a leader, so that its rejection does not explain a failure. */
  readonly isRedirect?: boolean
}

export interface Attempt<T> {
  readonly endpoint: string
  send(timeoutMs: number, observer: CallObserver): Promise<T>
  failureOf(thrown: unknown): Failure
}

export interface RetryOptions {
  readonly repeat: Repeat
  /** The timeout for all attempts together. */
  readonly timeoutMs: number
  /**
   * After this time without a byte of the response, the request also goes to another member, unless
   * it is a write that is unsafe to repeat.
   */
  readonly attemptTimeoutMs: number
  /** Number of attempts between two pauses. Default: no pauses. */
  readonly round?: number
  /** Returns why the caller does not want another attempt, or null. */
  readonly stopped?: () => ClientError | null
  /** Called once for an attempt that has had no response for `attemptTimeoutMs`. */
  readonly onSlow?: (endpoint: string) => void
  /** If given, the channels' failure detector can trigger a retry before `attemptTimeoutMs`. */
  readonly channels?: Channels
  /** If true, a write fails as Indeterminate as soon as its endpoint is found unresponsive. */
  readonly endsIfSilent?: boolean | undefined
  /** For writes: upload progress restarts the timeout, extending it by at most this much. */
  readonly uploadMsMax?: number | undefined
}

/** Returns an attempt at an endpoint that is not in `asked`, or null if there is none. */
type Next<T> = (asked: readonly string[]) => Attempt<T> | null

/**
 * Runs attempts until one succeeds, then cancels the others. Each gets all of the remaining time,
 * because a quiet member may be either frozen or still working. Rejects with ClientError, or with
 * what `next` throws.
 */
export function runWithRetries<T>(retries: RetryOptions, next: Next<T>): Promise<T> {
  return new Promise((resolve, reject) => new Request(retries, next, resolve, reject).ask())
}

class Request<T> {
  readonly #retries: RetryOptions
  readonly #next: Next<T>
  readonly #resolve: (answer: T) => void
  readonly #reject: (error: unknown) => void
  readonly #endsAt: number
  #open: OpenAttempt[] = []
  #timer: NodeJS.Timeout | undefined
  #failures = 0
  #rejection: ClientError | null = null
  /** Created at the first failure, because most requests have none. */
  #rejections: Rejections<ClientError> | null = null
  /** The error of an attempt that may have executed. It takes precedence over rejections. */
  #unknown: ClientError | null = null

  constructor(
    retries: RetryOptions,
    next: Next<T>,
    resolve: (answer: T) => void,
    reject: (error: unknown) => void,
  ) {
    this.#retries = retries
    this.#next = next
    this.#resolve = resolve
    this.#reject = reject
    this.#endsAt = performance.now() + retries.timeoutMs
  }

  /** Makes another attempt, unless it is too late or a response is arriving. */
  ask(isLate = false): void {
    const { repeat, attemptTimeoutMs, stopped } = this.#retries
    const stop = stopped?.() ?? null
    // Fail only if no attempt is pending. Whatever stopped the request will fail those too.
    if (stop !== null && this.#open.length === 0)
      return this.#fail(repeat === 'read' ? stop : (this.#unknown ?? stop))
    const waits =
      isLate || stop !== null || this.#open.some((one) => one.hasProgress(attemptTimeoutMs))
    let sent: OpenAttempt | null = null
    try {
      const attempt = waits ? null : this.#nextAttempt()
      if (attempt !== null) sent = this.#send(attempt)
    } catch (error) {
      return this.#fail(error)
    }
    if (this.#open.length === 0) return this.#giveUp()
    if (sent !== null && this.#retries.uploadMsMax) this.#awaitUpload(sent)
    else if (repeat !== 'write' && performance.now() + attemptTimeoutMs < this.#endsAt)
      this.#timer = setTimeout(() => this.#onSlow(sent), attemptTimeoutMs)
  }

  #awaitUpload(sent: OpenAttempt): void {
    const endsAt = Math.max(this.#endsAt, sent.progressAt + this.#retries.timeoutMs)
    const leftMs = Math.ceil(endsAt - performance.now())
    const text = `${displayEndpoint(sent.endpoint)}: DEADLINE_EXCEEDED: Deadline exceeded`
    if (leftMs > 0) this.#timer = setTimeout(() => this.#awaitUpload(sent), leftMs)
    else {
      this.#retries.onSlow?.(sent.endpoint)
      this.#fail(new ClientError('Indeterminate', text, Code.DEADLINE_EXCEEDED))
    }
  }

  /**
   * Returns the next attempt, or null. A read may be expensive, so it is pending at most once per
   * member. A sole endpoint gets it twice, since it may be a proxy with a frozen member behind it.
   */
  #nextAttempt(): Attempt<T> | null {
    const open = this.#open
    if (this.#retries.repeat === 'read') {
      const other = this.#next(open.map(({ endpoint }) => endpoint))
      const { round = 1 } = this.#retries
      return other ?? (open.length === 1 && round === 1 ? this.#next([]) : null)
    }
    const attempt = this.#next([])
    const [, dropped] = open
    if (attempt === null || dropped === undefined || open.length < OPEN_ATTEMPTS_MAX) return attempt
    this.#open = open.filter((one) => one !== dropped)
    dropped.cancel()
    return attempt
  }

  #send(attempt: Attempt<T>): OpenAttempt {
    const sent = new OpenAttempt(attempt.endpoint)
    const leave = (): void => {
      sent.end()
      this.#open = this.#open.filter((one) => one !== sent)
    }
    const { uploadMsMax = 0 } = this.#retries
    const leftMs = Math.min(this.#endsAt + uploadMsMax - performance.now(), TIMER_MS_MAX)
    attempt
      .send(Math.max(1, leftMs), sent)
      .then(
        (answer) => {
          leave()
          this.#end()
          this.#resolve(answer)
        },
        (thrown) => {
          leave()
          if (!sent.isCancelled) this.#onFailure(sent.endpoint, attempt.failureOf(thrown))
        },
      )
      .catch((error) => this.#fail(error))
    this.#open.push(sent)
    sent.waitAt(this.#retries.channels, () => this.#onSilent(sent))
    return sent
  }

  /**
   * Handles an unresponsive endpoint. A write that was already sent keeps its full timeout, since
   * the member may only be paused.
   */
  #onSilent(sent: OpenAttempt): void {
    const { repeat, endsIfSilent } = this.#retries
    if (repeat !== 'write') {
      clearTimeout(this.#timer)
      return this.ask(performance.now() >= this.#endsAt)
    }
    if (sent.hasBegun && endsIfSilent !== true) return
    this.#end()
    const text = `${displayEndpoint(sent.endpoint)}: ${UNRESPONSIVE_REASON}`
    this.#onFailure(
      sent.endpoint,
      sent.hasBegun
        ? { type: 'Unknown', error: new ClientError('Indeterminate', text) }
        : { type: 'NotExecuted', error: new ClientError('Unavailable', text) },
    )
  }

  #onSlow(sent: OpenAttempt | null): void {
    const { attemptTimeoutMs, onSlow } = this.#retries
    if (sent !== null && !sent.hasProgress(attemptTimeoutMs)) {
      publish('failure', { endpoint: sent.endpoint, reason: NO_ANSWER_YET })
      onSlow?.(sent.endpoint)
    }
    this.ask(performance.now() >= this.#endsAt)
  }

  #onFailure(endpoint: string, { type, error, isRedirect }: Failure): void {
    const { repeat, round = Number.POSITIVE_INFINITY, stopped } = this.#retries
    if (!mayRepeat(repeat, type)) {
      // The call may have had an effect if another attempt may have executed. For example, a
      // retried revoke does not find the lease that the first attempt revoked.
      const isInDoubt = repeat !== 'read' && (this.#unknown !== null || this.#open.length > 0)
      return this.#fail(
        isInDoubt ? new ClientError(error.kind, error.message, error.code, true) : error,
      )
    }
    if (type === 'Unknown') this.#unknown = error
    else {
      this.#rejections ??= new Rejections()
      const isRejection = error.kind === 'NoLeader' || error.kind === 'Overloaded'
      if (!isDialTimeout(error.message))
        this.#rejections.note(endpoint, isRejection && isRedirect !== true ? error : null)
      this.#rejection = (error.kind === 'Unavailable' ? this.#rejections.newest : null) ?? error
    }
    const n = ++this.#failures
    const pauseMs = n % round === 0 ? backoffMs(PAUSE_MS_MIN, PAUSE_MS_MAX, n / round - 1) : 0
    const isShed = repeat === 'write' && error.kind === 'Overloaded'
    const reserveMs = isShed ? Math.min(PAUSE_MS_MAX, LAST_SHARE * this.#retries.timeoutMs) : 0
    const isLate = performance.now() + pauseMs + reserveMs >= this.#endsAt
    clearTimeout(this.#timer)
    if (pauseMs === 0 || isLate || stopped?.() != null) this.ask(isLate)
    else this.#timer = setTimeout(() => this.ask(), pauseMs)
  }

  #giveUp(): void {
    const [unknown, rejection] = [this.#unknown, this.#rejection]
    if (unknown === null)
      return this.#fail(rejection ?? new ClientError('Unavailable', 'no endpoint answered'))
    if (this.#retries.repeat !== 'read') return this.#fail(unknown)
    // Add the earlier rejection: the last attempt may have had almost no time left.
    if (rejection !== null && unknown.code === Code.DEADLINE_EXCEEDED)
      unknown.message += `; before that: ${rejection.message}`
    this.#fail(asReadError(unknown))
  }

  #fail(error: unknown): void {
    this.#end()
    this.#reject(error)
  }

  #end(): void {
    clearTimeout(this.#timer)
    for (const one of this.#open.splice(0)) one.cancel()
  }
}

/** The error text of a full store. It is not retried, because it persists until space is freed. */
const NO_SPACE = 'etcdserver: mvcc: database space exceeded'

export function failureOf(error: RpcError, endpoint: string): Failure {
  const { code, message } = error
  const verdict = verdictOfError(error)
  switch (verdict.type) {
    case 'Rejected':
      return { type: 'Refused', error: verdict.error }
    case 'NotLeader':
      return { type: 'NotExecuted', error: new ClientError('NoLeader', message, code) }
    case 'Overloaded':
      return {
        type: message === NO_SPACE ? 'Refused' : 'NotExecuted',
        error: new ClientError('Overloaded', message, code),
      }
    case 'Unreachable': {
      const text = `${displayEndpoint(endpoint)}: ${verdict.reason}`
      return { type: 'NotExecuted', error: new ClientError('Unavailable', text) }
    }
    case 'Indeterminate':
      return {
        type: message === NO_SPACE ? 'Refused' : 'Unknown',
        error: new ClientError(
          'Indeterminate',
          `${displayEndpoint(endpoint)}: ${verdict.reason}`,
          code,
        ),
      }
    case 'Answer':
      throw new Error('an error cannot be a result')
  }
}
