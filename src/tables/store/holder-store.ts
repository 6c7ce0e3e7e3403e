/** Batched reads that the process holding a data directory serves to the other processes. */
import type { Query } from './direct.js'
import type { Entry } from './store.js'

export interface HolderStore {
  /** Resolves with null if the caller must use etcd's API instead. Hangs if the node is frozen. */
  read(batch: ReadBatch): Promise<BatchResponse | null>
}

/** Reads that must all see the same revision. None of them has a byte budget. */
export interface ReadBatch {
  /** The key prefix of the tables, as a Latin-1 string with one character per byte. */
  readonly prefix: string
  readonly queries: readonly Query[]
  /**
   * The revision to read. If 0, the serving process chooses the latest one, or an older one if
   * `isStale` or `revisionMin` allows that.
   */
  readonly revision: number
  /** True if any revision is acceptable, however stale. */
  readonly isStale: boolean
  /** This revision or any later one is acceptable, provided that the node has a leader. */
  readonly revisionMin: number
  /** The timeout for confirming the revision with the leader. */
  readonly timeoutMs: number
}

export interface BatchResponse {
  readonly revision: number
  /** True if the serving process chose the revision, and it includes all earlier commits. */
  readonly isConfirmed: boolean
  /** One result per query, in order. */
  readonly results: readonly (readonly Entry[])[]
}
