/**
 * Streams this member's state to a client as a backup file, as fast as the client reads. Nothing is
 * written to disk, only a few chunks are in memory, and writes continue meanwhile.
 */
import { createHash } from 'node:crypto'
import { setImmediate as nextLoop } from 'node:timers/promises'
import type { SnapshotResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { type BackupOrigin, exportStore } from '../../machine/backup/export.js'
import type { FrozenStore } from '../../machine/kv/frozen.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { ServerStream } from '../../rpc/types.js'
import { BackupRecord, type LastBackups } from './backup-record.js'
import { ETCD_VERSION } from './version.js'

/** Yields chunks of the file, null while it does other work, and the file's size once known. */
export type BackupSteps = Generator<Uint8Array | number | null, undefined>

/** Exports the store as an etcd database file, in its state at the generator's first step. */
export function* storeBackup(kv: { freeze(): FrozenStore }, origin: BackupOrigin): BackupSteps {
  const store = kv.freeze()
  try {
    return yield* exportStore(store, origin)
  } finally {
    store.close()
  }
}

export type BackupStream = Pick<
  ServerStream<unknown, SnapshotResponse>,
  'write' | 'onDrain' | 'onClose' | 'end' | 'fail'
>

/** Maximum number of concurrent backups. Each one keeps old versions of the store in memory. */
const BACKUPS_MAX = 2
/** A client that does not read for this long is disconnected, because its backup holds memory. */
const STALL_MS_MAX = 60_000
/** How long a backup may work before it yields to the event loop. */
export const SLICE_MS = 4
/** How long a client has after the last byte to verify a backup and report the result. */
export const REPORT_MS_MAX = 600_000
const CUT_OFF = 'it was not read to its end'

export class Backups {
  readonly record: BackupRecord = new BackupRecord()
  readonly #source: () => BackupSteps
  #open = 0
  /** When the last backup from this member was saved (monotonic ms). */
  #savedAt: number | null = null
  #unreported: NodeJS.Timeout | undefined

  constructor(source: () => BackupSteps) {
    this.#source = source
  }

  /** Seconds since a backup was saved from this member; null if none was since startup. */
  get ageSeconds(): number | null {
    return this.#savedAt === null ? null : (performance.now() - this.#savedAt) / 1_000
  }

  /**
   * Records a backup's outcome (`error` is null if saved). `isSource` is true if this member served
   * the file.
   */
  ended(error: string | null, isSource = true): void {
    clearTimeout(this.#unreported)
    if (error === null && isSource) this.#savedAt = performance.now()
    this.record.ended(error)
  }

  /**
   * Called when a client disconnects without reporting a result. Its backup counts as failed if the
   * backup record is still `before` after a timeout. The client may yet report to another member.
   */
  abandoned(before: LastBackups): void {
    if (this.record.last === before) this.#awaitReport(() => this.record.last === before)
  }

  /**
   * Yields a backup's chunks and hash to a reader in this process. `check` throws to stop early.
   */
  async *read(check: () => void): AsyncGenerator<Uint8Array, void> {
    if (this.#open >= BACKUPS_MAX) throw tooMany()
    this.#open++
    try {
      const hash = createHash('sha256')
      for (const step of this.#source()) {
        if (ArrayBuffer.isView(step)) {
          hash.update(step)
          // Copied, because chunks may share memory and the reader may retain them.
          yield new Uint8Array(step)
        } else await nextLoop()
        check()
      }
      yield hash.digest()
    } finally {
      this.#open--
    }
  }

  /**
   * Streams a backup. It counts as saved once it is sent, unless the client will report the result
   * (`isReported`).
   */
  send(stream: BackupStream, isReported = false): void {
    if (this.#open >= BACKUPS_MAX) return stream.fail(tooMany())
    this.#open++
    const steps = this.#source()
    const sending = new Sending(stream, steps)
    const before = this.record.last
    // Yield first: a fast client drains within the same turn, and would hog the event loop.
    stream.onDrain(() => setImmediate(() => sending.goOn()))
    stream.onClose((error) => {
      sending.stop()
      steps.return(undefined)
      this.#open--
      if (!isReported) this.#sent(error)
      // Wait for the client's report, unless it gave up and its report arrived before the close.
      else if (error === null || this.record.last === before) this.#awaitReport()
    })
    sending.goOn()
  }

  /** Records a backup whose client sends no report. Success does not clear a reported failure. */
  #sent(error: RpcError | null): void {
    const { savedAtMs, failedAtMs, error: before } = this.record.last
    if (error !== null) this.ended(`${CUT_OFF}: ${error.message}`)
    else if (failedAtMs <= savedAtMs || before.startsWith(CUT_OFF)) this.ended(null)
  }

  #awaitReport(isMissing = () => true): void {
    clearTimeout(this.#unreported)
    const error = 'the command that saved it exited without a result'
    this.#unreported = setTimeout(() => isMissing() && this.ended(error), REPORT_MS_MAX).unref()
  }
}

class Sending {
  readonly #stream: BackupStream
  readonly #steps: BackupSteps
  readonly #hash = createHash('sha256')
  #bytesLeft = 0
  #over = false
  #stalled: NodeJS.Timeout | undefined

  constructor(stream: BackupStream, steps: BackupSteps) {
    this.#stream = stream
    this.#steps = steps
  }

  stop(): void {
    this.#over = true
    clearTimeout(this.#stalled)
  }

  /** Resumes sending. An error fails only the backup, not the node. */
  goOn(): void {
    try {
      this.#goOn()
    } catch (error) {
      this.#stream.fail(new RpcError(Code.INTERNAL, `quorate: the snapshot failed: ${error}`))
    }
  }

  /** Sends until the stream is full or the time slice ends. */
  #goOn(): void {
    clearTimeout(this.#stalled)
    const until = performance.now() + SLICE_MS
    while (!this.#over) {
      if (!this.#step()) {
        this.#stalled = setTimeout(() => this.#stream.fail(tooSlow()), STALL_MS_MAX)
        return
      }
      if (performance.now() > until) {
        setImmediate(() => this.goOn())
        return
      }
    }
  }

  /** Runs one export step. Returns false if the stream is full, so the client has to read first. */
  #step(): boolean {
    const { done, value } = this.#steps.next()
    if (done === true) {
      this.#respond(this.#hash.digest())
      this.#stream.end()
      this.stop()
      return true
    }
    if (value === null) return true
    if (typeof value === 'number') {
      this.#bytesLeft = value
      return true
    }
    this.#bytesLeft = Math.max(0, this.#bytesLeft - value.length)
    this.#hash.update(value)
    return this.#respond(value)
  }

  #respond(blob: Uint8Array): boolean {
    const remainingBytes = this.#bytesLeft
    return this.#stream.write({ header: undefined, remainingBytes, blob, version: ETCD_VERSION })
  }
}

function tooMany(): RpcError {
  const text = `quorate: ${BACKUPS_MAX} snapshots are already being read from this member`
  return new RpcError(Code.RESOURCE_EXHAUSTED, text)
}

function tooSlow(): RpcError {
  const text = `quorate: nothing of the snapshot was read for ${STALL_MS_MAX / 1_000} s`
  return new RpcError(Code.RESOURCE_EXHAUSTED, text)
}
