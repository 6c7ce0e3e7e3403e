/** Batched reads that the process holding a data directory serves to the other processes. */
import type { Query } from './direct.js'
import type { Entry } from './store.js'

export interface HolderStore {
  /** Resolves with null if the caller must use a request instead. Hangs if the holder is frozen. */
  read(batch: ReadBatch): Promise<BatchResponse | null>
}

/** Queries of one snapshot. None of them has a byte budget. */
export interface ReadBatch {
  /** The key prefix of the tables, as a Latin-1 string with one character per byte. */
  readonly prefix: string
  readonly queries: readonly Query[]
  /** 0 lets the holder choose the latest, or an older one if `isStale` or `revisionMin` allows. */
  readonly revision: number
  /** Any revision is acceptable. */
  readonly isStale: boolean
  /** This revision or any later one is acceptable, provided that the node has a leader. */
  readonly revisionMin: number
  /** The timeout for confirming the revision with the leader. */
  readonly timeoutMs: number
}

export interface BatchResponse {
  readonly revision: number
  /** The holder chose the revision, and it includes everything committed before the batch. */
  readonly isConfirmed: boolean
  /** One result per query, in order. */
  readonly results: readonly (readonly Entry[])[]
}
