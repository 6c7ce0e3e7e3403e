/**
 * Allocates page memory in slabs outside the JavaScript heap, each with frames of the same size. A
 * frame holds one page. A page that is larger, because of a very long key, has a slab of its own.
 *
 * All but the first slabs are so large that the C library maps each separately. A frame then takes
 * no memory before its first use, and a dropped slab returns to the system. Smaller slabs would
 * stay in the library's heap.
 *
 * Each page's metadata is outside the heap too, in a row of numbers. With an object for each of
 * half a million pages, the garbage collector would pause for tens of milliseconds.
 */
import { present } from '../../base/assert.js'
import { type Memory, memoryOf, PART_BITS, Page, ROW_FIELDS, rowOf, slabIn } from './page.js'

interface Slab extends Memory {
  /** The page row in each frame used so far, or -1 if it is free. Empty for an oversized page. */
  readonly rows: number[]
  /** The frames that were used before and are free now. */
  readonly free: number[]
}

const FRAMES_MIN = 4
/** Until the slabs total this fraction of a full-size slab, each new slab doubles the memory. */
const SMALL_SHARE = 1 / 8
/** `shrink` keeps free frames up to these fractions of all frames, or of a full-size slab. */
const FREE_SHARE = 1 / 8
const FREE_SLAB_SHARE = 1 / 16
const MOVED_MAX = 64

export class Slabs {
  shrinks = 0
  /** This much free memory is never released. */
  keptBytes = 0
  /** The memory of all pages, without their copies for a checkpoint. */
  pageBytes = 0
  readonly #frameBytes: number
  readonly #framesMax: number
  /** The pages' metadata rows, in arrays that are allocated on first use. */
  readonly #parts: (Int32Array | null)[] = []
  /** The slabs by number. Number 0 means no slab. */
  readonly #byNumber: (Slab | null)[] = [null]
  readonly #freeNumbers: number[] = []
  readonly #spare: Slab[] = []
  /** The slab that has frames which were never used. */
  #fresh: Slab | null = null
  /** The slab that is being evacuated. The frame counts exclude it. */
  #leaving: Slab | null = null
  #frames = 0
  #freeFrames = 0

  /** `framesMax` is the number of frames in the largest slab. */
  constructor(frameBytes: number, framesMax: number) {
    this.#frameBytes = frameBytes
    this.#framesMax = framesMax
  }

  /** Whether `shrink` would give memory back. */
  get isSparse(): boolean {
    return this.#leaving !== null || this.#needless() !== null
  }

  /** Returns null if the row has no memory. */
  pageAt(row: number): Page | null {
    const part = this.#parts[row >> PART_BITS] ?? null
    if (part === null) return null
    const slab = this.#byNumber[slabIn(part, row)] ?? null
    return slab === null ? null : new Page(row, part, slab)
  }

  /** Allocates memory for a page row that has none. The caller must fill the page. */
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
    this.#count(page, -page.size)
    this.#give(page, size)
    page.fill(level, slots, cells)
    this.#free(slab, base)
  }

  release(page: Page): void {
    this.#count(page, -page.size)
    this.#free(page.slab, page.base)
    page.release()
  }

  /** Evacuates part of a surplus slab, and drops it when empty. Invalidates every `Page`. */
  shrink(): void {
    const slab = this.#leaving ?? this.#needless()
    if (slab === null) return
    if (this.#leaving === null) this.#retire(slab)
    this.shrinks++
    for (let moved = 0; slab.rows.length > 0; slab.rows.pop()) {
      const row = present(slab.rows.at(-1))
      if (row < 0) continue
      if (moved++ === MOVED_MAX) return
      this.move(present(this.pageAt(row)), this.#frameBytes)
    }
    this.#leaving = null
    this.#drop(slab)
  }

  /**
   * Returns the emptiest slab whose pages fit into the free frames of the others, or are very few.
   * Shrinking thus needs almost no extra memory.
   */
  #needless(): Slab | null {
    const surplus = this.#freeFrames - this.keptBytes / this.#frameBytes
    if (surplus <= FREE_SLAB_SHARE * this.#framesMax) return null
    if (this.#freeFrames <= FREE_SHARE * this.#frames) return null
    let best: Slab | null = null
    for (const slab of this.#spare) {
      const { rows, free } = slab
      const hasFew = pagesIn(slab) <= Math.min(free.length, SMALL_SHARE * this.#framesMax)
      if ((hasFew ? free : rows).length > surplus) continue
      if (best === null || pagesIn(slab) / rows.length < pagesIn(best) / best.rows.length)
        best = slab
    }
    return best
  }

  #retire(slab: Slab): void {
    this.#leaving = slab
    if (this.#fresh === slab) this.#fresh = null
    this.#spare.splice(this.#spare.indexOf(slab), 1)
    this.#frames -= slab.rows.length
    this.#freeFrames -= slab.free.length
  }

  #count({ row, id }: Page, bytes: number): void {
    if (row === rowOf(id)) this.pageBytes += bytes
  }

  #give(page: Page, size: number): void {
    this.#count(page, size)
    if (size > this.#frameBytes) return page.place(this.#newSlab(size), 0, size)
    const slab = this.#spare.at(-1) ?? this.#grow()
    const frame = present(slab.free.pop())
    if (slab.free.length === 0) this.#spare.pop()
    this.#freeFrames--
    slab.rows[frame] = page.row
    page.place(slab, frame * this.#frameBytes, size)
  }

  #free(number: number, base: number): void {
    const slab = present(this.#byNumber[number])
    if (slab.rows.length === 0) return this.#drop(slab)
    const frame = base / this.#frameBytes
    slab.rows[frame] = -1
    if (slab === this.#leaving) return
    this.#freeFrames++
    if (slab.free.push(frame) === 1) this.#spare.push(slab)
  }

  /** Adds one free frame, and returns its slab. */
  #grow(): Slab {
    const most = this.#framesMax
    const frames = this.#frames < SMALL_SHARE * most ? Math.max(FRAMES_MIN, this.#frames) : most
    const slab = this.#fresh ?? this.#newSlab(Math.min(most, frames) * this.#frameBytes)
    slab.free.push(slab.rows.push(-1) - 1)
    this.#fresh = slab.rows.length * this.#frameBytes < slab.bytes.length ? slab : null
    this.#spare.push(slab)
    this.#frames++
    this.#freeFrames++
    return slab
  }

  #newSlab(size: number): Slab {
    const number = this.#freeNumbers.pop() ?? this.#byNumber.length
    const { bytes, view } = memoryOf(size)
    const slab = { number, bytes, view, rows: [], free: [] }
    this.#byNumber[number] = slab
    return slab
  }

  #drop({ number }: Slab): void {
    this.#byNumber[number] = null
    this.#freeNumbers.push(number)
  }
}

function pagesIn({ rows, free }: Slab): number {
  return rows.length - free.length
}
