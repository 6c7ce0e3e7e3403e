/**
 * Stores every reached state as a row of integers, in order. Rows are compared exactly, and hashes
 * only speed up the lookup, so two different states are never confused.
 */
import { assert, present } from '../../base/assert.js'

const CHUNK_ROWS = 1 << 14
const TABLE_ROWS_MIN = 1 << 12

export class VisitedStates {
  readonly width: number
  /** Integers per stored row: the state, followed by the row number of its predecessor. */
  readonly #stride: number
  readonly #chunks: Int32Array[] = []
  /** Open addressing with row numbers plus 1, and 0 for a free slot. At most half full. */
  #table = new Uint32Array(2 * TABLE_ROWS_MIN)
  #size = 0

  constructor(width: number) {
    this.width = width
    this.#stride = width + 1
  }

  get size(): number {
    return this.#size
  }

  get bytes(): number {
    return this.#chunks.length * CHUNK_ROWS * this.#stride * 4 + this.#table.byteLength
  }

  /** Stores the row unless it is already known. Returns true if it is new. */
  add(row: Int32Array, parent: number): boolean {
    const slot = this.#slotOf(row)
    if (this.#table[slot] !== 0) return false
    this.#table[slot] = this.#size + 1
    this.#append(row, parent)
    if (2 * this.#size > this.#table.length) this.#grow()
    return true
  }

  /** Returns the row's number, or -1 if it is unknown. */
  numberOf(row: Int32Array): number {
    return (this.#table[this.#slotOf(row)] as number) - 1
  }

  read(number: number, into: Int32Array): void {
    const chunk = present(this.#chunks[Math.floor(number / CHUNK_ROWS)])
    const from = (number % CHUNK_ROWS) * this.#stride
    for (let i = 0; i < this.width; i++) into[i] = chunk[from + i] as number
  }

  /** Returns the number of the row from which this one was reached, or -1 for the first row. */
  parentOf(number: number): number {
    const chunk = present(this.#chunks[Math.floor(number / CHUNK_ROWS)])
    return present(chunk[(number % CHUNK_ROWS) * this.#stride + this.width])
  }

  /** Returns the row's slot, or a free one for it. */
  #slotOf(row: Int32Array): number {
    const mask = this.#table.length - 1
    let slot = hashOf(row, 0, this.width) & mask
    for (;;) {
      const there = this.#table[slot] as number
      if (there === 0 || this.#equal(there - 1, row)) return slot
      slot = (slot + 1) & mask
    }
  }

  #append(row: Int32Array, parent: number): void {
    assert(this.#size < 2 ** 31, 'a row has a number of 31 bits')
    const at = this.#size % CHUNK_ROWS
    if (at === 0) this.#chunks.push(new Int32Array(CHUNK_ROWS * this.#stride))
    const chunk = present(this.#chunks.at(-1))
    chunk.set(row, at * this.#stride)
    chunk[at * this.#stride + this.width] = parent
    this.#size++
  }

  #equal(number: number, row: Int32Array): boolean {
    const chunk = this.#chunks[Math.floor(number / CHUNK_ROWS)] as Int32Array
    const from = (number % CHUNK_ROWS) * this.#stride
    for (let i = 0; i < this.width; i++) if (chunk[from + i] !== row[i]) return false
    return true
  }

  #grow(): void {
    const table = new Uint32Array(2 * this.#table.length)
    const mask = table.length - 1
    for (let number = 0; number < this.#size; number++) {
      const chunk = this.#chunks[Math.floor(number / CHUNK_ROWS)] as Int32Array
      let slot = hashOf(chunk, (number % CHUNK_ROWS) * this.#stride, this.width) & mask
      while (table[slot] !== 0) slot = (slot + 1) & mask
      table[slot] = number + 1
    }
    this.#table = table
  }
}

function hashOf(numbers: Int32Array, from: number, length: number): number {
  let hash = 0x9e3779b9 | 0
  for (let i = from; i < from + length; i++) {
    hash = Math.imul(hash ^ (numbers[i] as number), 0x85ebca6b)
    hash ^= hash >>> 15
  }
  hash = Math.imul(hash, 0xc2b2ae35)
  return (hash ^ (hash >>> 16)) >>> 0
}
