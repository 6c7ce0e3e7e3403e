/**
 * Stores snapshots as files. A snapshot is written under another name, synced, read back and
 * renamed, and its directory is synced. Only then may the log refer to it. The log's record has the
 * digest, so that no other file is accepted.
 */
import { equalBytes, toHex } from '../base/bytes.js'
import { crc32c } from '../base/crc32c.js'
import type { Hasher } from '../base/sha256.js'
import {
  type Done,
  type File,
  type FileError,
  type FileSystem,
  UNSYNCED_BYTES_MAX,
  writeAll,
} from './file-system.js'
import { decodePageList, isPageFile, PageFiles, pageFileName } from './page-files.js'
import {
  isUnfinished,
  PIECE_BYTES,
  PieceSums,
  SNAPSHOT_HEADER_BYTES,
  type SnapshotFile,
  snapshotIndex,
  snapshotName,
  writeSnapshotHeader,
} from './snapshot-file.js'
import { corruptSnapshot, SNAPSHOT_CORRUPT, SnapshotReader } from './snapshot-reader.js'
import { SnapshotVerifier } from './snapshot-verifier.js'

export type { SnapshotFile } from './snapshot-file.js'

export interface SnapshotStoreOptions {
  readonly newHasher: () => Hasher
  /** Schedules the next chunk's write, so that writing a large snapshot does not block the node. */
  readonly soon: (task: () => void) => void
  /** Asks whether a local snapshot may use this many more bytes of disk, or the log needs them. */
  readonly mayTake?: ((bytes: number, answer: (may: boolean) => void) => void) | undefined
  /** Page files are verified with their snapshot up to this total size, and otherwise on access. */
  readonly verifiedBytesMax?: number | undefined
}

const VERIFIED_BYTES_MAX = 32 * 1024 * 1024

/**
 * The kind of file. The digest of a page file covers only its checksum table, because hashing all
 * pages with SHA-256 would double the cost of writing them.
 */
type Kind = 'snapshot' | 'pages'

export class SnapshotStore {
  readonly pages: PageFiles
  readonly verifier: SnapshotVerifier
  readonly #fs: FileSystem
  readonly #dir: string
  /** Number of received snapshots since the start. */
  #received = 0
  /** The snapshot of this node's own state that is being written. */
  #own: SnapshotWriter | null = null
  readonly #options: SnapshotStoreOptions

  constructor(fs: FileSystem, dir: string, options: SnapshotStoreOptions) {
    this.#fs = fs
    this.#dir = dir
    this.#options = options
    this.pages = new PageFiles(fs, dir)
    this.verifier = new SnapshotVerifier(fs, dir)
  }

  /** Returns the indices of the snapshots on disk, newest first. */
  list(done: Done<number[]>): void {
    this.#fs.list(this.#dir, (error, names) => {
      if (error !== null || names === null) return done(error, null)
      const indices = names.map(snapshotIndex).filter((index) => index !== null)
      indices.sort((a, b) => b - a)
      done(null, indices)
    })
  }

  /** The progress of the local snapshot, in bytes. Writing and reading back each count half. */
  get bytesWritten(): number {
    return this.#own === null ? 0 : (this.#own.bytes + this.#own.bytesRead) / 2
  }

  /** Writes the chunks one by one. Calls back once the snapshot is durable and was read back. */
  write(
    index: number,
    chunks: Iterable<Uint8Array>,
    ended: Done<SnapshotFile>,
    kind: Kind = 'snapshot',
  ): void {
    const { mayTake = (_, answer) => answer(true) } = this.#options
    const done: Done<SnapshotFile> = (error, file) => {
      this.#own = null
      ended(error, file)
    }
    const opened: Done<SnapshotWriter> = (error, receiving) => {
      const iterator = chunks[Symbol.iterator]()
      if (error !== null || receiving === null) {
        iterator.return?.()
        return done(error, null)
      }
      this.#own = receiving
      const giveUp = (failed: FileError): void => {
        iterator.return?.()
        receiving.abort()
        done(failed, null)
      }
      const next = (): void => {
        const pulled = iterator.next()
        if (pulled.done === true) return receiving.finish(null, done)
        mayTake(pulled.value.length, (may) => {
          if (!may) return giveUp(neededByLog(this.#dir))
          receiving.write(pulled.value, (failed) =>
            failed === null ? this.#options.soon(next) : giveUp(failed),
          )
        })
      }
      next()
    }
    this.receive(index, opened, kind)
  }

  /** Starts receiving a snapshot in order. It is a temporary file until `finish` calls back. */
  receive(index: number, done: Done<SnapshotWriter>, kind: Kind = 'snapshot'): void {
    // Use a unique name, since an abandoned transfer's file may still be awaiting deletion.
    const path = `${this.#dir}/${snapshotName(index)}.${++this.#received}.tmp`
    this.#fs.open(path, 'create', (error, file) => {
      if (error !== null || file === null) return done(error, null)
      const target = { fs: this.#fs, dir: this.#dir, path, index, kind }
      done(null, new SnapshotWriter(file, target, this.#options))
    })
  }

  /** Returns the content in pieces, after verifying its digest and its page files. */
  read(snapshot: SnapshotFile, done: Done<Uint8Array[]>): void {
    SnapshotReader.open(this.#fs, this.#dir, snapshot.index, (error, reader) => {
      if (error !== null || reader === null) return done(error, null)
      const hasher = this.#options.newHasher()
      const pieces: Uint8Array[] = []
      const end = (failed: FileError | null): void =>
        reader.close(() => done(failed, failed === null ? pieces : null))
      const refuse = (problem: string): void =>
        end(corruptSnapshot(`${this.#dir}/${snapshotName(snapshot.index)}`, 0, problem))
      const next = (at: number): void => {
        if (at >= snapshot.bytes) {
          if (toHex(hasher.digest()) === snapshot.digest) return this.#checkPages(pieces[0], end)
          return refuse('the content does not match the digest that the log recorded')
        }
        reader.readAt(at, PIECE_BYTES, (unread, piece) => {
          if (unread !== null || piece === null) return end(unread)
          hasher.update(piece)
          pieces.push(piece)
          this.#options.soon(() => next(at + piece.length))
        })
      }
      if (reader.snapshot.bytes === snapshot.bytes) next(0)
      else
        refuse(`it has ${reader.snapshot.bytes} bytes instead of the ${snapshot.bytes} in the log`)
    })
  }

  /** Opens a snapshot for sending. Each read is verified. The caller must close the reader. */
  openToSend(index: number, done: Done<SnapshotReader>): void {
    SnapshotReader.open(this.#fs, this.#dir, index, done)
  }

  /** Deletes every snapshot older than `index`, and the pages that only they have needed. */
  removeBelow(index: number, done: Done<void>): void {
    this.#removeIf((name) => (snapshotIndex(name) ?? index) < index, done)
  }

  /** Deletes unfinished snapshots. Call it at startup, before any snapshot is written. */
  removeUnfinished(done: Done<void>): void {
    this.#removeIf(isUnfinished, done)
  }

  #removeIf(unwanted: (name: string) => boolean, done: Done<void>): void {
    this.#fs.list(this.#dir, (error, names) => {
      if (error !== null || names === null) return done(error, null)
      this.#remove(names.filter(unwanted), (failed) =>
        failed === null && names.some(isPageFile) ? this.pages.sweep(done) : done(failed, null),
      )
    })
  }

  #checkPages(first: Uint8Array | undefined, done: Done<void>): void {
    const { verifiedBytesMax = VERIFIED_BYTES_MAX } = this.#options
    const files = decodePageList(first)?.files ?? []
    const bytes = files.reduce((sum, file) => sum + file.bytes, 0)
    this.pages.check(files, bytes <= verifiedBytesMax, (error) => {
      const failed = files.find((file) => this.pages.pathOf(file) === error?.path)
      if (failed === undefined) return done(error, null)
      // Try the quarantined file: the failure may have been transient, and it may be the only copy.
      const aside = { ...failed, name: `${pageFileName(failed)}.unreadable` }
      new SnapshotVerifier(this.#fs, this.#dir).verify(aside, (unread) => {
        if (unread !== null) return done(error, null)
        this.pages.takeBack(failed, (unnamed) =>
          unnamed === null ? this.#checkPages(first, done) : done(unnamed, null),
        )
      })
    })
  }

  #remove(names: readonly string[], done: Done<void>): void {
    const [first, ...rest] = names
    if (first === undefined) return this.#fs.syncDirectory(this.#dir, done)
    this.#fs.unlink(`${this.#dir}/${first}`, (error) => {
      if (error !== null && error.code !== 'ENOENT') return done(error, null)
      this.#remove(rest, done)
    })
  }
}

interface Target {
  readonly fs: FileSystem
  readonly dir: string
  readonly path: string
  readonly index: number
  readonly kind: Kind
}

const READ_BACK_BYTES = 16 * PIECE_BYTES

export class SnapshotWriter {
  readonly #file: File
  readonly #target: Target
  readonly #options: SnapshotStoreOptions
  readonly #hasher: Hasher
  readonly #sums = new PieceSums()
  #bytes = 0
  #bytesSynced = 0
  /** The number of bytes that have been read back for verification. */
  bytesRead = 0
  #writing = false
  #aborted = false

  constructor(file: File, target: Target, options: SnapshotStoreOptions) {
    this.#file = file
    this.#target = target
    this.#options = options
    this.#hasher = options.newHasher()
  }

  /** Bytes of the content so far. */
  get bytes(): number {
    return this.#bytes
  }

  write(piece: Uint8Array, done: Done<void>): void {
    const at = SNAPSHOT_HEADER_BYTES + this.#bytes
    if (this.#target.kind === 'snapshot') this.#hasher.update(piece)
    this.#sums.update(piece)
    this.#bytes += piece.length
    this.#writing = true
    const written: Done<unknown> = (error) => {
      this.#writing = false
      if (this.#aborted) this.#remove()
      done(error, null)
    }
    writeAll(this.#file, at, piece, (error) => {
      if (error !== null || this.#bytes - this.#bytesSynced < UNSYNCED_BYTES_MAX)
        return written(error, null)
      this.#bytesSynced = this.#bytes
      this.#file.datasync(written)
    })
  }

  /**
   * Writes table and header, syncs, reads everything back, and renames the file. With `expected`,
   * different content is rejected (code DIGEST) and deleted.
   */
  finish(expected: SnapshotFile | null, done: Done<SnapshotFile>): void {
    const { fs, dir, path, index, kind } = this.#target
    const table = this.#sums.table()
    if (kind === 'pages') this.#hasher.update(table)
    const digest = this.#hasher.digest()
    const written = { index, digest: toHex(digest), bytes: this.#bytes }
    const same =
      expected === null || (expected.digest === written.digest && expected.bytes === written.bytes)
    if (!same) {
      const message = 'the received data is not the snapshot that was announced'
      this.#file.close(() => {})
      fs.unlink(path, () => done({ code: 'DIGEST', operation: 'receive', path, message }, null))
      return
    }
    // Delete the file after an error, since the cause may be a full disk.
    const remove = (error: FileError): void => fs.unlink(path, () => done(error, null))
    const fail = (error: FileError): void => this.#file.close(() => remove(error))
    const then = (next: () => void): Done<unknown> => {
      return (error) => (error === null ? next() : fail(error))
    }
    const header = { index, bytes: this.#bytes, tableSum: crc32c(table) }
    const end = SNAPSHOT_HEADER_BYTES + this.#bytes
    const writeHeader = (): void =>
      writeAll(this.#file, 0, writeSnapshotHeader(header, digest), then(sync))
    const sync = (): void => this.#file.datasync(then(() => this.#readBack(table, then(close))))
    const close = (): void => this.#file.close((error) => (error === null ? name() : remove(error)))
    const fileName = kind === 'pages' ? pageFileName(written) : snapshotName(index)
    const name = (): void =>
      fs.rename(path, `${dir}/${fileName}`, (error) => {
        if (error !== null) return remove(error)
        fs.syncDirectory(dir, (lost) => done(lost, lost === null ? written : null))
      })
    writeAll(this.#file, end, table, then(writeHeader))
  }

  /** Abandons the snapshot and deletes its file. */
  abort(): void {
    this.#aborted = true
    if (!this.#writing) this.#remove()
  }

  /** Closes and deletes the file. Never call it during a write: the OS reuses descriptors. */
  #remove(): void {
    this.#file.close(() => {})
    this.#target.fs.unlink(this.#target.path, () => {})
  }

  /** Verifies the written file, because the previous snapshot may be deleted after the rename. */
  #readBack(table: Uint8Array, done: Done<void>): void {
    const sums = new PieceSums()
    const spare = new Uint8Array(Math.min(READ_BACK_BYTES, this.#bytes))
    const next = (at: number): void => {
      if (at >= this.#bytes) {
        const { path } = this.#target
        const same = equalBytes(sums.table(), table)
        return done(same ? null : unlikeWritten(path), null)
      }
      const length = Math.min(READ_BACK_BYTES, this.#bytes - at)
      const read: Done<Uint8Array> = (error, piece) => {
        if (error !== null || piece === null) return done(error, null)
        sums.update(piece)
        if (piece.length < length) return done(unlikeWritten(this.#target.path), null)
        this.bytesRead = at + length
        this.#options.soon(() => next(at + length))
      }
      this.#file.read(SNAPSHOT_HEADER_BYTES + at, length, read, spare)
    }
    next(0)
  }
}

/** The error for a file that reads back wrongly. Nothing is lost, as nothing refers to it yet. */
function unlikeWritten(path: string): FileError {
  const message = 'it does not read as written; check the disk'
  return { code: SNAPSHOT_CORRUPT, operation: 'write', path, message }
}

function neededByLog(path: string): FileError {
  const message = 'ENOSPC: the remaining space is reserved for the log; free space on the disk'
  return { code: 'ENOSPC', operation: 'write', path, message }
}
