/** The dependencies and limits that a replica's snapshot writer and receiver share. */
import type { CoreStatus, SnapshotMeta } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Surroundings } from '../surroundings.js'

export interface SnapshotOwner {
  status(): Pick<
    CoreStatus,
    'commitIndex' | 'snapshotIndex' | 'isLogFull' | 'snapshotBytesExpected' | 'missing'
  >
  /** Reports that a snapshot from a peer is on disk and verified. */
  received(from: NodeId, snapshot: SnapshotMeta): void
}

export interface SnapshotLimits {
  /**
   * The size and time limits of one slice of snapshot writing. A slice blocks the event loop for
   * some milliseconds, and writing it takes several loop iterations. Time needs its own limit,
   * since keys that changed after the last compaction are visited twice but written once.
   */
  readonly write: { readonly bytes: number; readonly ms: number }
  /** The larger limits of one slice of snapshot writing while a full log blocks clients. */
  readonly awaitedWrite: SnapshotLimits['write']
  /** The delay before a snapshot is retried on a full disk, as each attempt fills it again. */
  readonly fullPauseMs: number
  /**
   * The delay before a peer's snapshot is received again after a full disk. A second sender also
   * waits at most this long, and replaces a first sender that has been silent for this long. It
   * must be shorter than a sender's timeout (`snapshotStallMs`).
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
