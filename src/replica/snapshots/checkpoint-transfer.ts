/**
 * Sends and receives a checkpoint for a member that is far behind: first its snapshot file, then
 * each page file that it lists. The files are sent as they are, so neither side converts or buffers
 * the state, and the receiver starts from them as after a restart. The sender skips files that the
 * receiver kept from an earlier transfer, even an interrupted one.
 */
import { concat, EMPTY } from '../../base/bytes.js'
import type { FileError } from '../../wal/file-system.js'
import { decodePageList, type PageFiles } from '../../wal/page-files.js'
import { PIECE_BYTES, type SnapshotFile } from '../../wal/snapshot-file.js'
import type { SnapshotReader } from '../../wal/snapshot-reader.js'
import type { SnapshotStore, SnapshotWriter } from '../../wal/snapshot-store.js'
import type { SkippingSender } from './sink.js'

type Ended = (error: FileError | null) => void

/** Reads a checkpoint from start to end, with one page file open at a time. */
export class CheckpointSource {
  readonly bytesTotal: number
  /** The page file that is being read, or null while the snapshot file is being read. */
  file: SnapshotFile | null = null
  readonly #store: SnapshotStore
  readonly #snapshot: SnapshotReader
  readonly #waiting: SnapshotFile[]
  readonly #release: () => void
  #reader: SnapshotReader
  /** The offset of the current file's first byte within the whole transfer. */
  #from = 0
  #isClosed = false

  constructor(store: SnapshotStore, snapshot: SnapshotReader, files: readonly SnapshotFile[]) {
    this.bytesTotal = files.reduce((sum, { bytes }) => sum + bytes, snapshot.snapshot.bytes)
    this.#store = store
    this.#snapshot = snapshot
    this.#reader = snapshot
    this.#waiting = [...files]
    this.#release = store.pages.hold(files.map(({ index }) => index))
  }

  /** Reads from the transfer. Returns fewer bytes at the end of a file. `offset` may skip files. */
  read(offset: number, length: number, done: Parameters<SnapshotReader['readAt']>[2]): void {
    let end = this.#from + this.#reader.snapshot.bytes
    let next = offset < end ? undefined : this.#waiting.shift()
    for (; next !== undefined && offset >= end + next.bytes; next = this.#waiting.shift())
      end += next.bytes
    if (next === undefined) return this.#reader.readAt(offset - this.#from, length, done)
    const { pages } = this.#store
    pages.close(this.#reader)
    this.file = next
    pages.open(next, (error, reader) => {
      if (reader === null) return done(error, null)
      if (this.#isClosed) return pages.close(reader)
      this.#reader = reader
      this.#from = end
      this.read(offset, length, done)
    })
  }

  close(): void {
    this.#isClosed = true
    this.#snapshot.close()
    this.#store.pages.close(this.#reader)
    this.#release()
  }
}

/** Keeps the complete files of an interrupted transfer, since a retry probably needs them too. */
export class InterruptedTransfer {
  readonly #pages: PageFiles
  readonly #swept: Ended
  #release: (() => void) | null = null

  /** `swept` is called after files have been deleted. */
  constructor(pages: PageFiles, swept: Ended) {
    this.#pages = pages
    this.#swept = swept
  }

  /** Keeps the transfer's files on disk. `release` ends their protection from deletion. */
  keep(release: () => void): void {
    this.discard()
    this.#release = release
  }

  /** Deletes the files, unless a snapshot or another transfer needs them. */
  discard(): void {
    if (this.#release === null) return
    this.#release()
    this.#release = null
    this.#pages.sweep(this.#swept)
  }
}

interface TargetSetup {
  readonly store: SnapshotStore
  readonly interrupted: InterruptedTransfer
  /** The snapshot's sender, if it can skip the files that this node already has. */
  readonly sender: SkippingSender | undefined
}

/** Stores an incoming checkpoint. Its snapshot file is renamed into place last. */
export class CheckpointTarget implements Pick<SnapshotWriter, 'write' | 'finish' | 'abort'> {
  readonly #store: SnapshotStore
  readonly #snapshot: SnapshotWriter
  readonly #snapshotBytes: number
  readonly #interrupted: InterruptedTransfer
  readonly #sender: SkippingSender | undefined
  /** The first bytes of the snapshot, which contain the list of page files. */
  #first = EMPTY
  /** The page files that are still incomplete. Null until the snapshot file is complete. */
  #waiting: SnapshotFile[] | null = null
  #pages: SnapshotWriter | null = null
  #release: (() => void) | null = null
  #hasFailed = false
  #isBusy = false
  #isAborted = false

  constructor(snapshot: SnapshotWriter, snapshotBytes: number, setup: TargetSetup) {
    this.#store = setup.store
    this.#snapshot = snapshot
    this.#snapshotBytes = snapshotBytes
    this.#interrupted = setup.interrupted
    this.#sender = setup.sender
  }

  write(bytes: Uint8Array, done: (error: FileError | null, value: null) => void): void {
    this.#isBusy = true
    this.#write(bytes, (error) => {
      this.#isBusy = false
      this.#hasFailed ||= error !== null
      if (this.#isAborted) this.abort()
      done(error, null)
    })
  }

  finish(expected: SnapshotFile | null, done: Parameters<SnapshotWriter['finish']>[1]): void {
    if (this.#waiting?.length !== 0) {
      this.#hasFailed = true
      this.abort()
      return done(UNLIKE_ITS_LIST, null)
    }
    // Finishing the snapshot file also syncs the directory entries of the page files.
    this.#snapshot.finish(expected, (error, file) => {
      this.#hasFailed = error !== null
      if (error === null) this.#release?.()
      else this.#leaveFiles()
      done(error, file)
    })
  }

  abort(): void {
    this.#isAborted = true
    if (this.#isBusy) return
    this.#snapshot.abort()
    this.#pages?.abort()
    this.#leaveFiles()
  }

  /** Keeps the received files for a retry, except after an error, as the disk may be full. */
  #leaveFiles(): void {
    if (this.#release !== null) this.#interrupted.keep(this.#release)
    this.#release = null
    if (this.#hasFailed) this.#interrupted.discard()
  }

  #write(bytes: Uint8Array, done: Ended): void {
    if (bytes.length === 0 || this.#isAborted) return done(null)
    if (this.#waiting === null) return this.#writeSnapshot(bytes, done)
    const [file] = this.#waiting
    if (file === undefined) return done(UNLIKE_ITS_LIST)
    const pages = this.#pages
    if (pages === null)
      return this.#store.pages.afterDeletions(() =>
        this.#store.receive(
          file.index,
          (error, receiving) => {
            this.#pages = receiving
            if (receiving === null) done(error)
            else this.#write(bytes, done)
          },
          'pages',
        ),
      )
    const own = bytes.subarray(0, file.bytes - pages.bytes)
    pages.write(own, (unwritten) => {
      if (unwritten !== null || pages.bytes < file.bytes) return done(unwritten)
      this.#pages = null
      pages.finish(file, (error) => {
        if (error !== null) return done(error)
        this.#waiting?.shift()
        this.#write(bytes.subarray(own.length), done)
      })
    })
  }

  #writeSnapshot(bytes: Uint8Array, done: Ended): void {
    const own = bytes.subarray(0, this.#snapshotBytes - this.#snapshot.bytes)
    if (this.#first.length < PIECE_BYTES) this.#first = concat([this.#first, own])
    this.#snapshot.write(own, (error) => {
      if (error !== null || this.#snapshot.bytes < this.#snapshotBytes) return done(error)
      const { pages } = this.#store
      const files = decodePageList(this.#first)?.files ?? []
      this.#release = pages.hold(files.map(({ index }) => index))
      this.#interrupted.discard()
      pages.afterDeletions(() =>
        this.#findMissing(files, (missing) => {
          this.#waiting = missing
          this.#write(bytes.subarray(own.length), done)
        }),
      )
    })
  }

  /**
   * Finds the page files that must be sent. Local files are verified first, since their corruption
   * may be why this node needs a snapshot.
   */
  #findMissing(files: SnapshotFile[], done: (missing: SnapshotFile[]) => void): void {
    const sender = this.#sender
    if (sender === undefined) return done(files)
    const missing: SnapshotFile[] = []
    const next = (i: number, offset: number): void => {
      const file = files[i]
      if (file === undefined || this.#isAborted) return done(missing)
      const checked: Ended = (error) => {
        if (error === null) sender.present(offset, file.bytes)
        else missing.push(file)
        next(i + 1, offset + file.bytes)
      }
      this.#store.pages.check([file], true, checked, sender.verifying)
    }
    next(0, this.#snapshotBytes)
  }
}

/** The error for a transfer that differs from its file list. Its code does not stop the node. */
const UNLIKE_ITS_LIST: FileError = {
  code: 'DIGEST',
  operation: 'receive',
  path: '',
  message: 'the received data does not match the checkpoint',
}
