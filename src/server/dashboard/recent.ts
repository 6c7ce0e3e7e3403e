/** Records the recent activity of this node for the dashboard's charts. */
import type { Sample } from '../../diagnostics/dashboard-answers.js'

/** The interval between samples. SAMPLES_MAX of them cover ten minutes. */
const SAMPLE_MS = 2_000
const SAMPLES_MAX = 300
const TIMES_MAX = 256

interface Progress {
  /** The number of requests that this process has executed. */
  readonly executed: number
  /** The cluster's time in the last entry. */
  readonly timeMs: number
  /** False while the node replays its log or catches up after a start. */
  readonly isCaughtUp: boolean
}

export class RecentActivity {
  readonly samples: Sample[] = []
  #times: number[] = []
  #last: { readonly at: number; readonly executed: number } | null = null
  #wasCaughtUp = false
  #isTiming = false
  #agreed = { timeMs: 0, seenAt: 0 }

  /**
   * Wraps a request's callback to sample its latency. Only one request at a time is measured, so
   * that concurrent ones cost nothing.
   */
  timed<Outcome extends { readonly type: string }>(
    done: (outcome: Outcome) => void,
  ): (outcome: Outcome) => void {
    if (this.#isTiming || this.#times.length >= TIMES_MAX) return done
    this.#isTiming = true
    const startedAt = performance.now()
    return (outcome) => {
      this.#isTiming = false
      if (outcome.type === 'Answer') this.#times.push(performance.now() - startedAt)
      done(outcome)
    }
  }

  /**
   * Estimates the cluster's time (ms), by which leases expire. It extrapolates from the last entry,
   * because the log's time advances only with entries.
   */
  agreedTimeMs(now: number): number {
    return this.#agreed.timeMs + now - this.#agreed.seenAt
  }

  /** Takes a sample if one is due. `now` is monotonic ms. */
  tick(now: number, { executed, timeMs, isCaughtUp }: Progress): void {
    if (timeMs !== this.#agreed.timeMs) this.#agreed = { timeMs, seenAt: now }
    // Do not count replayed requests, including those since the last tick of the replay.
    if (!this.#wasCaughtUp && this.#last !== null) this.#last = { at: this.#last.at, executed }
    this.#wasCaughtUp = isCaughtUp
    const last = this.#last
    if (last !== null && now - last.at < SAMPLE_MS) return
    this.#last = { at: now, executed }
    if (last === null) return
    const times = this.#times.sort((a, b) => a - b)
    this.#times = []
    this.samples.push({
      atMs: Date.now(),
      requestsPerSecond: ((executed - last.executed) * 1_000) / (now - last.at),
      medianMs: times[times.length >> 1] ?? null,
      slowestMs: times.at(-1) ?? null,
    })
    if (this.samples.length > SAMPLES_MAX) this.samples.shift()
  }
}
