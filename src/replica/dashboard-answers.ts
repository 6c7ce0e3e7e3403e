/** The node's responses to the dashboard. Types only, because the web page imports this file. */
import type { StatusResponse } from '../gen/quorate/v1/quorate.js'
import type { TablesNotice } from './dashboard-tables.js'

/** A message as JSON: bytes are hex. */
export type AsJson<T> = T extends Uint8Array
  ? string
  : T extends readonly (infer Item)[]
    ? AsJson<Item>[]
    : T extends object
      ? { [Key in keyof T]: AsJson<T[Key]> }
      : T

export type NodeStatus = AsJson<StatusResponse>

export interface NodeReport {
  readonly id: string
  /** The name shown to people. */
  readonly name: string
  /** The endpoint for clients; empty if this node does not know it. */
  readonly endpoint: string
  /** The last report, or null if there was none. */
  readonly status: NodeStatus | null
  /** Age of the report (ms). */
  readonly ageMs: number
  /** Why the last request failed; empty if it did not. */
  readonly problem: string
  /** Whether the last request timed out. */
  readonly isLate: boolean
}

export interface ClusterAnswer {
  /** The node that sent this response. */
  readonly self: string
  readonly mayWrite: boolean
  /** False for an embedder's state machine, which has no keys. */
  readonly hasKeys: boolean
  readonly nodes: readonly NodeReport[]
  /** The samples that are newer than the request's `since`. */
  readonly samples: readonly Sample[]
  /** The key prefixes with tables that the node knows of and the caller may read. */
  readonly tables: readonly TablesNotice[]
  /** Set only by `quorate tables dashboard`, which shows no nodes: its directory or endpoints. */
  readonly place?: string
}

/** The activity of a node in an interval that ends at `atMs`. */
export interface Sample {
  /** ms since 1970. */
  readonly atMs: number
  /** Requests per second that the cluster executed. */
  readonly requestsPerSecond: number
  /** Duration of requests that clients sent to this node (ms); null if there were none. */
  readonly medianMs: number | null
  readonly slowestMs: number | null
}

/** Keys are base64. */
export interface KeysAnswer {
  readonly revision: number
  readonly entries: readonly KeyEntry[]
  /** The start of the next page, or null after the last one. */
  readonly next: string | null
}

export type KeyEntry =
  | { readonly type: 'Folder'; readonly prefix: string }
  | {
      readonly type: 'Key'
      readonly key: string
      /** Length of the value. */
      readonly bytes: number
      readonly version: number
      readonly modRevision: number
    }

/** Newest first. */
export interface ChangesAnswer {
  readonly revision: number
  /** False if there were more changes than are listed. */
  readonly isComplete: boolean
  readonly changes: readonly Change[]
}

export interface Change {
  /** Base64. */
  readonly key: string
  readonly modRevision: number
  readonly isDeleted: boolean
  /** Length of the value. */
  readonly bytes: number
  /** The beginning of the value, in base64. */
  readonly value: string
}

export interface LeaseEntry {
  /** In hex, as `quorate lease list` prints it. */
  readonly id: string
  readonly ttlSeconds: number
  readonly leftSeconds: number
  /** The first keys attached to it, base64. */
  readonly keys: readonly string[]
  readonly keysTotal: number
}

/** The holder of a lock or election: the client whose key under the name was created first. */
export interface Claim {
  /** Base64. */
  readonly name: string
  /** The value that the leader of an election has proclaimed, in base64; empty for a lock. */
  readonly value: string
  readonly lease: string
  readonly leftSeconds: number
  /** Number of clients that wait. */
  readonly waiting: number
}

export interface LeasesAnswer {
  readonly leases: readonly LeaseEntry[]
  readonly leasesTotal: number
  readonly claims: readonly Claim[]
}
