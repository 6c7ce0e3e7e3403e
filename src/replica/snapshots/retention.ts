/**
 * Deletes a replica's old snapshots. It keeps the snapshot that the log on disk refers to, and the
 * previous snapshot as a fallback. PBFT also keeps all snapshots from the stable checkpoint on. Log
 * entries that are retained only for lagging peers do not keep a snapshot.
 */
import type { CoreStatus } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import type { MachinePort } from '../driver/ports.js'
import type { SnapshotFiles } from './files.js'

interface SnapshotRetentionSetup {
  readonly files: Pick<SnapshotFiles, 'removeBelow'>
  readonly queue: Pick<MachinePort, 'inOrder'>
  readonly status: () => CoreStatus
  readonly isRaft: boolean
  /** The index of the snapshot that the log refers to at startup. Opening the log has synced it. */
  readonly snapshotIndex: Index
}

export class SnapshotRetention {
  /** The log on disk needs no snapshot below this index. */
  neededIndex: Index
  readonly #setup: SnapshotRetentionSetup
  /** The index of the core's snapshot when the log was last truncated. */
  #previousSnapshot: Index

  constructor(setup: SnapshotRetentionSetup) {
    this.#setup = setup
    this.#previousSnapshot = setup.snapshotIndex
    this.neededIndex = setup.isRaft ? setup.snapshotIndex : 0
  }

  /** Deletes old snapshots, now that the log on disk refers to the snapshot at `snapshotIndex`. */
  logReleased(snapshotIndex: Index): void {
    const { files, queue, status, isRaft } = this.#setup
    if (isRaft && snapshotIndex === this.#previousSnapshot) return
    const stable = status().firstIndex - 1
    const needed = isRaft ? snapshotIndex : Math.min(snapshotIndex, stable)
    this.neededIndex = needed
    const keepFrom = Math.min(this.#previousSnapshot, needed)
    this.#previousSnapshot = snapshotIndex
    // Queue the deletion behind the state machine's work: a pending Restore still needs its file.
    queue.inOrder(() => files.removeBelow(keepFrom))
  }

  /** Deletes the older snapshot that is kept in case the newest one is corrupted. */
  removeFallback(done: () => void): void {
    const { files, queue } = this.#setup
    const { neededIndex } = this
    queue.inOrder(() => files.removeBelow(neededIndex, done))
  }
}
