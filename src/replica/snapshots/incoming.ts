/** Stores the snapshots that peers send, and decides which transfers may start. */
import type { SnapshotMeta } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { decodeSnapshotMeta } from '../../consensus/raft/codec.js'
import type { Done, FileError } from '../../wal/file-system.js'
import type { SnapshotWriter } from '../../wal/snapshot-store.js'
import { DISK_FULL } from '../errors.js'
import type { TargetFile } from '../state-transfer/fetcher.js'
import { CheckpointTarget } from './checkpoint-transfer.js'
import { isDeleted, type SnapshotFiles } from './files.js'
import type { SnapshotSetup } from './setup.js'
import { ALREADY_COMMITTED, FileSink, type SkippingSender, type SnapshotSink } from './sink.js'

export class IncomingSnapshots {
  readonly #files: SnapshotFiles
  readonly #setup: SnapshotSetup
  /** The newest snapshot that is being received. */
  #sink: FileSink | null = null
  /** Earliest time at which the next snapshot from a peer may start. */
  #receiveAgainAt = 0

  constructor(files: SnapshotFiles, setup: SnapshotSetup) {
    this.#files = files
    this.#setup = setup
  }

  /** Whether a peer is sending a whole snapshot, and has not stalled. */
  get isReceiving(): boolean {
    return this.#sink?.isActive(this.#setup.limits.fullPeerPauseMs) === true
  }

  /** The number of bytes still to come of an incoming snapshot, or null if there is no transfer. */
  get bytesMissing(): number | null {
    return this.#sink?.bytesMissing ?? null
  }

  /** Returns where to write a snapshot that a peer sends whole, or the reason why it is refused. */
  receive(
    from: NodeId,
    meta: Uint8Array,
    bytesTotal: number,
    sender?: SkippingSender,
  ): SnapshotSink | string {
    const snapshot = decodeSnapshotMeta(meta)
    if (snapshot === null || snapshot.bytes > bytesTotal) return 'malformed description'
    // Refuse a snapshot at or below the commit index. Its file could replace this node's own
    // snapshot of that index, which has another digest.
    const covered = (): boolean => snapshot.index <= this.#setup.owner.status().commitIndex
    if (covered()) return ALREADY_COMMITTED
    // While lost entries are being repaired, every peer may send a snapshot, so accept only one at
    // a time. Otherwise only leaders send, and a new leader should not wait for its predecessor.
    if (this.isReceiving && this.#setup.owner.status().missing > 0) return this.#refuseLater()
    if (!this.isReceiving) this.#sink?.abort()
    if (this.#files.isBeingWritten(snapshot.index)) return this.#refuseLater()
    this.#sink = new FileSink({
      bytesTotal,
      present: sender?.ranges,
      isCovered: covered,
      open: (opened) => this.openTarget(snapshot, opened, bytesTotal > snapshot.bytes, sender),
      received: () => this.#setup.owner.received(from, snapshot),
      now: () => this.#setup.clock.now(),
    })
    return this.#sink
  }

  /**
   * Returns a sink that rejects a second sender only after a delay, since the first transfer may
   * take minutes. A leader that is rejected at once would start over with each heartbeat.
   */
  #refuseLater(): SnapshotSink {
    const hold = (done: () => void): void => {
      const refuse = (): void => {
        if (this.#files.writeListeners.delete(refuse)) done()
      }
      this.#files.writeListeners.add(refuse)
      this.#setup.clock.after(
        this.#files.isWriting ? this.#setup.limits.fullPeerPauseMs : 0,
        refuse,
      )
    }
    const refusal = 'this node was already writing a snapshot'
    return {
      refusal,
      chunk: (_offset, _bytes, done) => hold(() => done(false)),
      finish: (done) => hold(() => done(refusal)),
      abort: () => {},
    }
  }

  /** Opens the file for a peer's snapshot. `done` receives null if that is not possible now. */
  openTarget(
    target: SnapshotMeta,
    done: (file: TargetFile | null) => void,
    hasPages = false,
    sender?: SkippingSender,
  ): void {
    const { clock } = this.#setup
    if (this.#files.isBeingWritten(target.index)) return clock.soon(() => done(null))
    this.#files.beginWriting(target.index)
    const opened: Done<SnapshotWriter> = (error, receiving) => {
      if (receiving !== null && !hasPages) return done(this.#targetFile(receiving, target))
      if (receiving !== null) {
        const setup = { store: this.#files.store, interrupted: this.#files.interrupted, sender }
        const checkpoint = new CheckpointTarget(receiving, target.bytes, setup)
        return done(this.#targetFile(checkpoint, target))
      }
      this.#files.endWriting(target.index)
      this.#unreceived(error)
      done(null)
    }
    // Wait after the disk was full, or the snapshot would again take the space that the log needs.
    const waitMs = this.#receiveAgainAt - clock.now()
    if (waitMs <= 0) this.#files.store.receive(target.index, opened)
    else clock.after(waitMs, () => this.#files.store.receive(target.index, opened))
  }

  #targetFile(
    receiving: Pick<SnapshotWriter, 'write' | 'finish' | 'abort'>,
    target: SnapshotMeta,
  ): TargetFile {
    let isAborted = false
    return {
      write: (content, done) =>
        receiving.write(content, (error) => {
          // Ignore errors after an abort, which may close the file before a queued write begins.
          if (error !== null && !isAborted) this.#unreceived(error)
          done(error === null)
        }),
      finish: (done) =>
        receiving.finish(target, (error) => {
          if (error !== null) this.#unreceived(error)
          this.#files.endWriting(target.index)
          done(error === null)
        }),
      abort: () => {
        isAborted = true
        receiving.abort()
        this.#files.endWriting(target.index)
      },
    }
  }

  /** Handles a failure to store a peer's snapshot. On a full disk the node lags, but votes. */
  #unreceived(error: FileError | null): void {
    // A digest mismatch is the sender's fault, and no reason to stop.
    if (error?.code === 'DIGEST') return
    if (isDeleted(error)) return this.#files.logged(error, undefined)
    if (error === null || !DISK_FULL.has(error.code)) return this.#files.fail(error)
    this.#receiveAgainAt = this.#setup.clock.now() + this.#setup.limits.fullPeerPauseMs
    this.#files.logFull(error, 'this node cannot receive a snapshot and catch up')
  }
}
