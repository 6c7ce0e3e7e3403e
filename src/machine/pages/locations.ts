/** Tracks where each unchanged page is on disk. */
import { present } from '../../base/assert.js'
import type { Reader } from '../../base/varint.js'
import { demand } from '../state-machine.js'
import type { TrackedPageFile } from './files.js'
import { NumberTable } from './rows.js'

/** The header of a page on disk: its level and cell count. The slots and cells follow. */
export const HEAD_BYTES = 5

export interface PageLocation {
  readonly id: number
  readonly file: TrackedPageFile
  readonly at: number
  readonly bytes: number
  readonly checksum: number
}

/** The fields of a page's row. `NEXT` links the pages of one restored file, and 0 ends the list. */
const FILE = 0
const AT = 1
const BYTES = 2
const CHECKSUM = 3
const NEXT = 4
const FIELDS = 5

export class PageLocations {
  readonly #rows = new NumberTable(FIELDS)
  /** The files that have pages, by their serial numbers. */
  readonly #files = new Map<number, TrackedPageFile>()
  /** For each restored file, by file number, the ids of its first and last page. */
  readonly #ends = new Map<number, { readonly first: number; last: number }>()

  of(id: number): PageLocation | null {
    const rows = this.#rows
    const serial = rows.get(id, FILE)
    if (serial === 0) return null
    const file = present(this.#files.get(serial))
    const checksum = rows.get(id, CHECKSUM)
    return { id, file, at: rows.get(id, AT), bytes: rows.get(id, BYTES), checksum }
  }

  set({ id, file, at, bytes, checksum }: PageLocation): void {
    this.leave(id)
    if (file.liveBytes === 0) this.#files.set(file.serial, file)
    file.liveBytes += bytes
    this.#rows.set(id, FILE, file.serial)
    this.#rows.set(id, AT, at)
    this.#rows.set(id, BYTES, bytes)
    this.#rows.set(id, CHECKSUM, checksum)
  }

  leave(id: number): void {
    const location = this.of(id)
    if (location === null) return
    const { file } = location
    file.liveBytes -= location.bytes
    if (file.liveBytes === 0) this.#files.delete(file.serial)
    this.#rows.set(id, FILE, 0)
  }

  /** Reads a row of a checkpoint's table. Returns false for an unused id. Throws SnapshotError. */
  read(reader: Reader, id: number, files: readonly TrackedPageFile[]): boolean {
    const number = reader.varint() - 1
    if (number < 0) return false
    const [file, at, bytes] = [files[number], reader.varint(), reader.varint()]
    const isWithin = bytes >= HEAD_BYTES && at + bytes <= (file?.file?.bytes ?? 0)
    demand(file !== undefined && isWithin, 'a page is in none of the files')
    this.set({ id, file, at, bytes, checksum: reader.varint() | 0 })
    const ends = this.#ends.get(number)
    if (ends === undefined) this.#ends.set(number, { first: id, last: id })
    else {
      this.#rows.set(ends.last, NEXT, id)
      ends.last = id
    }
    return true
  }

  /** Yields the page ids from the restored page table, in order of file and offset. */
  *idsRead(): Generator<number> {
    for (const [, { first }] of [...this.#ends].sort(([a], [b]) => a - b)) {
      let id: number | undefined = first
      for (; id !== undefined; id = this.#rows.get(id, NEXT) || undefined) yield id
    }
  }
}
