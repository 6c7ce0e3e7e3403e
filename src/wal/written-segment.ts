/**
 * The expected checksums of a segment's file, for finding corruption at run time. They cover every
 * byte that was read at startup or written since, and can be verified part by part.
 */
import { crc32c } from '../base/crc32c.js'
import type { Done, FileError, FileSystem } from './file-system.js'

/** Each part of this size has one checksum, and is read at once. */
const PART_BYTES = 1024 * 1024

export const WAL_CORRUPT = 'WAL_CORRUPT'

export class WrittenSegment {
  readonly path: string
  readonly number: number
  /** Recovery no longer needs the segment, or will not once the queued records are durable. */
  isObsolete = false
  /** The length of the used part. */
  end = 0
  readonly #capacity: number
  readonly #sums: number[] = []

  constructor(path: string, number: number, capacity: number) {
    this.path = path
    this.number = number
    this.#capacity = capacity
  }

  add(bytes: Uint8Array): this {
    for (let from = 0; from < bytes.length;) {
      const part = Math.floor(this.end / PART_BYTES)
      const to = Math.min(bytes.length, from + PART_BYTES - (this.end % PART_BYTES))
      this.#sums[part] = crc32c(bytes, this.#sums[part] ?? 0, from, to)
      this.end += to - from
      from = to
    }
    return this
  }

  /** Verifies the part at `at`, and returns its length. Corruption is the error WAL_CORRUPT. */
  verifyPart(fs: FileSystem, at: number, done: Done<number>): void {
    const { path } = this
    // Capture the length and checksum now, since the file may grow during the read.
    const length = Math.min(PART_BYTES, this.end - at)
    const sum = this.#sums[at / PART_BYTES] ?? 0
    const corrupt = (problem: string): FileError => {
      const message = `${WAL_CORRUPT}: ${path} from byte ${at} on: ${problem}`
      return { code: WAL_CORRUPT, operation: 'read', path, message }
    }
    const end = (error: FileError | null): void => {
      if (error === null) done(null, length)
      else if (error.code === 'ENOENT') done(corrupt('the file is missing'), null)
      else done(error.code === 'EIO' ? corrupt('the disk cannot read it (EIO)') : error, null)
    }
    const opened: Parameters<FileSystem['open']>[2] = (unopened, file) => {
      if (file === null) return end(unopened)
      const close = (error: FileError | null): void => file.close(() => end(error))
      file.size((unknown, size) => {
        if (size === null) return close(unknown)
        if (size < this.#capacity) return close(corrupt('the file is truncated'))
        file.read(at, length, (unread, bytes) => {
          if (bytes === null) return close(unread)
          close(crc32c(bytes) === sum ? null : corrupt('its content has changed'))
        })
      })
    }
    if (fs.openUncached === undefined) fs.open(path, 'existing', opened)
    else fs.openUncached(path, opened)
  }
}
