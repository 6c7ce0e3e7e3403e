/**
 * The memory of pages: slabs outside the JavaScript heap, each with frames of the same size. A page
 * that is larger, because of a very long key, has a slab of its own.
 */
import { present } from '../../base/assert.js'
import type { Page } from './page.js'

export interface Slab {
  readonly bytes: Uint8Array
  readonly view: DataView
  /** By frame. Empty in the slab of a larger page. */
  readonly pages: (Page | null)[]
  readonly free: number[]
}

/** A new slab adds this share of the memory, so that a small store stays small. */
const GROWTH = 1 / 8
const FRAMES_MIN = 4

export class Slabs {
  readonly #frameBytes: number
  readonly #framesMax: number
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
    return this.#freeFrames > 2 * this.#framesMax && this.#freeFrames > GROWTH * this.#frames
  }

  /** Gives a page new memory of this size, and moves its content there. */
  place(page: Page, size: number): void {
    const { slab: old, base, level, slots, cells } = page
    this.#give(page, size)
    if (old === null) return
    page.fill(level, slots, cells)
    this.#free(old, base)
  }

  release(page: Page): void {
    if (page.slab !== null) this.#free(page.slab, page.base)
    page.slab = null
  }

  /** Moves the pages out of the emptiest slab and drops it. Offsets into pages become invalid. */
  shrink(): void {
    if (!this.isSparse) return
    const used = ({ pages, free }: Slab): number => pages.length - free.length
    const slab = this.#spare.reduce((best, one) => (used(one) < used(best) ? one : best))
    this.#spare.splice(this.#spare.indexOf(slab), 1)
    this.#frames -= slab.pages.length
    this.#freeFrames -= slab.free.length
    for (const page of slab.pages.splice(0)) if (page !== null) this.place(page, page.size)
  }

  #give(page: Page, size: number): void {
    const slab = size > this.#frameBytes ? slabOf(size, 0) : (this.#spare.at(-1) ?? this.#grow())
    page.slab = slab
    page.bytes = slab.bytes
    page.view = slab.view
    page.size = size
    page.base = 0
    if (size > this.#frameBytes) return
    const frame = present(slab.free.pop())
    if (slab.free.length === 0) this.#spare.pop()
    this.#freeFrames--
    slab.pages[frame] = page
    page.base = frame * this.#frameBytes
  }

  #free(slab: Slab, base: number): void {
    if (slab.pages.length === 0) return
    const frame = base / this.#frameBytes
    slab.pages[frame] = null
    this.#freeFrames++
    if (slab.free.push(frame) === 1) this.#spare.push(slab)
  }

  #grow(): Slab {
    const wanted = Math.max(FRAMES_MIN, Math.floor(GROWTH * this.#frames))
    const frames = Math.min(this.#framesMax, wanted)
    const slab = slabOf(frames * this.#frameBytes, frames)
    this.#spare.push(slab)
    this.#frames += frames
    this.#freeFrames += frames
    return slab
  }
}

function slabOf(size: number, frames: number): Slab {
  const bytes = new Uint8Array(size)
  const free = Array.from({ length: frames }, (_, i) => frames - 1 - i)
  return { bytes, view: new DataView(bytes.buffer), pages: free.map(() => null), free }
}
