/**
 * Decides how much of the memory that compactions free the store keeps for reuse: as much as the
 * store has recently grown. New memory would cost page faults and full garbage collections.
 */
import type { KvMachine } from '../../machine/kv/kv-machine.js'

/** The store's recent growth is measured over the current period and the previous one. */
const PERIOD_MS = 30_000

type Store = Pick<KvMachine, 'bytesHeld' | 'keepFree'>

export class PageReserve {
  readonly #store: Store
  #held: number | null = null
  #periodEnd = 0
  #grown = 0
  #grownBefore = 0
  #kept = 0

  constructor(store: Store) {
    this.#store = store
  }

  /** Resets the reserve, and forgets the growth so far. */
  clear(): void {
    this.#held = this.#store.bytesHeld
    this.#grown = 0
    this.#grownBefore = 0
    this.#store.keepFree(0)
  }

  /** To be called regularly. Returns whether the store may have memory to give back now. */
  adjust(now: number, isMemoryTight: boolean): boolean {
    if (now >= this.#periodEnd) {
      this.#periodEnd = now + PERIOD_MS
      this.#grownBefore = this.#grown
      this.#grown = 0
    }
    const { bytesHeld } = this.#store
    this.#grown += Math.max(0, bytesHeld - (this.#held ?? bytesHeld))
    this.#held = bytesHeld
    const before = this.#kept
    this.#kept = isMemoryTight ? 0 : this.#grown + this.#grownBefore
    this.#store.keepFree(this.#kept)
    return this.#kept < before
  }
}
