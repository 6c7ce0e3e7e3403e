/** What the holder of a directory offers to the tables of its other processes besides etcd's API. */
import type { Query } from './direct.js'
import type { Entry } from './store.js'

export interface HolderStore {
  /** Resolves with null if a request has to get the answer or the reason. A frozen holder leaves it open. */
  read(batch: ReadBatch): Promise<BatchAnswer | null>
}

/** Queries of one snapshot. None has a budget. */
export interface ReadBatch {
  /** One character for each byte. */
  readonly prefix: string
  readonly queries: readonly Query[]
  /** 0 if the holder chooses it. It then has all that is committed, unless the next two allow less. */
  readonly revision: number
  /** Any revision will do. */
  readonly isStale: boolean
  /** Any revision from this one on will do, as long as the node has a leader. */
  readonly sufficient: number
  /** For a confirmation. */
  readonly timeoutMs: number
}

export interface BatchAnswer {
  readonly revision: number
  /** The holder has chosen the revision, and it has all that was committed before the batch. */
  readonly isConfirmed: boolean
  /** One for each query. */
  readonly results: readonly (readonly Entry[])[]
}
