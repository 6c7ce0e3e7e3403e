/**
 * Holds requests and reads during a failover, instead of rejecting them for lack of a leader, so
 * that clients need not guess when to retry. A request waits for at most half of its remaining
 * time, so that the client still receives the rejection and knows that nothing was executed.
 */
import type { Limits } from './limits.js'

interface Wait {
  readonly until: number
  readonly bytes: number
  readonly resume: () => void
}

type WaitLimits = Pick<Limits, 'queuedRequestsMax' | 'queuedBytesMax'>

export class FailoverQueue {
  readonly #limits: WaitLimits
  #waits: Wait[] = []
  #bytes = 0

  constructor(limits: WaitLimits) {
    this.#limits = limits
  }

  get size(): number {
    return this.#waits.length
  }

  /** Holds a request until `release` calls `resume`. At a limit, calls `resume` immediately. */
  add(now: number, deadline: number, bytes: number, resume: () => void): void {
    const { queuedRequestsMax, queuedBytesMax } = this.#limits
    if (this.size >= queuedRequestsMax || this.#bytes + bytes > queuedBytesMax) return resume()
    this.#bytes += bytes
    this.#waits.push({ until: (now + deadline) / 2, bytes, resume })
  }

  /** Resumes the held requests whose wait has expired at `now`, or all if `now` is omitted. */
  release(now: number = Number.POSITIVE_INFINITY): void {
    const due = this.#waits.filter(({ until }) => until <= now)
    this.#waits = this.#waits.filter(({ until }) => until > now)
    for (const { bytes, resume } of due) {
      this.#bytes -= bytes
      resume()
    }
  }
}
