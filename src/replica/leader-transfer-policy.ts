/**
 * Decides when a working leader transfers leadership voluntarily: to a voter of higher priority, or
 * because it is slow (PROTOCOL 15). Each healthy member advertises an offer to lead, with its
 * priority. Elections ignore offers. Time is counted in periods of one election timeout.
 */
import { assert } from '../base/assert.js'
import type { HandOverReason } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import type { Delay } from '../diagnostics/delays.js'

/** The number of recent periods, of one election timeout each, whose delays are kept. */
const WINDOW_PERIODS = 30
/** A leader is slow if `periods` recent periods had a delay of at least `share` of a period. */
const SLOW = { periods: 5, share: 1 / 4 }
/**
 * A member stops offering to lead at this threshold, which is much lower than SLOW. So if all
 * members slow down together, no candidate is left by the time the leader counts as slow.
 */
const UNHEALTHY = { periods: 2, share: 1 / 8 }
assert(UNHEALTHY.periods < SLOW.periods && UNHEALTHY.share < SLOW.share)
/**
 * A successor must have offered to lead, and kept up, for this many election timeouts. Each
 * transfer attempt doubles the number.
 */
const STEADY = { periods: 5, doublingsMax: 6 }
/**
 * After stepping down as slow, a node does not offer to lead for this many election timeouts. The
 * number doubles each time. Otherwise:
 * 1. A is preferred, and slow only under a leader's load.
 * 2. It hands over to B, and recovers at once.
 * 3. B would hand back, and so on without end.
 */
const COOLDOWN = { periods: 300, doublingsMax: 4 }
/** The transfer backoffs reset after this many election timeouts without an attempt or cooldown. */
const RESET_PERIODS = 1_000

export interface HealthSample {
  /** The longest event loop and disk delays in the period. */
  readonly delay: Delay
  /** Whether this node could lead, apart from its event loop and disk delays. */
  readonly isFit: boolean
  readonly term: number
  /** The priorities of the peers that offer to lead and keep up. Empty unless this node leads. */
  readonly offers: ReadonlyMap<NodeId, number>
}

export interface TransferDecision {
  readonly to: NodeId
  readonly reason: HandOverReason
}

export class LeaderTransferPolicy {
  /** This node's priority while it offers to lead, otherwise null. */
  offer: number | null = null
  readonly #priority: number
  readonly #periodMs: number
  #delays: readonly Delay[] = []
  /** For how many periods in a row each peer has offered and kept up, in `#term`. */
  #steady = new Map<NodeId, number>()
  #term = 0
  #attempts = 0
  #cooldowns = 0
  /** Periods since the last transfer attempt or the end of a cooldown. Negative in a cooldown. */
  #quietPeriods = 0

  constructor(priority: number, periodMs: number) {
    this.#priority = priority
    this.#periodMs = periodMs
  }

  /**
   * Ends a measurement period, and returns the transfer to start, if any. A pause of the process
   * only makes one period longer, and so counts as one slow period.
   */
  step({ delay, isFit, term, offers }: HealthSample): TransferDecision | null {
    this.#delays = [...this.#delays.slice(1 - WINDOW_PERIODS), delay]
    if (term !== this.#term) this.#steady.clear()
    this.#term = term
    this.#steady = new Map([...offers.keys()].map((id) => [id, (this.#steady.get(id) ?? 0) + 1]))
    if (++this.#quietPeriods === RESET_PERIODS) {
      this.#attempts = 0
      this.#cooldowns = 0
    }
    const handOver = this.#choose(delay, offers)
    if (handOver !== null) this.#attempted(handOver)
    const isHealthy = isFit && this.#quietPeriods >= 0 && !this.#wasOften(UNHEALTHY)
    this.offer = isHealthy ? this.#priority : null
    return handOver
  }

  #choose(delay: Delay, offers: HealthSample['offers']): TransferDecision | null {
    const periods = doubled(STEADY, this.#attempts)
    const steady = [...offers].filter(([id]) => (this.#steady.get(id) ?? 0) >= periods)
    const [best] = steady.sort((a, b) => b[1] - a[1])
    if (best === undefined) return null
    const [to, priority] = best
    if (this.#reaches(delay, SLOW.share) && this.#wasOften(SLOW))
      return { to, reason: delay.diskMs > delay.loopMs ? 'slow-disk' : 'slow-event-loop' }
    return priority > this.#priority ? { to, reason: 'priority' } : null
  }

  #attempted({ reason }: TransferDecision): void {
    this.#steady.clear()
    this.#attempts++
    this.#quietPeriods =
      reason === 'priority'
        ? Math.min(0, this.#quietPeriods)
        : -doubled(COOLDOWN, this.#cooldowns++)
  }

  #wasOften({ periods, share }: typeof SLOW): boolean {
    return this.#delays.filter((delay) => this.#reaches(delay, share)).length >= periods
  }

  #reaches({ loopMs, diskMs }: Delay, share: number): boolean {
    return Math.max(loopMs, diskMs) >= share * this.#periodMs
  }
}

function doubled({ periods, doublingsMax }: typeof COOLDOWN, times: number): number {
  return periods * 2 ** Math.min(times, doublingsMax)
}
