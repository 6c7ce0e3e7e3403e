/**
 * Caches the result of delivering messages to a replica state, which recurs in many cluster states.
 * The table has a fixed size and overwrites old results, which are then computed again.
 */

const CELLS_LOG2 = 21
const CELLS = 2 ** CELLS_LOG2
/** Exceeds the number of replica states and of deliveries, so that a pair packs into one key. */
const NUMBERS = 2 ** 26

export class TransitionCache {
  readonly #keys = new Float64Array(CELLS)
  readonly #nexts = new Int32Array(CELLS)

  /** Returns the interned number of the resulting replica state, or 0 if it is not cached. */
  next(replica: number, delivery: number): number {
    const cell = cellOf(replica, delivery)
    return this.#keys[cell] === replica * NUMBERS + delivery ? (this.#nexts[cell] ?? 0) : 0
  }

  keep(replica: number, delivery: number, next: number): void {
    const cell = cellOf(replica, delivery)
    this.#keys[cell] = replica * NUMBERS + delivery
    this.#nexts[cell] = next
  }
}

function cellOf(replica: number, delivery: number): number {
  const mixed = Math.imul(replica, 0x9e3779b1) ^ Math.imul(delivery, 0x85ebca6b)
  return mixed >>> (32 - CELLS_LOG2)
}
