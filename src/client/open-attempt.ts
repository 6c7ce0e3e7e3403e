/** An attempt that has no result yet. It tells a member that is slow from one that is silent. */
import type { CallObserver } from '../rpc/types.js'

/** The reason in the event `failure` for an attempt that is silent. */
export const NO_ANSWER_YET = 'no answer yet'

/**
 * Of one request. For a further attempt the second one is cancelled: the first is furthest along if the
 * link is slow.
 */
export const OPEN_ATTEMPTS_MAX = 3

export class OpenAttempt implements CallObserver {
  readonly endpoint: string
  #receivedAt = Number.NEGATIVE_INFINITY
  #cancel: (() => void) | null = null
  isCancelled = false

  constructor(endpoint: string) {
    this.endpoint = endpoint
  }

  began(cancel: () => void): void {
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

  cancel(): void {
    this.isCancelled = true
    this.#cancel?.()
  }
}
