/**
 * Leases ordered by their expiry: a binary heap in which each lease knows its position. The order
 * is by deadline and then by id, so the result does not depend on the history of the heap.
 */
import { assert } from '../../base/assert.js'

export interface ExpiringItem {
  readonly number: bigint
  /** The expiry in the log's agreed time (ms). */
  deadline: number
  /** Position in the heap, or -1. */
  place: number
}

export class DeadlineHeap<T extends ExpiringItem> {
  readonly #heap: T[] = []

  get first(): T | null {
    return this.#heap[0] ?? null
  }

  add(one: T): void {
    assert(one.place === -1, 'added twice')
    one.place = this.#heap.length
    this.#heap.push(one)
    this.#rise(one)
  }

  /** Restores the order after a deadline has changed. */
  changed(one: T): void {
    assert(this.#heap[one.place] === one, 'not in the heap')
    this.#rise(one)
    this.#sink(one)
  }

  remove(one: T): void {
    assert(this.#heap[one.place] === one, 'not in the heap')
    const last = this.#heap.pop()
    if (last !== undefined && last !== one) {
      this.#put(last, one.place)
      this.changed(last)
    }
    one.place = -1
  }

  #rise(one: T): void {
    let at = one.place
    while (at > 0) {
      const above = (at - 1) >> 1
      const parent = this.#heap[above]
      if (parent === undefined || !isBefore(one, parent)) break
      this.#put(parent, at)
      at = above
    }
    this.#put(one, at)
  }

  #sink(one: T): void {
    let at = one.place
    for (;;) {
      const left = this.#heap[2 * at + 1]
      const right = this.#heap[2 * at + 2]
      if (left === undefined) break
      const child = right !== undefined && isBefore(right, left) ? right : left
      if (!isBefore(child, one)) break
      const below = child.place
      this.#put(child, at)
      at = below
    }
    this.#put(one, at)
  }

  #put(one: T, at: number): void {
    this.#heap[at] = one
    one.place = at
  }
}

function isBefore(a: ExpiringItem, b: ExpiringItem): boolean {
  return a.deadline < b.deadline || (a.deadline === b.deadline && a.number < b.number)
}
