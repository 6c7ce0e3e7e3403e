/**
 * Writes to the log's newest file: data and new segments, in the order in which they were queued.
 * Each segment is synced completely before the next exists, so only the last one can be torn. The
 * next file is prepared in advance. The first error is reported once. After it, or after `close`,
 * no callback runs and nothing is written.
 */
import type { Hasher } from '../base/sha256.js'
import {
  type Done,
  type File,
  type FileError,
  type FileSystem,
  UNSYNCED_BYTES_MAX,
  writeAll,
} from './file-system.js'
import {
  FORMAT_VERSION,
  type Identity,
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from './segment-header.js'
import { createSpareFile, segmentName, turnSpareIntoSegment } from './segments.js'
import { WrittenSegment } from './written-segment.js'

/** The log fails if this many preallocated files in a row are deleted before their use. */
const ADOPTIONS_MAX = 3

export interface BufferedWrite {
  readonly type: 'bytes'
  /** Offset in the segment that is the newest when this is written. */
  readonly at: number
  bytes: Uint8Array
  /** The used part of `bytes`. */
  length: number
}

/** Ends the segment and begins the next one. */
export interface Rotation {
  readonly type: 'rotate'
  readonly number: number
  readonly capacity: number
  /** The record that ends the old segment. It is written once the new segment is on disk. */
  readonly seal: Uint8Array
}

export type Write = BufferedWrite | Rotation

export interface WriterOptions {
  readonly fs: FileSystem
  readonly dir: string
  readonly identity: Identity
  readonly segmentBytes: number
  readonly newHasher: () => Hasher
  readonly onFailure: (error: FileError) => void
}

export interface WriterTail {
  readonly file: File
  readonly number: number
  readonly end: number
  /** The running hash of the segment, up to `end`. */
  readonly hasher: Hasher
  /** All segments, oldest first. */
  readonly written: readonly WrittenSegment[]
}

export class SegmentWriter {
  readonly counters: { syncs: number; bytes: number } = { syncs: 0, bytes: 0 }
  /** The segments on disk, oldest first. `Wal` removes a deleted segment from this list. */
  readonly written: WrittenSegment[]
  readonly #options: WriterOptions
  #file: File
  number: number
  #end: number
  #hasher: Hasher
  #spare: File | null = null
  /** Whether the next file is being prepared. Only one at a time, as it has a fixed name. */
  #making = false
  #onMade: (() => void) | null = null
  /** The number of pending file operations, not counting the preallocation of the next segment. */
  #pending = 0
  #onQuiet: (() => void) | null = null
  #stopped = false

  constructor(options: WriterOptions, tail: WriterTail) {
    this.#options = options
    this.#file = tail.file
    this.written = [...tail.written]
    this.number = tail.number
    this.#end = tail.end
    this.#hasher = tail.hasher
    this.#prepareSpare()
  }

  /** Writes everything and syncs the newest file. */
  write(writes: readonly Write[], done: () => void, i = 0): void {
    const write = writes[i]
    if (write === undefined) return this.#sync(this.#file, done)
    const next = (): void => this.write(writes, done, i + 1)
    if (write.type === 'rotate') return this.#rotate(write, next)
    const bytes = write.bytes.subarray(0, write.length)
    this.#hasher.update(bytes)
    this.counters.bytes += bytes.length
    const then = this.#then(() => {
      this.#end = write.at + bytes.length
      this.written.at(-1)?.add(bytes)
      next()
    })
    writeAll(this.#file, write.at, bytes, then)
  }

  /** Lets pending file operations finish, and starts no others. */
  stop(): void {
    this.#stopped = true
  }

  /**
   * Stops, and calls back when every call has ended and every file is closed. Another process may
   * then use the files.
   */
  close(done: () => void): void {
    this.#stopped = true
    if (this.#making || this.#pending > 0) {
      this.#onQuiet = () => this.close(done)
      return
    }
    const spare = this.#spare
    this.#spare = null
    this.#file.close(() => {
      if (spare === null) done()
      else spare.close(() => done())
    })
  }

  #rotate(rotation: Rotation, done: () => void): void {
    const { dir, identity, newHasher } = this.#options
    const old = this.#file
    this.#sync(old, () =>
      this.#takeSpare(rotation.capacity, (spare) => {
        const header = {
          version: FORMAT_VERSION,
          number: rotation.number,
          identity,
          previousHash: this.#hasher.digest(),
          previousEnd: this.#end,
          capacity: rotation.capacity,
        }
        this.#adopt(spare, header, ADOPTIONS_MAX, (file, written) =>
          this.#seal(old, rotation.seal, () => {
            this.#file = file
            this.#spare = null
            this.number = rotation.number
            this.#hasher = newHasher()
            this.#hasher.update(written)
            const path = `${dir}/${segmentName(rotation.number)}`
            this.written.push(
              new WrittenSegment(path, rotation.number, rotation.capacity).add(written),
            )
            this.#end = SEGMENT_HEADER_BYTES
            this.#prepareSpare()
            done()
          }),
        )
      }),
    )
  }

  /** Turns the preallocated file into a segment. If it was deleted, retries with a new file. */
  #adopt(
    spare: File,
    header: SegmentHeader,
    tries: number,
    done: (file: File, written: Uint8Array) => void,
  ): void {
    const { fs, dir } = this.#options
    // Keep the reference until the file is the newest segment, so that `close` also closes it.
    this.#spare = spare
    const again = (): void => {
      this.#spare = null
      spare.close(() => {})
      this.#makeSpare(header.capacity, (next) => this.#adopt(next, header, tries - 1, done))
    }
    const then = (next: () => void): Done<unknown> => {
      let isDeleted = false
      const ended = this.#then(() => (isDeleted ? again() : next()))
      return (error) => {
        isDeleted = error?.code === 'ENOENT' && error.operation === 'rename' && tries > 1
        ended(isDeleted ? null : error, null)
      }
    }
    turnSpareIntoSegment({ fs, dir, then }, spare, header, (written) => done(spare, written))
  }

  /**
   * Ends the old segment with a seal record, which makes a loss of the new segment detectable. The
   * segment's hash excludes the seal.
   */
  #seal(old: File, seal: Uint8Array, done: () => void): void {
    const synced = (): void =>
      this.#sync(old, () => {
        old.close(() => {})
        done()
      })
    writeAll(old, this.#end, seal, this.#then(synced))
  }

  #takeSpare(capacity: number, done: (spare: File) => void): void {
    if (this.#making) {
      this.#onMade = () => this.#takeSpare(capacity, done)
      return
    }
    const spare = this.#spare
    this.#spare = null
    if (spare !== null && capacity === this.#options.segmentBytes) return done(spare)
    const make = (): void => this.#makeSpare(capacity, done)
    if (spare === null) make()
    else spare.close(() => make())
  }

  /** Preallocates the next file, so that a rotation costs a few syncs instead of a full write. */
  #prepareSpare(): void {
    this.#makeSpare(this.#options.segmentBytes, (spare) => {
      this.#spare = spare
    })
  }

  #makeSpare(size: number, done: (spare: File) => void): void {
    const { fs, dir } = this.#options
    this.#making = true
    const options = { size, unsyncedBytesMax: UNSYNCED_BYTES_MAX, wanted: () => !this.#stopped }
    createSpareFile(fs, dir, options, (error, spare) => {
      this.#making = false
      if (this.#stopped) this.#spare = spare
      else if (error !== null) this.#fail(error)
      else if (spare !== null) done(spare)
      const waiting = this.#onMade
      this.#onMade = null
      if (!this.#stopped) waiting?.()
      this.#checkQuiet()
    })
  }

  #checkQuiet(): void {
    if (this.#making || this.#pending > 0) return
    const quiet = this.#onQuiet
    this.#onQuiet = null
    quiet?.()
  }

  #sync(file: File, done: () => void): void {
    this.counters.syncs++
    file.datasync(this.#then(done))
  }

  /** Counts a pending file operation, and returns its completion callback. */
  #then(next: () => void): Done<unknown> {
    this.#pending++
    return (error) => {
      this.#pending--
      if (this.#stopped) return this.#checkQuiet()
      if (error !== null) this.#fail(error)
      else next()
    }
  }

  /**
   * Stops the writer after a disk error. It never retries: after a failed sync the OS may have
   * dropped the data, and a second sync would succeed without it.
   */
  #fail(error: FileError): void {
    if (this.#stopped) return
    this.#stopped = true
    this.#options.onFailure(error)
  }
}
