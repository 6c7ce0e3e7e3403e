/**
 * Writes a consistent image of the pages while they keep changing (copy-on-write): a page that has
 * not been written yet is copied before its first change.
 */
import { assert, present } from '../../base/assert.js'
import { crc32c } from '../../base/crc32c.js'
import { Writer } from '../../base/varint.js'
import type { PageFile, PageWrite, TrackedPageFile } from './files.js'
import { HEAD_BYTES, type PageLocation, type PageLocations } from './locations.js'
import { copy, copyRowOf, type Page, rowOf, SLOT_BYTES } from './page.js'
import type { PageLimits, Pages } from './pages.js'
import { NumberTable } from './rows.js'
import type { Slabs } from './slabs.js'

/** The fields of a page table row: file number plus 1, offset, length and checksum. */
const FIELDS = 4

interface Setup {
  readonly slabs: Slabs
  readonly locations: PageLocations
  /** The number of page ids, and the number of checkpoints including this one. */
  readonly pages: number
  readonly checkpoints: number
  readonly kept: readonly TrackedPageFile[]
  readonly newFile: TrackedPageFile
}

export class Checkpoint implements PageWrite {
  readonly kept: readonly PageFile[]
  content: Iterator<Uint8Array> = this.#content()
  readonly #owner: Pages
  readonly #limits: PageLimits
  readonly #setup: Setup
  readonly #pages: number
  readonly #table = new NumberTable(FIELDS)
  /** The next page id to write. All lower ids are already in the page table. */
  #next = 0
  #bytes = 0
  #isOver = false

  constructor(owner: Pages, setup: Setup) {
    this.kept = setup.kept.map(({ file }) => present(file))
    this.#owner = owner
    this.#limits = owner.limits
    this.#setup = setup
    this.#pages = setup.pages
  }

  get isOver(): boolean {
    return this.#isOver
  }

  get share(): number {
    return this.#next / this.#pages
  }

  /** Called before a page is first changed or freed after the checkpoint began. */
  preserve(page: Page): void {
    if (this.#isOver || page.id < this.#next) return
    const { locations, slabs } = this.#setup
    const location = locations.of(page.id)
    if (location !== null && location.file.number >= 0) this.#enter(location)
    else slabs.add(copyRowOf(page.id), page.size).fill(page.level, page.slots, page.cells)
  }

  /** Yields the page table in chunks that begin with `kind`. Call it after `content` has ended. */
  *table(kind: number): Generator<Uint8Array> {
    assert(this.#next === this.#pages, 'the table is written before its pages')
    const out = new Writer(this.#limits.snapshotChunkBytes + 1024)
    for (let id = 0; id < this.#pages;) {
      out.restart().byte(kind)
      do {
        const fields = this.#table.get(id, 0) === 0 ? 1 : FIELDS
        for (let i = 0; i < fields; i++) out.varint(this.#table.get(id, i))
      } while (++id < this.#pages && out.length < this.#limits.snapshotChunkBytes)
      yield out.finish()
    }
  }

  end(file: PageFile | null): void {
    this.#isOver = true
    const { newFile, slabs } = this.#setup
    newFile.file = file
    for (let id = this.#next; id < this.#pages; id++) {
      const old = slabs.pageAt(copyRowOf(id))
      if (old !== null) slabs.release(old)
    }
  }

  *#content(): Generator<Uint8Array> {
    const { snapshotChunkBytes, snapshotChunkKeys, pageBytes } = this.#limits
    let out = new Uint8Array(snapshotChunkBytes + HEAD_BYTES + pageBytes)
    let filled = 0
    while (this.#next < this.#pages && !this.#isOver) {
      const page = this.#toWrite(this.#next)
      this.#next++
      if (page !== null) {
        const length = HEAD_BYTES + page.usedBytes
        if (filled + length > out.length) out = longer(out, filled + length)
        this.#write(page, out.subarray(filled, filled + length))
        filled += length
      }
      if (filled < snapshotChunkBytes && this.#next % snapshotChunkKeys !== 0) continue
      yield out.subarray(0, filled)
      filled = 0
      this.#owner.shrink()
    }
    yield out.subarray(0, filled)
  }

  /** Returns the page as of the checkpoint's start. Null if it was absent or is already on disk. */
  #toWrite(id: number): Page | null {
    const { slabs, locations, checkpoints } = this.#setup
    const old = slabs.pageAt(copyRowOf(id))
    if (old !== null) return old
    const location = locations.of(id)
    if (location === null) {
      const page = slabs.pageAt(rowOf(id))
      return page?.changedIn === checkpoints ? null : page
    }
    if (location.file.number < 0) return this.#owner.get(id)
    this.#enter(location)
    return null
  }

  #write(page: Page, out: Uint8Array): void {
    const { id, count } = page
    out[0] = page.level
    for (let i = 1; i < HEAD_BYTES; i++) out[i] = count >>> (8 * (HEAD_BYTES - 1 - i))
    copy(out, HEAD_BYTES, page.slots)
    copy(out, HEAD_BYTES + SLOT_BYTES * count, page.cells)
    const { newFile: file, locations, slabs } = this.#setup
    const location = { id, file, at: this.#bytes, bytes: out.length, checksum: crc32c(out, id) | 0 }
    this.#bytes += out.length
    this.#enter(location)
    if (page.row === copyRowOf(id)) slabs.release(page)
    else locations.set(location)
  }

  #enter({ id, file, at, bytes, checksum }: PageLocation): void {
    this.#table.set(id, 0, file.number + 1)
    this.#table.set(id, 1, at)
    this.#table.set(id, 2, bytes)
    this.#table.set(id, 3, checksum >>> 0)
  }
}

function longer(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
  const out = new Uint8Array(length)
  out.set(bytes)
  return out
}

/** Whether these are the bytes that were written for the page. */
export function isIntact(location: PageLocation, bytes: Uint8Array): boolean {
  return bytes.length === location.bytes && (crc32c(bytes, location.id) | 0) === location.checksum
}

/** Fills a page's memory from its bytes on disk. */
export function readPage(page: Page, bytes: Uint8Array): void {
  let count = 0
  for (let i = 1; i < HEAD_BYTES; i++) count = (count << 8) | (bytes[i] ?? 0)
  const cellsAt = HEAD_BYTES + SLOT_BYTES * count
  const slots = { bytes, from: HEAD_BYTES, to: cellsAt }
  page.fill(bytes[0] ?? 0, slots, { bytes, from: cellsAt, to: bytes.length })
}
