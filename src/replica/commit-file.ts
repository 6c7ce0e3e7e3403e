/**
 * Stores the commit mark (consensus/commit-mark.ts), which is read at startup and overwritten at
 * each commit. No request waits for the file's sync. After a process crash the file has the latest
 * mark; after a power loss the mark may be a second old.
 */
import {
  COMMIT_MARK_BYTES,
  type CommitMark,
  decodeCommitMark,
  encodeCommitMark,
  type RecoveredCommitMark,
} from '../consensus/commit-mark.js'
import { type Done, type File, type FileSystem, parentOf } from '../wal/file-system.js'
import type { CommitMarkPort } from './driver/ports.js'
import { fileFailed, type NodeError } from './errors.js'
import type { ReplicaEvents } from './surroundings.js'

const SYNC_MS = 1_000

type Events = Pick<ReplicaEvents, 'failed'>

interface Place {
  readonly path: string
  /** The sequence numbers of the node's current run and of its previous run. */
  readonly start: number
  readonly lastStart?: number
}

export class CommitFile implements CommitMarkPort {
  /** The mark that the file held at startup, or null if there was none. */
  readonly found: RecoveredCommitMark | null
  readonly #disk: FileSystem
  #file: File
  #bytes: Uint8Array
  readonly #start: number
  readonly #events: Events
  #unsynced = false
  /** Whether the file is being synced or replaced. */
  #isBusy = false
  #afterSync: (() => void) | null = null
  #syncedAt = 0
  #onClosed: (() => void) | null = null

  static open(
    disk: FileSystem,
    { path, start, lastStart = start - 1 }: Place,
    events: Events,
    done: (opened: CommitFile | NodeError) => void,
  ): void {
    const read: Done<File> = (error, file) => {
      if (file === null) return done(fileFailed(error))
      file.read(0, COMMIT_MARK_BYTES, (unread, bytes) => {
        if (bytes === null) file.close(() => done(fileFailed(unread)))
        else done(new CommitFile(disk, file, bytes, { path, start, lastStart }, events))
      })
    }
    disk.open(path, 'existing', (error, file) =>
      error?.code === 'ENOENT' ? disk.open(path, 'create', read) : read(error, file),
    )
  }

  private constructor(
    disk: FileSystem,
    file: File,
    bytes: Uint8Array,
    { start, lastStart }: Required<Place>,
    events: Events,
  ) {
    this.#disk = disk
    this.#bytes = bytes
    this.#file = file
    this.#start = start
    this.found = decodeCommitMark(bytes, lastStart)
    this.#events = events
  }

  /**
   * Rewrites the previous run's mark with the current run's number, so that the next run finds it
   * even if nothing is committed in between.
   */
  begin(): void {
    if (this.found?.isOfLastStart === true) this.write(this.found)
  }

  write(mark: CommitMark): void {
    if (this.#onClosed !== null) return
    this.#unsynced = true
    this.#bytes = encodeCommitMark(mark, this.#start)
    const error = this.#file.writeNow(0, this.#bytes)
    if (error !== null) this.#events.failed(fileFailed(error))
  }

  /** Recreates the file after it was deleted. Do not call this concurrently, or after `close`. */
  writeAgain(done: Done<void>): void {
    if (this.#isBusy) {
      this.#afterSync = () => this.writeAgain(done)
      return
    }
    this.#isBusy = true
    const old = this.#file
    const end: Done<void> = (error) => {
      this.#isBusy = false
      this.#sync()
      done(error, null)
    }
    this.#disk.open(old.path, 'create', (unopened, file) => {
      if (file === null) return end(unopened, null)
      const error = file.writeNow(0, this.#bytes)
      // Remove the empty file if the write failed, or it would look as if it had been recreated.
      if (error !== null)
        return file.close(() => this.#disk.unlink(old.path, () => end(error, null)))
      this.#file = file
      old.close(() => this.#disk.syncDirectory(parentOf(old.path), end))
    })
  }

  /** Syncs a changed commit mark at most once per SYNC_MS. `now` is monotonic time (ms). */
  tick(now: number): void {
    if (!this.#unsynced || now - this.#syncedAt < SYNC_MS) return
    this.#syncedAt = now
    this.#sync()
  }

  /** Syncs and closes the file, then calls `done`. Call this only once. */
  close(done: () => void): void {
    this.#onClosed = done
    this.#sync()
  }

  #sync(): void {
    if (this.#isBusy) return
    this.#isBusy = true
    this.#unsynced = false
    this.#file.datasync((error) => {
      this.#isBusy = false
      const done = this.#onClosed
      if (done === null) {
        const waiting = this.#afterSync
        this.#afterSync = null
        if (error !== null) this.#events.failed(fileFailed(error))
        else waiting?.()
      } else if (this.#unsynced) this.#sync()
      else this.#file.close(() => done())
    })
  }
}
