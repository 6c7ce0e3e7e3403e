/**
 * Backups: this member's state as a file of etcd, sent as fast as the client reads. Nothing is
 * written to disk, a few blobs are in memory, and writes continue meanwhile.
 */
import { createHash } from 'node:crypto'
import type { SnapshotResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { exportStore, type Origin } from '../../machine/backup/export.js'
import type { FrozenStore } from '../../machine/kv/frozen.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { ServerStream } from '../../rpc/types.js'
import { ETCD_VERSION } from './version.js'

export interface BackupSource {
  /** Returns a view that is closed after it was read. */
  freeze(): FrozenStore
  origin(): Origin
}

export type BackupStream = Pick<
  ServerStream<unknown, SnapshotResponse>,
  'write' | 'onDrain' | 'onClose' | 'end' | 'fail'
>

/** Maximum number of backups at once, as each keeps garbage in memory. */
const BACKUPS_MAX = 2
/** Time after which a client that does not read is disconnected, for the same reason. */
const STALL_MS_MAX = 60_000
/** Length of a slice, after which other work gets its turn. */
const SLICE_MS = 4

export class Backups {
  readonly #source: BackupSource
  #open = 0
  /** When the last complete backup ended (monotonic ms). */
  #endedAt: number | null = null

  constructor(source: BackupSource) {
    this.#source = source
  }

  /**
   * Seconds since the last complete backup, or null if there was none since the start of the
   * process.
   */
  get ageSeconds(): number | null {
    return this.#endedAt === null ? null : (performance.now() - this.#endedAt) / 1_000
  }

  send(stream: BackupStream): void {
    if (this.#open >= BACKUPS_MAX) return stream.fail(tooMany())
    this.#open++
    const store = this.#source.freeze()
    const sending = new Sending(stream, exportStore(store, this.#source.origin()))
    // A fast client drains the stream within the same turn, which would then get slice after slice.
    stream.onDrain(() => setImmediate(() => sending.goOn()))
    stream.onClose((error) => {
      sending.stop()
      store.close()
      this.#open--
      if (error === null) this.#endedAt = performance.now()
    })
    sending.goOn()
  }
}

/** One backup that is being sent. */
class Sending {
  readonly #stream: BackupStream
  readonly #steps: ReturnType<typeof exportStore>
  readonly #hash = createHash('sha256')
  #bytesLeft = 0
  #over = false
  #stalled: NodeJS.Timeout | undefined

  constructor(stream: BackupStream, steps: ReturnType<typeof exportStore>) {
    this.#stream = stream
    this.#steps = steps
  }

  stop(): void {
    this.#over = true
    clearTimeout(this.#stalled)
  }

  /** Continues. An error in a backup does not affect the node. */
  goOn(): void {
    try {
      this.#goOn()
    } catch (error) {
      this.#stream.fail(new RpcError(Code.INTERNAL, `quorate: the snapshot failed: ${error}`))
    }
  }

  /** Continues until the client has enough for now or the slice ends. */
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

  /** Returns false if the client has to read first. */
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
    this.#bytesLeft -= value.length
    this.#hash.update(value)
    return this.#respond(value)
  }

  #respond(blob: Uint8Array): boolean {
    const remainingBytes = this.#bytesLeft
    return this.#stream.write({ header: undefined, remainingBytes, blob, version: ETCD_VERSION })
  }
}

function tooMany(): RpcError {
  const text = `quorate: ${BACKUPS_MAX} snapshots are being read from this member already`
  return new RpcError(Code.RESOURCE_EXHAUSTED, text)
}

function tooSlow(): RpcError {
  const text = `quorate: nothing of the snapshot was read for ${STALL_MS_MAX / 1_000} s`
  return new RpcError(Code.RESOURCE_EXHAUSTED, text)
}
