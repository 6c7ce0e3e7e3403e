/**
 * Group commit: writes the core's records to the WAL. Batches are appended immediately. One sync
 * runs at a time, and covers everything appended before it began. `DurabilityGate` holds each
 * durable message until the earlier batches are on disk. Batch numbers here are the core's, not the
 * WAL's.
 */

import { assert } from '../../base/assert.js'
import { addUsage, NO_USAGE, removeUsage, type Usage } from '../../base/fair-quota.js'
import { Writer } from '../../base/varint.js'
import type { Effect } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import type { StepRecorder } from '../../diagnostics/trace/step-recorder.js'
import type { Limits } from './limits.js'
import type { CommunicatorPort } from './ports.js'
import type { DriverSetup } from './setup.js'

type HeldItem =
  | { readonly type: 'message'; readonly to: NodeId; readonly bytes: Uint8Array }
  | { readonly type: 'control'; readonly to: NodeId; readonly encode: () => Uint8Array }
  | { readonly type: 'release'; readonly through: Index; readonly snapshotIndex: Index }

/** The encoding buffer is reused for the next batch unless it has grown beyond this size. */
const REUSED_BYTES_MAX = 2 * 1024 * 1024

export class GroupCommit<M extends { readonly type: string }, R> {
  steps: StepRecorder<M, R> | null = null
  readonly gate: DurabilityGate<HeldItem>
  readonly #setup: DriverSetup<M, R>
  readonly #limits: Limits
  /** The number and size of the messages that wait for a WAL sync, by peer. */
  readonly #held = new Map<NodeId, Usage>()
  readonly #onSynced: () => void
  readonly #send: CommunicatorPort['send']
  #batch = new Writer()
  #syncing = false
  /** Whether a sync has begun since the last tick. */
  #hasSynced = false
  /** The last batch that needs a prompt sync, because it was appended without `deferSync`. */
  #urgentBatch = 0
  /** The last batch on disk, and the last one reported to the core. */
  #syncedBatch = 0
  #reportedBatch = 0
  #stopped = false

  /** Calls `ended` after each WAL sync. `takePersisted` then returns the last synced batch. */
  constructor(
    setup: DriverSetup<M, R>,
    limits: Limits,
    ended: () => void,
    send: CommunicatorPort['send'],
  ) {
    this.#send = send
    this.#setup = setup
    this.#limits = limits
    this.#onSynced = ended
    this.gate = new DurabilityGate((held) => this.#leave(held))
  }

  get unsyncedBatches(): number {
    return this.gate.emittedBatch - this.gate.durableBatch
  }

  append({ batch, records, deferSync, replacesLog }: Effect<M, R> & { type: 'Persist' }): void {
    const { core, protocol, ports, lastBatch } = this.#setup
    if (deferSync !== true) this.#urgentBatch = batch
    this.gate.emitted(batch)
    const bytes = protocol.encodeRecords(records, this.#batch.restart())
    // The WAL copies the bytes, so the buffer can be reused.
    ports.wal.append(lastBatch + batch, bytes, {
      lastIndex: protocol.lastIndexOf(records),
      shape: core.shape(),
      replacesLog,
      stateRecord: () => protocol.encodeRecords([core.stateRecord()]),
    })
    if (bytes.length > REUSED_BYTES_MAX) this.#batch = new Writer()
  }

  /**
   * Sends a message once all earlier batches are on disk. If too many messages wait for this peer,
   * drops the message, as the network could, and returns false. Without that limit:
   * 1. A sync hangs for seconds.
   * 2. A faulty replica keeps requesting batches that it claims to lack.
   * 3. Each response would wait here, with a megabyte of batches.
   */
  sendDurable(to: NodeId, bytes: Uint8Array): boolean {
    const held = this.#held.get(to) ?? NO_USAGE
    const { heldMessagesMax, heldBytesMax } = this.#limits
    // Always accept the first message, or one that is larger than the limit could never be sent.
    const isTooMuch = held.pieces > 0 && held.bytes + bytes.length > heldBytesMax
    if (held.pieces >= heldMessagesMax || isTooMuch) return false
    addUsage(this.#held, to, bytes.length)
    this.gate.pass({ type: 'message', to, bytes })
    return true
  }

  /** Sends a probe or receipt once all earlier batches are on disk, and encodes it only then. */
  sendControl(to: NodeId, encode: () => Uint8Array): void {
    if ((this.#held.get(to) ?? NO_USAGE).pieces >= this.#limits.heldMessagesMax) return
    addUsage(this.#held, to, 0)
    this.gate.pass({ type: 'control', to, encode })
  }

  /** Lets the WAL delete entries up to `through`, once the snapshot's log record is on disk. */
  release(through: Index): void {
    const { snapshotIndex } = this.#setup.core.status()
    this.gate.pass({ type: 'release', through, snapshotIndex })
  }

  /**
   * Starts a WAL sync if one is needed and none is running. A batch with `deferSync` is synced only
   * once a message or an urgent batch follows it, or a whole tick passes without a sync. Syncing it
   * earlier could delay a sync that a client is waiting for.
   */
  startSync(ticked: boolean): void {
    const { emittedBatch, durableBatch, held } = this.gate
    const isCalm = ticked && !this.#hasSynced
    if (ticked) this.#hasSynced = false
    const waitedFor = this.#urgentBatch > durableBatch || held > 0 || isCalm
    if (this.#syncing || emittedBatch <= durableBatch || !waitedFor) return
    this.#syncing = true
    this.#hasSynced = true
    const { ports, lastBatch } = this.#setup
    ports.wal.sync((walBatch) => this.#synced(walBatch - lastBatch))
  }

  /** Returns the last batch on disk if it was not returned before, otherwise null. */
  takePersisted(): number | null {
    if (this.#syncedBatch <= this.#reportedBatch) return null
    this.#reportedBatch = this.#syncedBatch
    return this.#syncedBatch
  }

  /** Ignores later sync completions, so the messages that wait for the disk are never sent. */
  stop(): void {
    this.#stopped = true
  }

  #synced(batch: number): void {
    if (this.#stopped) return
    this.steps?.synced(batch)
    this.#syncing = false
    this.#syncedBatch = Math.max(this.#syncedBatch, batch)
    this.gate.durable(batch)
    this.#onSynced()
  }

  #leave(held: HeldItem): void {
    const { wal } = this.#setup.ports
    if (held.type === 'release') return wal.release(held.through, held.snapshotIndex)
    removeUsage(this.#held, held.to, held.type === 'message' ? held.bytes.length : 0)
    if (held.type === 'control') return this.#send(held.to, held.encode())
    this.steps?.sent(held.to, held.bytes)
    this.#send(held.to, held.bytes)
  }
}

/**
 * Holds messages back until every batch emitted before them is on disk. A held message counts as
 * sent: it is never changed or withdrawn, whatever the core decides later, and its delay is no
 * different from a slow network. Messages leave in the order of their emission.
 */
export class DurabilityGate<T> {
  readonly #leave: (item: T) => void
  /** The last batch that the core emitted, and the last one on disk. */
  emittedBatch = 0
  durableBatch = 0
  #held: { readonly batch: number; readonly item: T }[] = []
  /** Index of the first item in `#held` that has not been released. */
  #head = 0

  constructor(leave: (item: T) => void) {
    this.#leave = leave
  }

  get held(): number {
    return this.#held.length - this.#head
  }

  emitted(batch: number): void {
    assert(batch > this.emittedBatch, 'batches only grow')
    this.emittedBatch = batch
  }

  /** Releases the item once all batches emitted so far are on disk, immediately if they are. */
  pass(item: T): void {
    if (this.emittedBatch <= this.durableBatch) this.#leave(item)
    else this.#held.push({ batch: this.emittedBatch, item })
  }

  /** Records that all batches up to `batch` are on disk, and releases what waited for them. */
  durable(batch: number): void {
    assert(batch <= this.emittedBatch, 'a batch is durable only after it was emitted')
    if (batch <= this.durableBatch) return
    this.durableBatch = batch
    while (this.#head < this.#held.length) {
      const next = this.#held[this.#head]
      if (next === undefined || next.batch > batch) break
      this.#head++
      this.#leave(next.item)
    }
    if (this.#head === this.#held.length) {
      this.#held = []
      this.#head = 0
    } else if (this.#head > 1_024 && this.#head * 2 > this.#held.length) {
      this.#held = this.#held.slice(this.#head)
      this.#head = 0
    }
  }
}
