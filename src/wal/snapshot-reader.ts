/**
 * Reads an open snapshot file. Bytes are verified against the file's checksum table before they are
 * returned, unless the caller has checksums of its own.
 */
import { EMPTY } from '../base/bytes.js'
import type { Done, File, FileError, FileSystem } from './file-system.js'
import {
  concatChunks,
  PIECE_BYTES,
  pieceCount,
  pieceSum,
  readChecksumTable,
  readSnapshotHeader,
  SNAPSHOT_HEADER_BYTES,
  type SnapshotFile,
  snapshotName,
} from './snapshot-file.js'

export const SNAPSHOT_CORRUPT = 'SNAPSHOT_CORRUPT'

export function corruptSnapshot(path: string, offset: number, problem: string): FileError {
  const message = `SNAPSHOT_CORRUPT: ${path} at byte ${offset}: ${problem}`
  return { code: SNAPSHOT_CORRUPT, operation: 'read', path, message }
}

/** Converts the EIO of a retried read into corruption: the sector is bad, and its data is lost. */
function asDamage(error: FileError, offset: number): FileError {
  if (error.code !== 'EIO') return error
  return corruptSnapshot(error.path, offset, 'the disk cannot read it (EIO)')
}

function retried<T>(act: (done: Done<T>) => void, offset: number, done: Done<T>): void {
  act((first, value) => {
    if (first?.code !== 'EIO') done(first, value)
    else act((error, again) => done(error && asDamage(error, offset), again))
  })
}

type Readable = Pick<File, 'path' | 'read' | 'readNow' | 'close'>

function retrying(file: File): Readable {
  return {
    path: file.path,
    close: (done) => file.close(done),
    read: (at, length, done, spare) =>
      retried((over) => file.read(at, length, over, spare), at, done),
    readNow(at, length, spare) {
      const first = file.readNow(at, length, spare)
      const read = first instanceof Uint8Array ? first : file.readNow(at, length, spare)
      return read instanceof Uint8Array ? read : asDamage(read, at)
    },
  }
}

export class SnapshotReader {
  /** The snapshot's index, digest and length, from the file's header. */
  readonly snapshot: SnapshotFile
  readonly #file: Readable
  readonly #sums: Uint32Array
  /** Caches the last chunk that was read, for sequential reads. */
  #piece: { readonly number: number; readonly bytes: Uint8Array } | null = null
  #reads = 0
  #closed: (() => void) | null = null

  private constructor(file: Readable, snapshot: SnapshotFile, sums: Uint32Array) {
    this.#file = file
    this.snapshot = snapshot
    this.#sums = sums
  }

  /** Fails with SNAPSHOT_CORRUPT if the file is missing, or its header or table is invalid. */
  static open(fs: FileSystem, dir: string, index: number, done: Done<SnapshotReader>): void {
    SnapshotReader.openAt(fs, `${dir}/${snapshotName(index)}`, index, done)
  }

  static openAt(
    fs: Pick<FileSystem, 'open'>,
    path: string,
    index: number,
    done: Done<SnapshotReader>,
  ): void {
    const open = (over: Done<File>): void => fs.open(path, 'existing', over)
    retried(open, 0, (error, opened) => {
      if (error?.code === 'ENOENT')
        return done(corruptSnapshot(path, 0, 'the file is not there'), null)
      if (error !== null || opened === null) return done(error, null)
      const file = retrying(opened)
      const end = (failed: FileError | null): void => file.close(() => done(failed, null))
      const refuse = (offset: number, problem: string): void =>
        end(corruptSnapshot(path, offset, problem))
      file.read(0, SNAPSHOT_HEADER_BYTES, (unread, bytes) => {
        if (unread !== null || bytes === null) return end(unread)
        const header = readSnapshotHeader(bytes, index)
        if (typeof header === 'string') return refuse(0, header)
        const at = SNAPSHOT_HEADER_BYTES + header.bytes
        file.read(at, pieceCount(header.bytes) * 4, (unreadTable, table) => {
          if (unreadTable !== null || table === null) return end(unreadTable)
          const sums = readChecksumTable(table, header)
          if (typeof sums === 'string') return refuse(at, sums)
          const { digest, bytes: length } = header
          done(null, new SnapshotReader(file, { index, digest, bytes: length }, sums))
        })
      })
    })
  }

  /** Returns bytes of the content: fewer than requested only at the end. */
  readAt(offset: number, length: number, done: Done<Uint8Array>): void {
    this.#readAt(offset, length, this.#counted(done))
  }

  /** Verifies the checksums of a range of whole chunks, with a single read. */
  verify(offset: number, length: number, done: Done<void>, spare?: Uint8Array): void {
    const read: Done<Uint8Array> = (error, bytes) => {
      if (bytes === null) return done(error, null)
      for (let at = 0; at < length; at += PIECE_BYTES) {
        const number = (offset + at) / PIECE_BYTES
        if (pieceSum(bytes.subarray(at, at + PIECE_BYTES), number) !== this.#sums[number])
          return done(this.#changed(offset + at), null)
      }
      done(null, null)
    }
    this.readUnverified(offset, length, read, spare)
  }

  #changed(offset: number): FileError {
    const at = SNAPSHOT_HEADER_BYTES + offset
    return corruptSnapshot(this.#file.path, at, 'the content has changed since')
  }

  readUnverified(offset: number, length: number, done: Done<Uint8Array>, spare?: Uint8Array): void {
    this.#file.read(SNAPSHOT_HEADER_BYTES + offset, length, this.#counted(done), spare)
  }

  readUnverifiedNow(offset: number, length: number, spare?: Uint8Array): Uint8Array | FileError {
    return this.#file.readNow(SNAPSHOT_HEADER_BYTES + offset, length, spare)
  }

  #counted(done: Done<Uint8Array>): Done<Uint8Array> {
    this.#reads++
    return (error, bytes) => {
      this.#reads--
      if (this.#closed !== null && this.#reads === 0) this.#file.close(this.#closed)
      done(error, bytes)
    }
  }

  /** Closes the file after pending reads, since the OS may reuse a closed file's descriptor. */
  close(done: () => void = () => {}): void {
    this.#closed = done
    if (this.#reads === 0) this.#file.close(done)
  }

  #readAt(offset: number, length: number, done: Done<Uint8Array>): void {
    const to = Math.min(offset + length, this.snapshot.bytes)
    const parts: Uint8Array[] = []
    const next = (at: number): void => {
      if (at >= to) return done(null, concatChunks(parts))
      const number = Math.floor(at / PIECE_BYTES)
      const begin = number * PIECE_BYTES
      this.#read(number, (error, piece) => {
        if (error !== null || piece === null) return done(error, null)
        parts.push(piece.subarray(at - begin, to - begin))
        next(begin + PIECE_BYTES)
      })
    }
    if (offset < to) next(offset)
    else this.#file.read(0, 0, (error) => done(error, error === null ? EMPTY : null))
  }

  #read(number: number, done: Done<Uint8Array>): void {
    const kept = this.#piece
    if (kept?.number === number) {
      // Read zero bytes, so that the callback is asynchronous even for a cached piece.
      this.#file.read(0, 0, (error) => done(error, error === null ? kept.bytes : null))
      return
    }
    const begin = number * PIECE_BYTES
    const length = Math.min(PIECE_BYTES, this.snapshot.bytes - begin)
    this.#file.read(SNAPSHOT_HEADER_BYTES + begin, length, (error, bytes) => {
      if (error !== null || bytes === null) return done(error, null)
      if (bytes.length !== length || pieceSum(bytes, number) !== this.#sums[number]) {
        return done(this.#changed(begin), null)
      }
      this.#piece = { number, bytes }
      done(null, bytes)
    })
  }
}
