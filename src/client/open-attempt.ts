/** An attempt that has no result yet. It tells a member that is slow from one that is silent. */
import type { CallObserver } from '../rpc/types.js'
import type { Channels } from './channels.js'
import type { Waiter } from './liveness.js'

/** The reason in the event `failure` for an attempt that is silent. */
export const NO_ANSWER_YET = 'no answer yet'

/**
 * Of one request. For a further attempt the second one is cancelled: the first is furthest along if the
 * link is slow.
 */
export const OPEN_ATTEMPTS_MAX = 3

export class OpenAttempt implements CallObserver, Waiter {
  readonly endpoint: string
  #receivedAt = Number.NEGATIVE_INFINITY
  #cancel: (() => void) | null = null
  #stopWaiting: (() => void) | null = null
  #onSilent: (() => void) | null = null
  isCancelled = false
  requestBytes = 0

  constructor(endpoint: string) {
    this.endpoint = endpoint
  }

  /** False while it waits for a connection or a login. If it is cancelled then, it is never sent. */
  get hasBegun(): boolean {
    return this.#cancel !== null
  }

  /** Calls back if its endpoint turns out to be silent before `end` or `cancel`. */
  waitAt(channels: Channels | undefined, onSilent: () => void): void {
    this.#onSilent = onSilent
    this.#stopWaiting = channels?.wait(this.endpoint, this) ?? null
  }

  onSilent(): void {
    this.#receivedAt = Number.NEGATIVE_INFINITY
    this.#onSilent?.()
  }

  began(cancel: () => void, requestBytes = 0): void {
    this.requestBytes = requestBytes
    this.#cancel = cancel
    // It has waited for a connection or a login.
    if (this.isCancelled) cancel()
  }

  received(): void {
    this.#receivedAt = performance.now()
  }

  /** Whether a part of its answer has arrived within the last `ms`. */
  isReceiving(ms: number): boolean {
    return performance.now() - this.#receivedAt < ms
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
