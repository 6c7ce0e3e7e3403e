/**
 * A map for objects that stay only for a moment, such as open calls. A `Map` would keep them alive:
 * 1. Its table is in V8's old generation, and is replaced after every few deletions.
 * 2. The replaced table still refers to what was in the map then.
 * 3. That, and all that it refers to, is copied twice and stays until the next full collection.
 *
 * Here the table has only numbers. Values are in the order of their insertion, as in a `Map`.
 */

/** An empty map gives back more slots than these. */
const KEPT_SLOTS_MAX = 64

export class PassingMap<V extends object, K extends number | string = number> {
  readonly #slots = new Map<K, number>()
  #values: (V | undefined)[] = []
  #free: number[] = []

  constructor(entries: Iterable<readonly [K, V]> = []) {
    for (const [key, value] of entries) this.set(key, value)
  }

  get size(): number {
    return this.#slots.size
  }

  get(key: K): V | undefined {
    const slot = this.#slots.get(key)
    return slot === undefined ? undefined : this.#values[slot]
  }

  set(key: K, value: V): void {
    const slot = this.#slots.get(key) ?? this.#free.pop() ?? this.#values.length
    this.#slots.set(key, slot)
    this.#values[slot] = value
  }

  delete(key: K): void {
    const slot = this.#slots.get(key)
    if (slot === undefined) return
    this.#slots.delete(key)
    this.#values[slot] = undefined
    this.#free.push(slot)
    if (this.#slots.size === 0 && this.#free.length > KEPT_SLOTS_MAX) this.clear()
  }

  clear(): void {
    this.#slots.clear()
    this.#values = []
    this.#free = []
  }

  /** The map may change during this and the other iterations. */
  *[Symbol.iterator](): Generator<[K, V], undefined> {
    for (const [key, slot] of this.#slots) yield [key, this.#values[slot] as V]
  }

  *values(): Generator<V, undefined> {
    for (const slot of this.#slots.values()) yield this.#values[slot] as V
  }

  some(test: (value: V) => boolean): boolean {
    for (const slot of this.#slots.values()) if (test(this.#values[slot] as V)) return true
    return false
  }
}
