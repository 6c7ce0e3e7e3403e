/**
 * Where each page was at the start. The rows lie outside the JavaScript heap: an object for each
 * page, all made at once, would stop the event loop for as long as the collector takes to move them.
 */
import { present } from '../../base/assert.js'
import type { Reader } from '../../base/varint.js'
import { demand } from '../state-machine.js'
import { HEAD_BYTES } from './checkpoint.js'
import type { KeptFile } from './files.js'
import { Page } from './page.js'
import { Rows } from './rows.js'

/** The fields of a row. `NEXT` is the id of the next page in the same file, or 0. */
const FILE = 0
const AT = 1
const BYTES = 2
const CHECKSUM = 3
const NEXT = 4
const FIELDS = 5

export class StoredTable {
  readonly #files: readonly KeptFile[]
  readonly #pageBytes: number
  readonly #rows = new Rows(FIELDS)
  /** By the number of a file, the ids of its first and last page. */
  readonly #ends = new Map<number, { readonly first: number; last: number }>()

  constructor(files: readonly KeptFile[], pageBytes: number) {
    this.#files = files
    this.#pageBytes = pageBytes
  }

  /** Reads the row of the next id. Returns false if no page has it. Throws SnapshotError. */
  read(reader: Reader, id: number): boolean {
    const number = reader.varint() - 1
    if (number < 0) return false
    const [file, at, bytes] = [this.#files[number], reader.varint(), reader.varint()]
    const isWithin = bytes >= HEAD_BYTES && at + bytes <= (file?.file?.bytes ?? 0)
    demand(file !== undefined && isWithin, 'a page is in none of the files')
    file.liveBytes += bytes
    this.#rows.set(id, FILE, number)
    this.#rows.set(id, AT, at)
    this.#rows.set(id, BYTES, bytes)
    this.#rows.set(id, CHECKSUM, reader.varint())
    const ends = this.#ends.get(number)
    if (ends === undefined) this.#ends.set(number, { first: id, last: id })
    else {
      this.#rows.set(ends.last, NEXT, id)
      ends.last = id
    }
    return true
  }

  /** Returns a new page without memory. */
  pageOf(id: number): Page {
    const fileBytes = this.#rows.get(id, BYTES)
    const page = new Page(id, Math.max(this.#pageBytes, fileBytes - HEAD_BYTES))
    page.file = present(this.#files[this.#rows.get(id, FILE)])
    page.fileAt = this.#rows.get(id, AT)
    page.fileBytes = fileBytes
    page.checksum = this.#rows.get(id, CHECKSUM) | 0
    return page
  }

  /** Yields the ids of all pages, file by file and by their offsets. */
  *ids(): Generator<number> {
    for (const number of this.#files.keys()) {
      let id = this.#ends.get(number)?.first
      for (; id !== undefined; id = this.#rows.get(id, NEXT) || undefined) yield id
    }
  }
}
