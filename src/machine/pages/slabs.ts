/**
 * The memory of pages: slabs outside the JavaScript heap, each with frames of the same size. A page
 * that is larger, because of a very long key, has a slab of its own.
 *
 * What is known of each page is outside the heap too, in a row of numbers. With an object for each of
 * half a million pages, the collector would stop the event loop for tens of milliseconds.
 */
import { present } from '../../base/assert.js'
import { type Memory, memoryOf, PART_BITS, Page, ROW_FIELDS, slabIn } from './page.js'

interface Slab extends Memory {
  /** By frame, the row of its page, or -1. Empty in the slab of a larger page. */
  readonly rows: number[]
  readonly free: number[]
}

/** A new slab adds this share of the memory, so that a small store stays small. */
const GROWTH = 1 / 8
const FRAMES_MIN = 4

export class Slabs {
  /** How often `shrink` has moved pages. */
  shrinks = 0
  /** So much free memory is not given back. */
  keptBytes = 0
  readonly #frameBytes: number
  readonly #framesMax: number
  /** The rows, in parts that are made when they are first needed. */
  readonly #parts: (Int32Array | null)[] = []
  /** 0 stands for no slab. */
  readonly #byNumber: (Slab | null)[] = [null]
  readonly #freeNumbers: number[] = []
  /** Slabs with free frames. */
  readonly #spare: Slab[] = []
  #frames = 0
  #freeFrames = 0

  /** `framesMax`: of one slab. */
  constructor(frameBytes: number, framesMax: number) {
    this.#frameBytes = frameBytes
    this.#framesMax = framesMax
  }

  /** Whether so many frames are free that `shrink` would give memory back. */
  get isSparse(): boolean {
    const surplus = this.#freeFrames - this.keptBytes / this.#frameBytes
    return surplus > 2 * this.#framesMax && this.#freeFrames > GROWTH * this.#frames
  }

  /** Returns null if the row has no memory. */
  pageAt(row: number): Page | null {
    const part = this.#parts[row >> PART_BITS] ?? null
    if (part === null) return null
    const slab = this.#byNumber[slabIn(part, row)] ?? null
    return slab === null ? null : new Page(row, part, slab)
  }

  /** Gives memory to a row that has none. The page has to be filled. */
  add(row: number, size: number): Page {
    const number = row >> PART_BITS
    while (this.#parts.length <= number) this.#parts.push(null)
    this.#parts[number] ??= new Int32Array(ROW_FIELDS << PART_BITS)
    const page = new Page(row, this.#parts[number])
    this.#give(page, size)
    return page
  }

  /** Gives a page new memory of this size, and moves its content there. */
  move(page: Page, size: number): void {
    const { slab, base, level, slots, cells } = page
    this.#give(page, size)
    page.fill(level, slots, cells)
    this.#free(slab, base)
  }

  release(page: Page): void {
    this.#free(page.slab, page.base)
    page.release()
  }

  /** Moves the pages out of the emptiest slab and drops it. Every `Page` becomes invalid. */
  shrink(): void {
    if (!this.isSparse) return
    const used = ({ rows, free }: Slab): number => rows.length - free.length
    const slab = this.#spare.reduce((best, one) => (used(one) < used(best) ? one : best))
    this.#spare.splice(this.#spare.indexOf(slab), 1)
    this.#frames -= slab.rows.length
    this.#freeFrames -= slab.free.length
    const pages = slab.rows.filter((row) => row >= 0).map((row) => present(this.pageAt(row)))
    // Its number is not free before they have left.
    this.#byNumber[slab.number] = null
    for (const page of pages) this.move(page, page.size)
    this.#freeNumbers.push(slab.number)
    this.shrinks++
  }

  #give(page: Page, size: number): void {
    if (size > this.#frameBytes) return page.place(this.#newSlab(size, 0), 0, size)
    const slab = this.#spare.at(-1) ?? this.#grow()
    const frame = present(slab.free.pop())
    if (slab.free.length === 0) this.#spare.pop()
    this.#freeFrames--
    slab.rows[frame] = page.row
    page.place(slab, frame * this.#frameBytes, size)
  }

  #free(number: number, base: number): void {
    const slab = this.#byNumber[number] ?? null
    if (slab === null) return
    if (slab.rows.length === 0) {
      this.#byNumber[number] = null
      this.#freeNumbers.push(number)
      return
    }
    const frame = base / this.#frameBytes
    slab.rows[frame] = -1
    this.#freeFrames++
    if (slab.free.push(frame) === 1) this.#spare.push(slab)
  }

  #grow(): Slab {
    const wanted = Math.max(FRAMES_MIN, Math.floor(GROWTH * this.#frames))
    const frames = Math.min(this.#framesMax, wanted)
    const slab = this.#newSlab(frames * this.#frameBytes, frames)
    this.#spare.push(slab)
    this.#frames += frames
    this.#freeFrames += frames
    return slab
  }

  #newSlab(size: number, frames: number): Slab {
    const number = this.#freeNumbers.pop() ?? this.#byNumber.length
    const { bytes, view } = memoryOf(size)
    const free = Array.from({ length: frames }, (_, i) => frames - 1 - i)
    const slab = { number, bytes, view, rows: free.map(() => -1), free }
    this.#byNumber[number] = slab
    return slab
  }
}
