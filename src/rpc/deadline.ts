/** The deadline of a call that a server has received. */
import { TIMER_MS_MAX } from '../base/timers.js'

/**
 * Calls back at the deadline, and never before it. A plain timer can fire up to 1 ms early, and a
 * client may take an early DEADLINE_EXCEEDED for a reason to send its request again.
 */
export class Deadline {
  /** In monotonic ms. */
  readonly #at: number
  readonly #onPassed: () => void
  #timer: NodeJS.Timeout

  constructor(timeoutMs: number, onPassed: () => void) {
    this.#at = performance.now() + timeoutMs
    this.#onPassed = onPassed
    this.#timer = this.#wait(timeoutMs)
  }

  remainingMs(): number {
    return Math.max(0, this.#at - performance.now())
  }

  clear(): void {
    clearTimeout(this.#timer)
  }

  #wait(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.#check(), Math.min(Math.ceil(ms), TIMER_MS_MAX))
  }

  #check(): void {
    const ms = this.remainingMs()
    if (ms > 0) this.#timer = this.#wait(ms)
    else this.#onPassed()
  }
}
