/**
 * A map with integer keys for short-lived objects, such as pending calls. A `Map` would keep them
 * alive for too long:
 * 1. Its table is in V8's old generation, and is replaced after every few deletions.
 * 2. The replaced table still references the entries that it had.
 * 3. Those objects, and all that they reference, are promoted and stay until the next full GC.
 *
 * This is a chained hash table. Like a `Map`, it iterates in insertion order.
 */

const BUCKETS_MIN = 4
/** A map with more buckets than this shrinks when it becomes empty. */
const KEPT_BUCKETS_MAX = 256

interface Item<V> {
  readonly key: number
  /** Undefined once the entry is deleted. */
  value: V | undefined
  sameBucket: Item<V> | null
  older: Item<V> | null
  newer: Item<V> | null
}

export class ShortLivedMap<V extends object> {
  size = 0
  #buckets: (Item<V> | null)[] = bucketsOf(BUCKETS_MIN)
  #oldest: Item<V> | null = null
  #newest: Item<V> | null = null

  constructor(entries: Iterable<readonly [number, V]> = []) {
    for (const [key, value] of entries) this.set(key, value)
  }

  get(key: number): V | undefined {
    return this.#find(key)?.value
  }

  set(key: number, value: V): void {
    const known = this.#find(key)
    if (known !== null) {
      known.value = value
      return
    }
    if (this.size++ === this.#buckets.length) {
      this.#buckets = bucketsOf(2 * this.#buckets.length)
      for (let item = this.#oldest; item !== null; item = item.newer) this.#place(item)
    }
    const item = { key, value, sameBucket: null, older: this.#newest, newer: null }
    if (this.#newest === null) this.#oldest = item
    else this.#newest.newer = item
    this.#newest = item
    this.#place(item)
  }

  delete(key: number): void {
    const item = this.#find(key)
    if (item === null) return
    const bucket = this.#bucketOf(key)
    let before = this.#buckets[bucket] ?? null
    if (before === item) this.#buckets[bucket] = item.sameBucket
    for (; before !== null; before = before.sameBucket)
      if (before.sameBucket === item) before.sameBucket = item.sameBucket
    const { older, newer } = item
    if (older === null) this.#oldest = newer
    else older.newer = newer
    if (newer === null) this.#newest = older
    else newer.older = older
    item.value = undefined
    item.sameBucket = item.older = item.newer = null
    if (--this.size === 0 && this.#buckets.length > KEPT_BUCKETS_MAX)
      this.#buckets = bucketsOf(BUCKETS_MIN)
  }

  clear(): void {
    while (this.#oldest !== null) this.delete(this.#oldest.key)
  }

  /** Skips entries that are added or deleted during the iteration. */
  *[Symbol.iterator](): Generator<[number, V], undefined> {
    const items: Item<V>[] = []
    for (let item = this.#oldest; item !== null; item = item.newer) items.push(item)
    for (const { key, value } of items) if (value !== undefined) yield [key, value]
  }

  *values(): Generator<V, undefined> {
    for (const [, value] of this) yield value
  }

  /** `test` must not change the map. */
  some(test: (value: V) => boolean): boolean {
    for (let item = this.#oldest; item !== null; item = item.newer)
      if (test(item.value as V)) return true
    return false
  }

  #find(key: number): Item<V> | null {
    let item = this.#buckets[this.#bucketOf(key)] ?? null
    while (item !== null && item.key !== key) item = item.sameBucket
    return item
  }

  #place(item: Item<V>): void {
    const bucket = this.#bucketOf(item.key)
    item.sameBucket = this.#buckets[bucket] ?? null
    this.#buckets[bucket] = item
  }

  /** Fibonacci hashing, of both halves of the number. */
  #bucketOf(key: number): number {
    const folded = key ^ Math.imul(key / 2 ** 32, 0x85ebca6b)
    return Math.imul(folded, 0x9e3779b1) >>> (Math.clz32(this.#buckets.length) + 1)
  }
}

function bucketsOf(count: number): null[] {
  return new Array<null>(count).fill(null)
}
