/**
 * Receives a snapshot that a leader streams. A chunk that arrives before the file is open waits,
 * and the next chunk is not delivered until then.
 */
import { concat } from '../../base/bytes.js'
import type { TargetFile } from '../state-transfer/fetcher.js'
import type { PresentRanges } from './present-ranges.js'

/** Receives one snapshot from a peer. Its chunks arrive in order, and have been checked. */
export interface SnapshotSink {
  /** Why the sink rejects every chunk, if that is known from the start. */
  readonly refusal?: string
  /** Stores a chunk. `bytes` stays valid, and the next chunk waits, until `done` is called. */
  chunk(offset: number, bytes: Uint8Array, done: (ok: boolean) => void): void
  /**
   * Verifies and syncs the snapshot once all bytes have arrived. `done` receives null on success,
   * and otherwise the reason for refusing the snapshot.
   */
  finish(done: (problem: string | null) => void): void
  /**
   * The sender has failed or sent invalid data: discard what was received. May be called while a
   * chunk is processed, but not after `finish`.
   */
  abort(): void
}

/** The sender of a snapshot, if it can skip the files that this node has. */
export interface SkippingSender {
  /** The byte ranges to skip: all that were passed to `present`. */
  readonly ranges: PresentRanges
  /** Tells the sender to skip a range. Called before the file list's last chunk is acknowledged. */
  present(offset: number, bytes: number): void
  /** Sends a keep-alive while local files are verified, which may outlast the sender's timeout. */
  verifying(): void
}

export const ALREADY_COMMITTED = 'everything in it is committed on this node already'

interface SinkSetup {
  readonly bytesTotal: number
  readonly present: PresentRanges | undefined
  isCovered(): boolean
  open(opened: (file: TargetFile | null) => void): void
  received(): void
  now(): number
}

export class FileSink implements SnapshotSink {
  readonly #bytesTotal: number
  readonly #isCovered: () => boolean
  readonly #received: () => void
  readonly #now: () => number
  readonly #present: PresentRanges | undefined
  #file: TargetFile | null = null
  #waiting: (() => void) | null = null
  #bytes = 0
  #isOver = false
  #isFinishing = false
  /** When the sink began to wait for the next chunk. Null while it is busy with the file. */
  #idleSince: number | null = null

  constructor({ bytesTotal, isCovered, open, received, now, present }: SinkSetup) {
    this.#now = now
    this.#present = present
    this.#bytesTotal = bytesTotal
    this.#isCovered = isCovered
    this.#received = received
    open((file) => {
      if (this.#isOver) return file?.abort()
      this.#file = file
      this.#isOver = file === null
      this.#idleSince = now()
      this.#waiting?.()
    })
  }

  /** Whether the transfer is in progress, and its sender was active within `silentMsMax`. */
  isActive(silentMsMax: number): boolean {
    if (this.#isOver) return this.#isFinishing
    return this.#idleSince === null || this.#now() - this.#idleSince < silentMsMax
  }

  /** The number of bytes still to come, or null once the transfer has ended. */
  get bytesMissing(): number | null {
    return this.#isOver ? null : this.#bytesTotal - this.#bytes
  }

  chunk(offset: number, bytes: Uint8Array, done: (ok: boolean) => void): void {
    if (this.#isOver || offset !== this.#bytes) return done(false)
    if (this.#file === null) {
      const kept = concat([bytes])
      this.#waiting = () => this.chunk(offset, kept, done)
      return
    }
    this.#bytes += bytes.length
    this.#idleSince = null
    this.#file.write(bytes, (ok) => {
      this.#idleSince = this.#now()
      this.#bytes = this.#present?.skip(this.#bytes) ?? this.#bytes
      done(ok)
    })
  }

  finish(done: (problem: string | null) => void): void {
    if (this.#isOver) return done('the transfer was abandoned')
    if (this.#file === null) {
      this.#waiting = () => this.finish(done)
      return
    }
    // Check the commit index again. By now this node may have written its own snapshot with the
    // same file name, and the log refers to that file.
    if (this.#isCovered()) {
      this.abort()
      return done(ALREADY_COMMITTED)
    }
    this.#isOver = true
    this.#isFinishing = true
    this.#file.finish((ok) => {
      this.#isFinishing = false
      if (ok) this.#received()
      done(
        ok
          ? null
          : 'the received data is not the snapshot that was announced, or could not be stored',
      )
    })
  }

  abort(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#file?.abort()
  }
}
