/** A pending attempt. It tracks progress, to distinguish a slow member from a silent one. */
import type { CallObserver } from '../rpc/types.js'
import type { Channels } from './channels.js'
import type { LivenessWaiter } from './liveness.js'

/** The reason in the `failure` event for an attempt that has had no response in time. */
export const NO_ANSWER_YET = 'no response yet'

/**
 * The maximum pending attempts per request. At the limit the second oldest is cancelled, because on
 * a slow link the oldest is closest to completion.
 */
export const OPEN_ATTEMPTS_MAX = 3

/** Upload progress delays a retry only for requests of at least this size. */
export const UPLOAD_BYTES_MIN: number = 16 * 1024

export class OpenAttempt implements CallObserver, LivenessWaiter {
  readonly endpoint: string
  readonly #sentAt = performance.now()
  #channels: Channels | undefined
  /** When a part of the response last arrived, or the server last consumed request data. */
  progressAt: number = Number.NEGATIVE_INFINITY
  #cancel: (() => void) | null = null
  #stopWaiting: (() => void) | null = null
  #onSilent: (() => void) | null = null
  isCancelled = false
  requestBytes = 0
  lossCheck: LivenessWaiter['lossCheck']

  constructor(endpoint: string) {
    this.endpoint = endpoint
  }

  /** False while the attempt waits for a connection or login. Cancelling then drops it. */
  get hasBegun(): boolean {
    return this.#cancel !== null
  }

  /** Calls `onSilent` if the endpoint is found to be unresponsive before `end` or `cancel`. */
  waitAt(channels: Channels | undefined, onSilent: () => void): void {
    this.#onSilent = onSilent
    this.#channels = channels
    this.#stopWaiting = channels?.wait(this.endpoint, this) ?? null
  }

  onSilent(): void {
    this.progressAt = Number.NEGATIVE_INFINITY
    this.#onSilent?.()
  }

  began(cancel: () => void, requestBytes = 0): void {
    this.requestBytes = requestBytes
    this.#cancel = cancel
    // The attempt was cancelled while it waited for a connection or a login.
    if (this.isCancelled) cancel()
  }

  received(): void {
    this.progressAt = performance.now()
    const channel = this.#channels?.existing(this.endpoint)
    if (channel) this.#channels?.liveness.responded(channel, this.#sentAt, this.progressAt)
  }

  uploaded(): void {
    if (this.requestBytes >= UPLOAD_BYTES_MIN) this.progressAt = performance.now()
  }

  /**
   * Whether the attempt has made progress within `ms`, or an earlier call got a response within
   * half of `ms`. The shorter limit keeps the last responses before a failure from delaying a
   * retry.
   */
  hasProgress(ms: number): boolean {
    const now = performance.now()
    if (now - this.progressAt < ms) return true
    const channel = this.#channels?.existing(this.endpoint)
    if (this.#channels === undefined || channel === undefined) return false
    return now - this.#channels.liveness.progressAt(channel, this.#sentAt) < ms / 2
  }

  end(): void {
    this.#stopWaiting?.()
  }

  cancel(): void {
    this.end()
    this.isCancelled = true
    this.#cancel?.()
  }
}
