/** A merge sort that runs in steps, for millions of items. */
import { present } from '../../base/assert.js'
import type { Steps } from '../../base/steps.js'

export type Order<T> = (a: T, b: T) => number

/** The length of a sorted run, and the number of items that one step merges. */
const RUN_ITEMS = 1_024

/**
 * A stable top-k sort: returns the first `max` items of an order. Items that cannot be among them
 * are not kept.
 */
export class TopK<T> {
  readonly #order: Order<T>
  readonly #max: number
  readonly #runs: T[][] = []
  #run: T[] = []
  /** The cutoff: at least `#max` of the added items sort at or before this item. */
  #last: T | null = null

  constructor(order: Order<T>, max: number = Number.POSITIVE_INFINITY) {
    this.#order = order
    this.#max = max
  }

  add(item: T): void {
    if (this.#last !== null && this.#order(item, this.#last) >= 0) return
    this.#run.push(item)
    if (this.#run.length === RUN_ITEMS) this.#endRun()
  }

  *sorted(): Steps<T[]> {
    this.#endRun()
    const [only] = this.#runs
    if (only === undefined) return []
    if (this.#runs.length === 1) return only
    yield
    const found: T[] = []
    for (const item of mergeSorted(this.#runs, this.#order)) {
      found.push(item)
      if (found.length >= this.#max) break
      if (found.length % RUN_ITEMS === 0) yield
    }
    return found
  }

  #endRun(): void {
    const run = this.#run.sort(this.#order)
    if (run.length === 0) return
    this.#run = []
    if (run.length >= this.#max) {
      run.length = this.#max
      this.#last = run[this.#max - 1] ?? null
    }
    this.#runs.push(run)
    if (this.#runs.length < 2 || this.#max > RUN_ITEMS) return
    const first = this.#runs.splice(0).flat().sort(this.#order).slice(0, this.#max)
    this.#last = first[this.#max - 1] ?? null
    this.#runs.push(first)
  }
}

interface SortedRun<T> {
  readonly items: readonly T[]
  readonly number: number
  at: number
  next: T
}

/**
 * Yields the items of several sorted, non-empty runs in order, with a heap of their next items.
 * Equal ones come in the order of the runs.
 */
export function* mergeSorted<T>(runs: readonly (readonly T[])[], order: Order<T>): Generator<T> {
  const before = (a: SortedRun<T>, b: SortedRun<T>): number =>
    order(a.next, b.next) || a.number - b.number
  const heap = runs.map(
    (items, number): SortedRun<T> => ({ items, number, at: 0, next: present(items[0]) }),
  )
  heap.sort(before)
  for (let first = heap[0]; first !== undefined; first = heap[0]) {
    yield first.next
    const next = first.items[++first.at]
    if (next !== undefined) {
      first.next = next
      sink(heap, first, before)
      continue
    }
    const last = present(heap.pop())
    if (last !== first) sink(heap, last, before)
  }
}

/** Puts `run` at the top of the heap, and sifts it down. */
function sink<T>(heap: SortedRun<T>[], run: SortedRun<T>, order: Order<SortedRun<T>>): void {
  let at = 0
  for (;;) {
    const left = heap[2 * at + 1]
    const right = heap[2 * at + 2]
    if (left === undefined) break
    const isRight = right !== undefined && order(right, left) < 0
    const child = isRight ? right : left
    if (order(run, child) <= 0) break
    heap[at] = child
    at = 2 * at + (isRight ? 2 : 1)
  }
  heap[at] = run
}
