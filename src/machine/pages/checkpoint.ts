/**
 * The pages as of one moment, written while they go on changing. A page that is to be written is
 * copied before its first change.
 */
import { assert, present } from '../../base/assert.js'
import { crc32c } from '../../base/crc32c.js'
import { Writer } from '../../base/varint.js'
import type { KeptFile, PageFile, PageWrite } from './files.js'
import { copy, type Page, SLOT_BYTES } from './page.js'
import { type PageList, UNREAD } from './page-list.js'
import type { PageLimits, Pages } from './pages.js'
import { Rows } from './rows.js'

/** A page on disk: its level, its number of cells, the slots, and the cells. */
export const HEAD_BYTES = 5
/** In the table: the number of a page's file plus 1, its offset, length and checksum. */
const FIELDS = 4

export class Checkpoint implements PageWrite {
  readonly kept: readonly PageFile[]
  content: Iterator<Uint8Array> = this.#content()
  readonly newFile: KeptFile
  readonly #owner: Pages
  readonly #limits: PageLimits
  /** By id, the pages that are not in the table yet, or copies of them. */
  readonly #waiting: PageList
  readonly #pages: number
  readonly #copies = new Set<Page>()
  readonly #table = new Rows(FIELDS)
  #next = 0
  #bytes = 0
  #isOver = false

  constructor(owner: Pages, pages: PageList, kept: readonly KeptFile[]) {
    this.kept = kept.map(({ file }) => present(file))
    this.newFile = { file: null, liveBytes: 0, number: kept.length }
    this.#owner = owner
    this.#limits = owner.limits
    this.#waiting = pages
    this.#pages = pages.length
  }

  get isOver(): boolean {
    return this.#isOver
  }

  get share(): number {
    return this.#next / this.#pages
  }

  /** The page is about to change, or to be freed. */
  preserve(page: Page): void {
    const waiting = this.#waiting.at(page.id)
    if (waiting !== page && waiting !== UNREAD) return
    if (isKept(page)) return this.#enter(page)
    const old = this.#owner.copyOf(page)
    this.#copies.add(old)
    this.#waiting.set(page.id, old)
  }

  /** Yields the table in chunks that begin with `kind`, once the content has ended. */
  *table(kind: number): Generator<Uint8Array> {
    assert(this.#next === this.#pages, 'the table is written before its pages')
    const out = new Writer(this.#limits.snapshotChunkBytes + 1024)
    for (let id = 0; id < this.#pages; ) {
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
    this.newFile.file = file
    for (const old of this.#copies) this.#owner.dropCopy(old)
    this.#copies.clear()
    this.#waiting.clear()
  }

  *#content(): Generator<Uint8Array> {
    const { snapshotChunkBytes, snapshotChunkKeys, pageBytes } = this.#limits
    let out = new Uint8Array(snapshotChunkBytes + HEAD_BYTES + pageBytes)
    let filled = 0
    while (this.#next < this.#pages) {
      const id = this.#next++
      const waiting = this.#waiting.at(id) ?? null
      const page = waiting === UNREAD ? this.#owner.find(id) : waiting
      if (page !== null && isKept(page)) this.#enter(page)
      else if (page !== null) {
        const length = HEAD_BYTES + this.#owner.loaded(page).usedBytes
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

  #write(page: Page, out: Uint8Array): void {
    const { count } = page
    out[0] = page.level
    for (let i = 1; i < HEAD_BYTES; i++) out[i] = count >>> (8 * (HEAD_BYTES - 1 - i))
    copy(out, HEAD_BYTES, page.slots)
    copy(out, HEAD_BYTES + SLOT_BYTES * count, page.cells)
    leaveFile(page)
    page.fileAt = this.#bytes
    page.fileBytes = out.length
    page.checksum = crc32c(out, page.id) | 0
    page.file = this.newFile
    this.newFile.liveBytes += out.length
    this.#bytes += out.length
    this.#enter(page)
    if (this.#copies.delete(page)) this.#owner.dropCopy(page)
  }

  #enter({ id, file, fileAt, fileBytes, checksum }: Page): void {
    this.#table.set(id, 0, present(file).number + 1)
    this.#table.set(id, 1, fileAt)
    this.#table.set(id, 2, fileBytes)
    this.#table.set(id, 3, checksum >>> 0)
    this.#waiting.set(id, null)
  }
}

function isKept({ file }: Page): boolean {
  return file !== null && file.number >= 0
}

export function leaveFile(page: Page): void {
  if (page.file !== null) page.file.liveBytes -= page.fileBytes
  page.file = null
}

function longer(bytes: Uint8Array, length: number): Uint8Array<ArrayBuffer> {
  const out = new Uint8Array(length)
  out.set(bytes)
  return out
}

/** Whether these are the bytes that were written for the page. */
export function isIntact(page: Page, bytes: Uint8Array): boolean {
  return bytes.length === page.fileBytes && (crc32c(bytes, page.id) | 0) === page.checksum
}

/** Fills a page's memory from its bytes on disk. */
export function readPage(page: Page, bytes: Uint8Array): void {
  let count = 0
  for (let i = 1; i < HEAD_BYTES; i++) count = (count << 8) | (bytes[i] ?? 0)
  const cellsAt = HEAD_BYTES + SLOT_BYTES * count
  const slots = { bytes, from: HEAD_BYTES, to: cellsAt }
  page.fill(bytes[0] ?? 0, slots, { bytes, from: cellsAt, to: bytes.length })
}
