/** Reads and deletes a replica's snapshots, allows one writer per file, and reports errors. */
import { present } from '../../base/assert.js'
import type { SnapshotMeta } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import type { StoredPages } from '../../machine/pages/files.js'
import type { Done, FileError } from '../../wal/file-system.js'
import { decodePageList } from '../../wal/page-files.js'
import { SNAPSHOT_CORRUPT } from '../../wal/snapshot-reader.js'
import type { SnapshotStore } from '../../wal/snapshot-store.js'
import { damaged, fileFailed } from '../errors.js'
import type { Loaded } from '../recovery.js'
import { type InOrder, openPages } from '../stored-pages.js'
import type { Surroundings } from '../surroundings.js'
import { InterruptedTransfer } from './checkpoint-transfer.js'

export interface SnapshotFilesSetup extends Surroundings {
  readonly store: SnapshotStore
  /** The snapshot that recovery has already read and verified. The first `read` reuses it. */
  readonly loaded?: Loaded | null
  /** Whether the state machine has page files, so that snapshots may be incremental. */
  readonly mayHavePages?: boolean
}

/** True if a snapshot was deleted while being written. That is harmless: the core retries. */
export function isDeleted(error: FileError | null): boolean {
  return error?.code === 'ENOENT' && error.operation === 'rename'
}

export class SnapshotFiles {
  readonly store: SnapshotStore
  readonly interrupted: InterruptedTransfer
  readonly mayHavePages: boolean
  /** Digests of corrupted page files. The next checkpoint replaces them. */
  readonly unreadable: Set<string> = new Set()
  /** Callbacks that run whenever a writer has finished or abandoned its file. */
  readonly writeListeners: Set<() => void> = new Set()
  readonly #around: Surroundings
  readonly #writing = new Set<Index>()
  #loaded: Loaded | null

  constructor({ store, loaded = null, mayHavePages, clock, log, events }: SnapshotFilesSetup) {
    this.store = store
    this.interrupted = new InterruptedTransfer(store.pages, this.failIf)
    this.mayHavePages = mayHavePages === true
    this.#around = { clock, log, events }
    this.#loaded = loaded
  }

  get isWriting(): boolean {
    return this.#writing.size > 0
  }

  isBeingWritten(index: Index): boolean {
    return this.#writing.has(index)
  }

  beginWriting(index: Index): void {
    this.#writing.add(index)
  }

  endWriting(index: Index): void {
    this.#writing.delete(index)
    for (const listener of this.writeListeners) this.#around.clock.soon(listener)
  }

  /**
   * Reads a snapshot. `done` receives the verified chunks, which can be iterated once, and the
   * pages if it is a checkpoint. If the snapshot cannot be read, the node stops.
   */
  read(
    snapshot: SnapshotMeta,
    done: (chunks: Iterable<Uint8Array>, stored?: StoredPages) => void,
    inOrder: InOrder = (task) => task(),
  ): void {
    const loaded = this.#loaded
    this.#loaded = null
    const read: Done<Uint8Array[]> = (unread, chunks) => {
      if (chunks === null) return this.fail(unread)
      const { files = [], length = 0 } = decodePageList(chunks[0]) ?? {}
      if (files.length === 0) return done(this.#usedUp(chunks))
      chunks[0] = present(chunks[0]).subarray(length)
      openPages(
        this.store.pages,
        files,
        { events: this.#around.events, inOrder },
        (error, stored) =>
          stored === null ? this.fail(error) : done(this.#usedUp(chunks), stored),
      )
    }
    if (loaded?.snapshot.digest !== snapshot.digest) this.store.read(snapshot, read)
    else this.#around.clock.soon(() => read(null, loaded.chunks))
  }

  removeBelow(index: Index, done?: () => void): void {
    this.store.removeBelow(index, (error) => (error === null ? done?.() : this.fail(error)))
  }

  logged<T>(error: FileError | null, value: T): T {
    if (error !== null) this.#around.log.error({ code: error.code }, error.message)
    return value
  }

  readonly failIf = (error: FileError | null): void => {
    if (error !== null) this.fail(error)
  }

  logFull({ code, path, message }: FileError, what: string): void {
    this.#around.log.error(
      { code },
      `the disk is full: ${what}; free some space: ${path}: ${message}`,
    )
  }

  /** Stops the node. A corrupted snapshot needs an operator, but a restart may fix other errors. */
  fail(error: FileError | null): void {
    const isDamaged = error?.code === SNAPSHOT_CORRUPT && error.operation === 'read'
    this.#around.events.failed(isDamaged ? damaged(error.message, false) : fileFailed(error))
  }

  /**
   * Yields a snapshot's chunks and releases each one afterwards, so that restoring does not hold
   * the state in memory twice.
   */
  *#usedUp(chunks: Uint8Array[]): Iterable<Uint8Array> {
    chunks.reverse()
    for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) {
      yield chunk
      this.#around.events.restoring?.()
    }
  }
}
