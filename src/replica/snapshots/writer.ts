/** Writes snapshots of this node's own state, in slices that keep the event loop responsive. */
import type { SnapshotMeta } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import type { PageWrite } from '../../machine/pages/files.js'
import type { Done, FileError } from '../../wal/file-system.js'
import { encodePageList } from '../../wal/page-files.js'
import type { SnapshotFile } from '../../wal/snapshot-file.js'
import { DISK_FULL } from '../errors.js'
import { isDeleted, type SnapshotFiles } from './files.js'
import type { SnapshotSetup } from './setup.js'

export class SnapshotWriter {
  /** The last snapshot that failed for lack of disk space, if none has succeeded since. */
  lastUnwritten: { readonly index: Index; readonly at: number } | null = null
  /** Ends the pause after a full disk: reports the failed snapshot to the core, which retries. */
  #resume: (() => void) | null = null
  readonly #files: SnapshotFiles
  readonly #setup: SnapshotSetup
  #pages: PageWrite | null = null

  constructor(files: SnapshotFiles, setup: SnapshotSetup) {
    this.#files = files
    this.#setup = setup
  }

  get bytesWritten(): number {
    if (this.#pages === null) return this.#files.store.bytesWritten
    // Scale the checkpoint's progress to the size that the core expects, since a checkpoint's real
    // size is unrelated to that of the last one.
    return Math.floor(this.#pages.share * (this.#setup.owner.status().snapshotBytesExpected ?? 0))
  }

  /** True if a snapshot recently did not fit on the disk, and the core is still retrying. */
  get lacksSpace(): boolean {
    const { lastUnwritten } = this
    if (lastUnwritten === null) return false
    return this.#setup.clock.now() < lastUnwritten.at + 2 * this.#setup.limits.fullPauseMs
  }

  /**
   * Writes a snapshot, or with `pages` an incremental checkpoint. `done` receives its metadata with
   * digest and size once it is on disk, or null if the write failed.
   */
  write(
    snapshot: SnapshotMeta,
    chunks: Iterator<Uint8Array>,
    done: (written: SnapshotMeta | null) => void,
    pages: PageWrite | null = null,
  ): void {
    const { clock, events } = this.#setup
    if (this.#files.isBeingWritten(snapshot.index)) {
      // Release the state that was captured for this snapshot.
      chunks.return?.()
      pages?.end(null)
      return clock.soon(() => done(null))
    }
    this.#files.beginWriting(snapshot.index)
    // Delete the files of an interrupted incoming transfer. This node has advanced without them,
    // and needs the disk space.
    this.#files.interrupted.discard()
    const from = clock.now()
    const ended: Done<SnapshotFile> = (error, file) => {
      this.#files.endWriting(snapshot.index)
      // On a full disk, continue without a snapshot. All members take a snapshot at the same entry,
      // so full disks would otherwise stop them all at once, and again after each restart.
      if (error !== null && DISK_FULL.has(error.code)) {
        this.#files.logFull(error, 'no snapshot can be written, and the log keeps growing')
        const resume = (): void => done(null)
        this.#resume = resume
        this.lastUnwritten = { index: snapshot.index, at: clock.now() }
        return clock.after(this.#setup.limits.fullPauseMs, () => {
          if (this.#resume === resume) this.endPause()
        })
      }
      if (file === null) {
        if (isDeleted(error)) this.#files.logged(error, null)
        else this.#files.fail(error)
        return done(null)
      }
      this.lastUnwritten = null
      events.snapshotSaved?.(clock.now() - from)
      done({ ...snapshot, digest: file.digest, bytes: file.bytes })
    }
    if (pages === null) this.#files.store.write(snapshot.index, this.#joined(chunks), ended)
    else this.#writeCheckpoint(snapshot.index, chunks, pages, ended)
  }

  /** Writes the page file before the snapshot file, so that no snapshot lists a missing file. */
  #writeCheckpoint(
    index: Index,
    chunks: Iterator<Uint8Array>,
    pages: PageWrite,
    done: Done<SnapshotFile>,
  ): void {
    const { store } = this.#files
    const release = store.pages.hold([index])
    const replaced = [...this.#files.unreadable]
    const end = (error: FileError | null, file: SnapshotFile | null, own: SnapshotFile | null) => {
      this.#pages = null
      chunks.return?.()
      pages.end(file === null ? null : own)
      release()
      if (file !== null) for (const digest of replaced) this.#files.unreadable.delete(digest)
      else if (own !== null) store.pages.sweep(this.#files.failIf)
      done(error, file)
    }
    const written: Done<SnapshotFile> = (unwritten, own) => {
      if (own === null) return end(unwritten, null, null)
      const content = this.#joined(chunks, encodePageList([...pages.kept, own]))
      store.write(index, content, (error, file) => end(error, file, own))
    }
    this.#pages = pages
    store.write(index, this.#joined(pages.content), written, 'pages')
  }

  /** Lets the core retry at once a snapshot that failed for lack of disk space. */
  endPause(): void {
    const resume = this.#resume
    this.#resume = null
    resume?.()
  }

  /**
   * Merges small chunks into slices in a reused buffer. This is not a generator, because a
   * generator that never starts would not close `source` and release the captured state.
   */
  #joined(source: Iterator<Uint8Array>, first?: Uint8Array): Iterable<Uint8Array> {
    const { write, awaitedWrite } = this.#setup.limits
    let buffer = new Uint8Array(0)
    let next: IteratorResult<Uint8Array> | null = first === undefined ? null : { value: first }
    const join = (): IteratorResult<Uint8Array> => {
      next ??= source.next()
      if (next.done === true) return next
      const { bytes, ms } = this.#setup.owner.status().isLogFull === true ? awaitedWrite : write
      const isOver = this.#setup.clock.slice(ms)
      const length = Math.max(bytes, next.value.length)
      if (buffer.length !== length) buffer = new Uint8Array(length)
      let filled = 0
      while (next.done !== true && filled + next.value.length <= length) {
        buffer.set(next.value, filled)
        filled += next.value.length
        next = source.next()
        if (isOver()) break
      }
      return { done: false, value: buffer.subarray(0, filled) }
    }
    const end = () => source.return?.() ?? { done: true, value: undefined }
    return { [Symbol.iterator]: () => ({ next: join, return: end }) }
  }
}
