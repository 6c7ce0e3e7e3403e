/** The dependencies and limits that a replica's snapshot writer and receiver share. */
import type { CoreStatus, SnapshotMeta } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Surroundings } from '../surroundings.js'

/** The core that the snapshots belong to. */
export interface SnapshotOwner {
  status(): Pick<
    CoreStatus,
    'commitIndex' | 'snapshotIndex' | 'isLogFull' | 'snapshotBytesExpected' | 'missing'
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
   * The same for a peer's snapshot, the longest wait of a second sender, and the silence after which
   * that one replaces the first. It is shorter than the time that a sender waits (`snapshotStallMs`).
   */
  readonly fullPeerPauseMs: number
}

export const SNAPSHOT_LIMITS: SnapshotLimits = {
  write: { bytes: 1024 * 1024, ms: 3 },
  awaitedWrite: { bytes: 2 * 1024 * 1024, ms: 6 },
  fullPauseMs: 10_000,
  fullPeerPauseMs: 8_000,
}

export interface SnapshotSetup extends Surroundings {
  readonly owner: SnapshotOwner
  readonly limits: SnapshotLimits
}
