/**
 * Moves a replica's snapshots between the machine, the peers and the disk. Nothing else in a running
 * replica knows how they are stored.
 */
import { present } from '../base/assert.js'
import type { CoreStatus, SnapshotMeta } from '../consensus/contract.js'
import type { Index, NodeId } from '../consensus/ids.js'
import { decodeSnapshotMeta, encodeSnapshotMeta } from '../consensus/raft/codec.js'
import type { PageWrite, StoredPages } from '../machine/pages/files.js'
import type { Done, FileError } from '../wal/file-system.js'
import { decodePageList, encodePageList, readPageList } from '../wal/page-files.js'
import type { SnapshotFile } from '../wal/snapshot-file.js'
import { SNAPSHOT_CORRUPT } from '../wal/snapshot-reader.js'
import type { Receiving, SnapshotStore } from '../wal/snapshot-store.js'
import { CheckpointSource, CheckpointTarget, InterruptedTransfer } from './checkpoint-transfer.js'
import { DISK_FULL, damaged, fileFailed } from './errors.js'
import type { Loaded } from './recovery.js'
import { COVERED, Sink, type SkippingSender, type SnapshotSink } from './snapshot-sink.js'
import type { TargetFile } from './state-transfer/fetcher.js'
import type { OpenFile } from './state-transfer/part-server.js'
import { type InOrder, openPages } from './stored-pages.js'
import type { Surroundings } from './surroundings.js'

/** A snapshot on disk, ready to be sent. */
export interface SnapshotSource {
  /** Describes what it covers; not interpreted here. */
  readonly meta: Uint8Array
  readonly bytesTotal: number
  /** Where the files of pages begin, some of which the receiver may have. Absent: there are none. */
  readonly filesAt?: number
  /** In order. Returns null if the file cannot be read, and may return fewer bytes. */
  read(offset: number, length: number, done: (bytes: Uint8Array | null) => void): void
  close(): void
}

/** The core that the snapshots belong to. */
export interface SnapshotOwner {
  status(): Pick<
    CoreStatus,
    'commitIndex' | 'snapshotIndex' | 'isLogFull' | 'snapshotBytesExpected'
  >
  /** A snapshot from a peer is on disk and verified. */
  received(from: NodeId, snapshot: SnapshotMeta): void
}

export interface SnapshotLimits {
  /**
   * How much of a snapshot is written at once, which blocks the event loop for some milliseconds and
   * takes several turns of it. The time counts as well, since keys that have changed after the last
   * compaction are visited twice and written once.
   */
  readonly write: { readonly bytes: number; readonly ms: number }
  /** The same while clients wait for the snapshot. */
  readonly awaitedWrite: SnapshotLimits['write']
  /** Pause before the next snapshot when there was no space. Each attempt fills the disk for a moment. */
  readonly fullPauseMs: number
  /**
   * The same for a peer's snapshot, and the longest wait of a second sender. It is shorter than the time
   * that a sender waits (`snapshotStallMs`).
   */
  readonly fullPeerPauseMs: number
}

const SNAPSHOT_LIMITS: SnapshotLimits = {
  write: { bytes: 1024 * 1024, ms: 3 },
  awaitedWrite: { bytes: 2 * 1024 * 1024, ms: 6 },
  fullPauseMs: 10_000,
  fullPeerPauseMs: 8_000,
}

interface SnapshotsSetup extends Surroundings {
  readonly store: SnapshotStore
  readonly owner: SnapshotOwner
  /** A snapshot that has already been read and verified. It serves the first read. */
  readonly loaded?: Loaded | null
  readonly limits?: SnapshotLimits | undefined
  /** Whether the machine has pages, so that snapshots may be checkpoints. */
  readonly mayHavePages?: boolean
}

/** Whether an unfinished file was deleted. Nothing refers to it yet, and the core asks for another. */
function isDeleted(error: FileError | null): boolean {
  return error?.code === 'ENOENT' && error.operation === 'rename'
}

export class Snapshots {
  readonly mayHavePages: boolean
  /** Digests of files of pages that are damaged. The next checkpoint replaces them. */
  readonly unreadable: Set<string> = new Set()
  /** The size of the last snapshot that was opened for a peer, with its files of pages. */
  lastSentBytes = 0
  /** This node's last snapshot, if there was no space for it. */
  lastUnwritten: { readonly index: Index; readonly at: number } | null = null
  /** Reports that to the core. */
  #resume: (() => void) | null = null
  readonly #store: SnapshotStore
  readonly #interrupted: InterruptedTransfer
  readonly #owner: SnapshotOwner
  readonly #around: Surroundings
  readonly #limits: SnapshotLimits
  /** Indices of snapshots that are being written or received; each file has only one writer. */
  readonly #writing = new Set<Index>()
  /** Refuses the senders that wait for the end of such a file. */
  readonly #refusals = new Set<() => void>()
  #loaded: Loaded | null
  /** The newest snapshot that is being received. */
  #incoming: Sink | null = null
  /** Earliest time at which the next snapshot from a peer may start. */
  #receiveAgainAt = 0
  /** The pages of the checkpoint that is being written. */
  #pages: PageWrite | null = null

  constructor({
    store,
    owner,
    loaded = null,
    limits,
    mayHavePages,
    clock,
    log,
    events,
  }: SnapshotsSetup) {
    this.mayHavePages = mayHavePages === true
    this.#store = store
    this.#interrupted = new InterruptedTransfer(store.pages, this.#failIf)
    this.#owner = owner
    this.#around = { clock, log, events }
    this.#limits = limits ?? SNAPSHOT_LIMITS
    this.#loaded = loaded
  }

  /** How much of this node's own snapshot is complete, in bytes. */
  get bytesWritten(): number {
    if (this.#pages === null) return this.#store.bytesWritten
    // The size of a checkpoint does not follow from that of the last one.
    return Math.floor(this.#pages.share * (this.#owner.status().snapshotBytesExpected ?? 0))
  }

  get isWriting(): boolean {
    return this.#writing.size > 0
  }

  /** Whether a snapshot did not fit on the disk, for as long as the core tries it again. */
  get lacksSpace(): boolean {
    const { lastUnwritten } = this
    if (lastUnwritten === null) return false
    return this.#around.clock.now() < lastUnwritten.at + 2 * this.#limits.fullPauseMs
  }

  /** Missing bytes of the snapshot that a peer is sending, or null if none is. */
  get bytesMissing(): number | null {
    return this.#incoming?.bytesMissing ?? null
  }

  /**
   * `done` receives the description with digest and size once it is on disk, or null if that failed.
   * With `pages` it is a checkpoint.
   */
  write(
    snapshot: SnapshotMeta,
    chunks: Iterator<Uint8Array>,
    done: (written: SnapshotMeta | null) => void,
    pages: PageWrite | null = null,
  ): void {
    const { clock, events } = this.#around
    if (this.#writing.has(snapshot.index)) {
      // Releases what was captured for this snapshot.
      chunks.return?.()
      pages?.end(null)
      return clock.soon(() => done(null))
    }
    this.#writing.add(snapshot.index)
    // This node has made progress without that snapshot, and needs the space.
    this.#interrupted.discard()
    const from = clock.now()
    const ended: Done<SnapshotFile> = (error, file) => {
      this.#endWriting(snapshot.index)
      // The node goes on without a snapshot. All members write theirs at the same entry, so a
      // full disk would otherwise stop them all at once, and again after each start.
      if (error !== null && DISK_FULL.has(error.code)) {
        this.#logFull(error, 'no snapshot can be written, and the log keeps growing')
        const resume = (): void => done(null)
        this.#resume = resume
        this.lastUnwritten = { index: snapshot.index, at: clock.now() }
        return clock.after(this.#limits.fullPauseMs, () => {
          if (this.#resume === resume) this.endPause()
        })
      }
      if (file === null) {
        if (isDeleted(error)) this.#logged(error, null)
        else this.#fail(error)
        return done(null)
      }
      this.lastUnwritten = null
      events.snapshotSaved?.(clock.now() - from)
      done({ ...snapshot, digest: file.digest, bytes: file.bytes })
    }
    if (pages === null) this.#store.write(snapshot.index, this.#joined(chunks), ended)
    else this.#writeCheckpoint(snapshot.index, chunks, pages, ended)
  }

  /** The snapshot is written last, so that none ever lists a file which is not on disk. */
  #writeCheckpoint(
    index: Index,
    chunks: Iterator<Uint8Array>,
    pages: PageWrite,
    done: Done<SnapshotFile>,
  ): void {
    const store = this.#store
    const release = store.pages.hold([index])
    const replaced = [...this.unreadable]
    const end = (error: FileError | null, file: SnapshotFile | null, own: SnapshotFile | null) => {
      this.#pages = null
      chunks.return?.()
      pages.end(file === null ? null : own)
      release()
      if (file !== null) for (const digest of replaced) this.unreadable.delete(digest)
      else if (own !== null) store.pages.sweep(this.#failIf)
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

  /**
   * `done` receives the verified chunks, which can be iterated once, and the pages of a checkpoint.
   * Without them the node stops.
   */
  read(
    snapshot: SnapshotMeta,
    done: (chunks: Iterable<Uint8Array>, stored?: StoredPages) => void,
    inOrder: InOrder = (task) => task(),
  ): void {
    const loaded = this.#loaded
    this.#loaded = null
    const read: Done<Uint8Array[]> = (unread, chunks) => {
      if (chunks === null) return this.#fail(unread)
      const { files = [], length = 0 } = decodePageList(chunks[0]) ?? {}
      if (files.length === 0) return done(this.#usedUp(chunks))
      chunks[0] = present(chunks[0]).subarray(length)
      openPages(
        this.#store.pages,
        files,
        { events: this.#around.events, inOrder },
        (error, stored) =>
          stored === null ? this.#fail(error) : done(this.#usedUp(chunks), stored),
      )
    }
    if (loaded?.snapshot.digest !== snapshot.digest) this.#store.read(snapshot, read)
    else this.#around.clock.soon(() => read(null, loaded.chunks))
  }

  removeBelow(index: Index, done?: () => void): void {
    this.#store.removeBelow(index, (error) => (error === null ? done?.() : this.#fail(error)))
  }

  /** Lets the core try again now, after a snapshot for which there was no space. */
  endPause(): void {
    const resume = this.#resume
    this.#resume = null
    resume?.()
  }

  /** `done` receives null if the file cannot be read. */
  openToSend(snapshot: SnapshotMeta, done: (source: SnapshotSource | null) => void): void {
    this.#store.openToSend(snapshot.index, (unopened, reader) => {
      if (reader === null) return done(this.#logged(unopened, null))
      const listed: Done<SnapshotFile[]> = (unread, files) => {
        if (files === null) return reader.close(() => done(this.#logged(unread, null)))
        const source = new CheckpointSource(this.#store, reader, files)
        this.lastSentBytes = source.bytesTotal
        done({
          meta: encodeSnapshotMeta(snapshot),
          bytesTotal: source.bytesTotal,
          filesAt: reader.snapshot.bytes,
          read: (offset, length, read) =>
            source.read(offset, length, (error, bytes) => {
              if (error !== null && source.file !== null) this.unreadable.add(source.file.digest)
              read(this.#logged(error, bytes))
            }),
          close: () => source.close(),
        })
      }
      if (this.mayHavePages) readPageList(reader, listed)
      else listed(null, [])
    })
  }

  /**
   * Opens a snapshot to send parts of it. `done` receives null if it does not exist. This node goes
   * on if it is damaged, because its own state is in memory.
   */
  openParts(index: Index, done: (file: OpenFile | null) => void): void {
    this.#store.openToSend(index, (error, reader) => {
      if (reader === null) return done(this.#logged(error, reader))
      done({
        digest: reader.snapshot.digest,
        bytes: reader.snapshot.bytes,
        readAt: (offset, length, read) =>
          reader.readAt(offset, length, (unread, bytes) => read(this.#logged(unread, bytes))),
        close: () => reader.close(),
      })
    })
  }

  isBeingWritten(index: Index): boolean {
    return this.#writing.has(index)
  }

  /** Returns where to write a snapshot that a leader sends whole, or the reason why it is refused. */
  receive(
    from: NodeId,
    meta: Uint8Array,
    bytesTotal: number,
    sender?: SkippingSender,
  ): SnapshotSink | string {
    const snapshot = decodeSnapshotMeta(meta)
    if (snapshot === null || snapshot.bytes > bytesTotal) return 'malformed description'
    // A file at or below the commit index could replace one of this node's own that has another
    // digest.
    const covered = (): boolean => snapshot.index <= this.#owner.status().commitIndex
    if (covered()) return COVERED
    if (this.#writing.has(snapshot.index)) return this.#refuseLater()
    this.#incoming = new Sink(
      bytesTotal,
      covered,
      (opened) => this.openTarget(snapshot, opened, bytesTotal > snapshot.bytes, sender),
      () => this.#owner.received(from, snapshot),
      sender?.ranges,
    )
    return this.#incoming
  }

  /**
   * Lets the second sender of a snapshot wait for the end of the first, which may take minutes. A leader
   * that is refused at once begins again with each heartbeat.
   */
  #refuseLater(): SnapshotSink {
    const hold = (done: () => void): void => {
      const refuse = (): void => {
        if (this.#refusals.delete(refuse)) done()
      }
      this.#refusals.add(refuse)
      this.#around.clock.after(this.isWriting ? this.#limits.fullPeerPauseMs : 0, refuse)
    }
    const refusal = 'this node was already writing this snapshot'
    return {
      refusal,
      chunk: (_offset, _bytes, done) => hold(() => done(false)),
      finish: (done) => hold(() => done(refusal)),
      abort: () => {},
    }
  }

  #endWriting(index: Index): void {
    this.#writing.delete(index)
    for (const refuse of this.#refusals) this.#around.clock.soon(refuse)
  }

  /** Opens the file for a peer's snapshot. `done` receives null if that is not possible now. */
  openTarget(
    target: SnapshotMeta,
    done: (file: TargetFile | null) => void,
    hasPages = false,
    sender?: SkippingSender,
  ): void {
    const { clock } = this.#around
    if (this.#writing.has(target.index)) return clock.soon(() => done(null))
    this.#writing.add(target.index)
    const opened: Done<Receiving> = (error, receiving) => {
      if (receiving !== null && !hasPages) return done(this.#targetFile(receiving, target))
      if (receiving !== null) {
        const setup = { store: this.#store, interrupted: this.#interrupted, sender }
        const checkpoint = new CheckpointTarget(receiving, target.bytes, setup)
        return done(this.#targetFile(checkpoint, target))
      }
      this.#endWriting(target.index)
      this.#unreceived(error)
      done(null)
    }
    // Right after there was no space for a snapshot, it would take all that the log needs again.
    const waitMs = this.#receiveAgainAt - clock.now()
    if (waitMs <= 0) this.#store.receive(target.index, opened)
    else clock.after(waitMs, () => this.#store.receive(target.index, opened))
  }

  #targetFile(
    receiving: Pick<Receiving, 'write' | 'finish' | 'abort'>,
    target: SnapshotMeta,
  ): TargetFile {
    let isAborted = false
    return {
      write: (content, done) =>
        receiving.write(content, (error) => {
          // The file may have been closed during a write that a slow disk had not begun.
          if (error !== null && !isAborted) this.#unreceived(error)
          done(error === null)
        }),
      finish: (done) =>
        receiving.finish(target, (error) => {
          if (error !== null) this.#unreceived(error)
          this.#endWriting(target.index)
          done(error === null)
        }),
      abort: () => {
        isAborted = true
        receiving.abort()
        this.#endWriting(target.index)
      },
    }
  }

  /** Without space for a peer's snapshot this node stays behind, but it still votes. */
  #unreceived(error: FileError | null): void {
    // Another content than was announced is no reason to stop.
    if (error?.code === 'DIGEST') return
    if (isDeleted(error)) return this.#logged(error, undefined)
    if (error === null || !DISK_FULL.has(error.code)) return this.#fail(error)
    this.#receiveAgainAt = this.#around.clock.now() + this.#limits.fullPeerPauseMs
    this.#logFull(error, 'this node cannot receive a snapshot and catch up')
  }

  #logged<T>(error: FileError | null, value: T): T {
    if (error !== null) this.#around.log.error({ code: error.code }, error.message)
    return value
  }

  readonly #failIf = (error: FileError | null): void => {
    if (error !== null) this.#fail(error)
  }

  #logFull({ code, path, message }: FileError, what: string): void {
    this.#around.log.error(
      { code },
      `the disk is full: ${what}; free some space: ${path}: ${message}`,
    )
  }

  /** A damaged snapshot that the log names needs an operator; after a disk error a restart may help. */
  #fail(error: FileError | null): void {
    const isDamaged = error?.code === SNAPSHOT_CORRUPT && error.operation === 'read'
    this.#around.events.failed(isDamaged ? damaged(error.message, false) : fileFailed(error))
  }

  /**
   * Yields the chunks and releases each one afterwards, so that a restored state does not need its
   * memory twice.
   */
  *#usedUp(chunks: Uint8Array[]): Iterable<Uint8Array> {
    chunks.reverse()
    for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) {
      yield chunk
      this.#around.events.restoring?.()
    }
  }

  /**
   * Joins chunks in a buffer, which is used again for the next ones. This is no generator, as one that
   * was never started would not release what was captured.
   */
  #joined(source: Iterator<Uint8Array>, first?: Uint8Array): Iterable<Uint8Array> {
    const { write, awaitedWrite } = this.#limits
    let buffer = new Uint8Array(0)
    let next: IteratorResult<Uint8Array> | null = first === undefined ? null : { value: first }
    const join = (): IteratorResult<Uint8Array> => {
      next ??= source.next()
      if (next.done === true) return next
      const { bytes, ms } = this.#owner.status().isLogFull === true ? awaitedWrite : write
      const isOver = this.#around.clock.slice(ms)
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
