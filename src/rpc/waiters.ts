/**
 * Keeps the waiters of a work queue in lanes of similar needs. Choosing the next waiter then looks
 * at a few in each lane, however many wait.
 */

export interface LaneEntry {
  readonly job: { readonly openedAt: number }
  readonly slot: boolean
  readonly responseBytes: number
  readonly goesFirst: boolean
}

export class Waiters<W extends LaneEntry> {
  /** All waiters, in the order in which they were added. */
  readonly all: Set<W> = new Set()
  readonly #lanes = new Map<number, W[]>()

  /** Returns the lanes that have waiters. Each is sorted from the oldest job to the newest. */
  lanes(): Iterable<readonly W[]> {
    return this.#lanes.values()
  }

  add(waiter: W): void {
    this.all.add(waiter)
    const lane = this.#lanes.get(laneOf(waiter)) ?? []
    this.#lanes.set(laneOf(waiter), lane)
    // A job that waits for a second time is older than most.
    let [low, high] = [0, lane.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((lane[middle]?.job.openedAt ?? 0) <= waiter.job.openedAt) low = middle + 1
      else high = middle
    }
    lane.splice(low, 0, waiter)
  }

  delete(waiter: W): boolean {
    if (!this.all.delete(waiter)) return false
    const lane = this.#lanes.get(laneOf(waiter)) ?? []
    lane.splice(lane.at(-1) === waiter ? -1 : lane.indexOf(waiter), 1)
    if (lane.length === 0) this.#lanes.delete(laneOf(waiter))
    return true
  }
}

/** The responses of one lane differ in size by less than a factor of two. */
function laneOf({ slot, responseBytes, goesFirst }: LaneEntry): number {
  return 4 * Math.clz32(responseBytes) + (slot ? 2 : 0) + (goesFirst ? 1 : 0)
}
