/**
 * Limits frames that cause work and carry no data: requests that are reset at once ("rapid reset"),
 * invalid streams, PING, SETTINGS and empty frames. Normal peers stay far below the limit.
 */

/** The total cost of dataless frames that a peer may incur per period (see `Cost`). */
const POINTS = 20_000
const PERIOD_MS = 1_000

/** The cost of each kind of frame. It limits a peer to 1,000 resets or 20,000 pings a second. */
export const Cost = { RESET: 20, SETTINGS: 10, EMPTY: 1 } as const

export class FrameBudget {
  readonly #now: () => number
  #left = POINTS
  #since: number

  /** `now` returns the monotonic time in ms. */
  constructor(now: () => number) {
    this.#now = now
    this.#since = now()
  }

  /** Charges a frame's cost. Returns false if the peer has exceeded its budget for this period. */
  spend(points: number): boolean {
    this.#left -= points
    if (this.#left >= 0) return true
    // Read the clock only when the budget is used up, as that costs more than handling most frames.
    const now = this.#now()
    if (now - this.#since < PERIOD_MS) return false
    this.#since = now
    this.#left = POINTS - points
    return true
  }
}
