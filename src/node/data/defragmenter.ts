/**
 * Returns the memory and disk space that compactions have freed to the system: on request, and
 * automatically once the store has shrunk and is not growing again.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Index } from '../../consensus/ids.js'
import { ASK_FOR_SNAPSHOT } from '../../machine/kv/alarm-commands.js'
import { CommandTag } from '../../machine/kv/commands.js'
import type { KvMachine } from '../../machine/kv/kv-machine.js'
import { Code, RpcError } from '../../rpc/status.js'
import { notExecuted } from '../../server/errors.js'
import type { EtcdBackend } from '../../server/etcd/backend.js'
import { etcdError, notServing } from '../../server/etcd/errors.js'
import type { MemoryWatch } from '../host/memory.js'
import type { RunningReplica } from '../local-replica.js'
import type { Node } from '../node.js'
import type { DiskGuard } from './disk-guard.js'

const POLL_MS = 10
/** How long a defragmentation waits for a command to commit before it continues locally. */
const ORDER_MS_MAX = 2_000
/** Time for the other replicas to learn of a snapshot request before its index is reached. */
const NOTICE_MS = 150
const UNANSWERED_MAX = 64
/** The longest wait for reads that began before the compaction. Their data is freed later. */
const READERS_MS_MAX = 30_000
const WORK_MS_MAX = 30 * 60_000
/** A store counts as shrunk once it is below its peak by this fraction and this many bytes. */
const SHRUNK_SHARE = 1 / 4
const SHRUNK_BYTES_MIN = 4 * 1024 * 1024
/**
 * A store is quiet if, within QUIET_MS, its size changes by less than this fraction of the amount
 * by which it has shrunk.
 */
const QUIET_SHARE = 1 / 64
const QUIET_MS = 10_000
/** A no-op command, which only lists the alarms. */
const NO_CHANGE = Uint8Array.of(CommandTag.ALARM)

export interface DefragmenterParts {
  readonly kv: KvMachine
  readonly node: Node
  readonly backend: EtcdBackend
  readonly disk: DiskGuard
  readonly memory: MemoryWatch
  /** Starts to free the garbage of the store, keeping no memory in reserve. */
  readonly collect: () => void
}

export class Defragmenter {
  readonly #parts: DefragmenterParts
  #current: Promise<void> | null = null
  /**
   * The next defragmentation, shared by all new callers. They cannot share the current one, which
   * may have begun before their compaction.
   */
  #next: Promise<void> | null = null
  /** The store's largest size since the last defragmentation, or -1 before the first check. */
  #peakBytes = -1
  #quiet = { since: 0, bytesHeld: 0 }
  /** The compact revision when the last defragmentation began. */
  #compactRevision = -1
  #unanswered = 0

  constructor(parts: DefragmenterParts) {
    this.#parts = parts
  }

  /** Resolves when the space has been released. Throws RpcError. */
  defragment(): Promise<void> {
    if (this.#current === null) {
      this.#current = this.#run().finally(() => {
        this.#current = null
      })
      return this.#current
    }
    const again = (): Promise<void> => {
      this.#next = null
      return this.defragment()
    }
    this.#next ??= this.#current.then(again, again)
    return this.#next
  }

  /** Waits for a compaction's cleanup, and defragments if it freed much. Throws RpcError. */
  async finishCompaction(): Promise<void> {
    const { kv, disk } = this.#parts
    await this.#collect()
    // Ignore a failed defragmentation: it is logged, and the compaction has still succeeded.
    if (disk.isFull || this.#hasShrunk(kv.bytesHeld)) await this.defragment().catch(() => {})
  }

  /** Defragments if the store has shrunk or space is short. Call this twice a second. */
  tick(now: number): void {
    const { kv, disk, memory } = this.#parts
    const { bytesHeld, compactRevision } = kv
    this.notePeak()
    const grown = bytesHeld - this.#quiet.bytesHeld
    if (kv.collectable || Math.abs(grown) > QUIET_SHARE * (this.#peakBytes - bytesHeld))
      this.#quiet = { since: now, bytesHeld }
    if (this.#current !== null || kv.collectable || compactRevision < 0) return
    const isNew = compactRevision !== this.#compactRevision
    const isUrgent = isNew && (disk.isFull || memory.isLow(0))
    if (isUrgent || (this.#hasShrunk(bytesHeld) && now - this.#quiet.since >= QUIET_MS))
      this.defragment().catch(() => {})
  }

  /** Updates the store's peak size. Call this before each compaction, which shrinks the store. */
  notePeak(): void {
    const { kv, disk } = this.#parts
    // After a restart, estimate the peak from the files, which take up to twice the store's size.
    if (this.#peakBytes < 0) this.#peakBytes = disk.usedBytes.snapshots / 2
    this.#peakBytes = Math.max(this.#peakBytes, kv.bytesHeld)
  }

  #hasShrunk(bytesHeld: number): boolean {
    return this.#peakBytes - bytesHeld >= Math.max(SHRUNK_BYTES_MIN, SHRUNK_SHARE * this.#peakBytes)
  }

  async #run(): Promise<void> {
    const {
      kv,
      disk,
      memory,
      node: { log },
    } = this.#parts
    const began = performance.now()
    try {
      // Catch up first, since the compaction may have been sent to another member.
      await this.#order(NO_CHANGE)
      this.#compactRevision = kv.compactRevision
      await this.#collect()
      this.#peakBytes = kv.bytesHeld
      await this.#replaceFiles().finally(() => memory.collect())
    } catch (error) {
      log.warn({ error: error instanceof Error ? error.message : error }, 'failed to defragment')
      throw error
    }
    const ms = Math.round(performance.now() - began)
    const diskBytes = disk.usedBytes.log + disk.usedBytes.snapshots
    log.info({ storeBytes: kv.bytesHeld, diskBytes, ms }, 'finished defragmenting')
  }

  async #collect(): Promise<void> {
    const { kv, collect } = this.#parts
    const end = performance.now() + READERS_MS_MAX
    await this.#until(() => !kv.isHeldBack || performance.now() > end)
    collect()
    await this.#until(() => !kv.collectable)
  }

  /** Requests a snapshot, then deletes the older ones and the log before it. */
  async #replaceFiles(): Promise<void> {
    const { kv, disk } = this.#parts
    const { snapshots } = this.#running
    const { certifiesState } = this.#parts.node.protocol
    const { pages } = kv.space
    if (disk.isFull) await this.#removeOlder()
    // Rewrite page files only if there is space, since old and new files briefly coexist.
    if (pages !== null) pages.isDefragmenting = disk.spareBytes > pages.memoryBytes
    try {
      const wanted = await (certifiesState ? this.#askReplicas() : this.#nextIndex())
      disk.snapshotWanted = wanted
      const { lastUnwritten } = snapshots.writer
      await this.#until(() => {
        const unwritten = snapshots.writer.lastUnwritten
        if (unwritten !== lastUnwritten && (unwritten?.index ?? 0) >= wanted) throw this.#noSpace()
        if (this.#running.neededSnapshot >= wanted) return true
        snapshots.writer.endPause()
        if (certifiesState) this.#advance(wanted)
        return false
      })
    } finally {
      disk.snapshotWanted = 0
      if (pages !== null) pages.isDefragmenting = false
    }
    await this.#removeOlder()
  }

  /**
   * Commits a no-op, and returns an index for the new snapshot. An index has only one snapshot, and
   * the current index may already have one that contains garbage.
   */
  async #nextIndex(): Promise<Index> {
    await this.#order(NO_CHANGE)
    return this.#running.machine.appliedIndex
  }

  /** Asks all PBFT replicas to snapshot the compacted store, and returns the snapshot's index. */
  async #askReplicas(): Promise<Index> {
    const { kv } = this.#parts
    const asked = (): Index | null => {
      const { index = 0, compactRevision = -1 } = kv.space.snapshotAsked ?? {}
      return compactRevision >= this.#compactRevision ? index : null
    }
    if (asked() === null) {
      await this.#order(ASK_FOR_SNAPSHOT)
      const { votes } = this.#parts.node.requests
      if (asked() === null && votes.areEnabled) {
        const end = performance.now() + ORDER_MS_MAX
        void votes.cast('snapshot', this.#compactRevision)
        await this.#until(() => asked() !== null || performance.now() > end)
      }
      await sleep(NOTICE_MS)
    }
    // If the request did not take effect, for lack of a client key or of votes, this replica writes
    // the snapshot alone.
    return asked() ?? this.#running.machine.appliedIndex
  }

  /**
   * Submits no-ops to reach the next checkpoint, since certified snapshots are written only there.
   * It does not wait for the replies, as slow commands may be ordered between the no-ops.
   */
  #advance(wanted: Index): void {
    const { backend, node } = this.#parts
    const { snapshots, driver } = this.#running
    if (snapshots.files.isWriting || driver.coreStatus.snapshotIndex >= wanted) return
    if (node.status.leaderlessMs > backend.commandTimeoutMs)
      throw etcdError({ type: 'NotLeader', leader: null })
    if (this.#unanswered >= UNANSWERED_MAX) return
    this.#unanswered++
    void this.#submit(NO_CHANGE, backend.commandTimeoutMs).finally(() => this.#unanswered--)
  }

  async #order(command: Uint8Array): Promise<void> {
    if (this.#parts.node.status.leaderlessMs === 0) await this.#submit(command, ORDER_MS_MAX)
  }

  /** Submits a no-op command. A PBFT replica without a client key submits an empty vote instead. */
  #submit(command: Uint8Array, timeoutMs: number): Promise<unknown> {
    const { backend, node } = this.#parts
    const isVoter = node.protocol.submitting.refusal !== undefined && node.requests.votes.areEnabled
    return isVoter ? node.requests.votes.abstain(timeoutMs) : backend.submit(command, timeoutMs)
  }

  async #removeOlder(): Promise<void> {
    let isDone = false
    this.#running.removeOlderSnapshots(() => {
      isDone = true
    })
    await this.#until(() => isDone && !this.#running.isRemovingLog)
    await this.#parts.disk.measure()
  }

  async #until(isDone: () => boolean): Promise<void> {
    for (const end = performance.now() + WORK_MS_MAX; !isDone(); await sleep(POLL_MS)) {
      if (this.#parts.node.replica.running === null) throw notServing()
      if (performance.now() > end)
        throw new RpcError(Code.UNAVAILABLE, 'etcdserver: request timed out')
    }
  }

  get #running(): RunningReplica {
    const { running } = this.#parts.node.replica
    if (running === null) throw notServing()
    return running
  }

  #noSpace(): RpcError {
    const advice = this.#parts.kv.space.needsWrite
      ? 'the last revision keeps its deleted keys for watches, so disarm the alarm, put one key, then compact'
      : 'free some space on it, or delete more keys, then compact'
    return notExecuted(
      Code.FAILED_PRECONDITION,
      `quorate: a new snapshot does not fit on the disk beside the old one: ${advice} and defragment again`,
    )
  }
}
