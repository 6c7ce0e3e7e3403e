/**
 * Measures event loop delay and disk delay separately. The event loop is delayed while the tick
 * timer is overdue: the process is computing, starved of CPU, or suspended. The process cannot
 * observe the end of a sync then, so that time does not count as disk delay. All times are
 * monotonic ms.
 */

export interface Delay {
  readonly loopMs: number
  readonly diskMs: number
}

export class Delays {
  dueAt: number = Number.POSITIVE_INFINITY
  #loopMsTotal = 0
  /** When the running sync began, on a clock that stands still while the event loop is delayed. */
  #syncSince = Number.POSITIVE_INFINITY
  #loopMsAtSync = 0
  #loopMsMax = 0
  #diskMsMax = 0

  /** Records how late the tick timer was when it fired or was replaced, and its next due time. */
  timerSet(now: number, dueAt: number): void {
    const lateMs = Math.max(0, now - this.dueAt)
    this.#loopMsTotal += lateMs
    this.#loopMsMax = Math.max(this.#loopMsMax, lateMs)
    this.dueAt = dueAt
  }

  /**
   * Returns the total event loop delay since startup, including a delay in progress. Subtract two
   * results to get the delay in an interval. The part of each delay before the tick timer was due
   * is not counted: up to one tick, or five on an idle node.
   */
  loopMsTotal(now: number): number {
    return this.#loopMsTotal + Math.max(0, now - this.dueAt)
  }

  syncBegan(now: number): void {
    this.#loopMsAtSync = this.loopMsTotal(now)
    this.#syncSince = now - this.loopMsTotal(now)
  }

  /** Returns the event loop's delay since the last sync began. */
  loopMsInSync(now: number): number {
    return this.loopMsTotal(now) - this.#loopMsAtSync
  }

  syncEnded(now: number): void {
    this.#diskMsMax = Math.max(this.#diskMsMax, this.runningSyncMs(now))
    this.#syncSince = Number.POSITIVE_INFINITY
  }

  /** Returns the longest event loop and disk delays since the last call. A running sync counts. */
  takeLongest(now: number): Delay {
    const diskMs = Math.max(this.#diskMsMax, this.runningSyncMs(now))
    const longest = { loopMs: this.#loopMsMax, diskMs }
    this.#loopMsMax = 0
    this.#diskMsMax = 0
    return longest
  }

  /** Returns the running sync's duration without event loop delays. Negative if none is running. */
  runningSyncMs(now: number): number {
    return now - this.loopMsTotal(now) - this.#syncSince
  }
}
