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
   * Limits one slice of snapshot writing, which blocks the event loop for some milliseconds and
   * takes several of its turns. Time is limited too, since keys that changed after the last
   * compaction are visited twice but written once.
   */
  readonly write: { readonly bytes: number; readonly ms: number }
  /** The larger limits that apply while clients wait for the snapshot. */
  readonly awaitedWrite: SnapshotLimits['write']
  /** The retry delay after the disk was full, since each attempt briefly fills it again. */
  readonly fullPauseMs: number
  /**
   * The retry delay for a peer's snapshot. Also the longest wait of a second sender, and the
   * silence after which it replaces the first. Shorter than a sender's timeout (`snapshotStallMs`).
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
