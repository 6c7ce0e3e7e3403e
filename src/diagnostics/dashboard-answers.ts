/** The node's responses to the dashboard. The web page imports this file. */
import type { StatusResponse } from '../gen/quorate/v1/quorate.js'
import type { TablesNotice } from './dashboard-tables.js'

/**
 * How long a link fault lasts that the dashboard has injected. An isolated node cannot check a
 * password, so after a reload nobody could log in to heal it.
 */
export const FAULT_TTL_MS = 60_000

/** The JSON form of a protobuf message, in which bytes are hex strings. */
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
  readonly name: string
  /** The node's client endpoint. Empty if the responding node does not know it. */
  readonly endpoint: string
  /** The last status that the node reported, or null if there was none. */
  readonly status: NodeStatus | null
  /** The age of `status` (ms). */
  readonly ageMs: number
  /** Why the last status request to the node failed. Empty if it succeeded. */
  readonly problem: string
  /** Whether the last status request to the node timed out. */
  readonly isLate: boolean
}

export interface ClusterAnswer {
  /** The node that sent this response. */
  readonly self: string
  readonly mayWrite: boolean
  /** The caller's user, by its login or certificate. Empty if authentication is disabled. */
  readonly user: string
  /** False if the node runs a custom state machine, which has no keys. */
  readonly hasKeys: boolean
  readonly nodes: readonly NodeReport[]
  /** The samples that are newer than the request's `since`. */
  readonly samples: readonly Sample[]
  /** The key prefixes with tables that the node knows of and the caller may read. */
  readonly tables: readonly TablesNotice[]
  /** The directory or endpoints of the tables. Set only by `quorate tables dashboard`. */
  readonly place?: string
  /**
   * The state of the process that serves `place`. `stopped` means that a command has opened the
   * directory in the application's absence. Set only by `quorate tables dashboard`.
   */
  readonly application?: 'running' | 'unresponsive' | 'stopped'
}

/** The activity of a node in an interval that ends at `atMs`. */
export interface Sample {
  /** ms since 1970. */
  readonly atMs: number
  readonly requestsPerSecond: number
  /** Duration of requests that clients sent to this node (ms); null if there were none. */
  readonly medianMs: number | null
  readonly slowestMs: number | null
}

/** One page of the dashboard's key listing. Keys are base64. */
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
      /** The size of the key's value. */
      readonly bytes: number
      readonly version: number
      readonly modRevision: number
    }

/** The recent changes of keys, newest first. */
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
  /** The size of the key's value. */
  readonly bytes: number
  /** The beginning of the value, in base64. */
  readonly value: string
}

export interface LeaseEntry {
  /** The lease id in hex, as `quorate lease list` prints it. */
  readonly id: string
  readonly ttlSeconds: number
  readonly leftSeconds: number
  /** The first few keys attached to the lease, in base64. */
  readonly keys: readonly string[]
  readonly keysTotal: number
}

/** The holder of a lock or election: the client with the oldest key under the lock's prefix. */
export interface LockHolder {
  /** Base64. */
  readonly name: string
  /** The value that the leader of an election has proclaimed, in base64; empty for a lock. */
  readonly value: string
  readonly lease: string
  readonly leftSeconds: number
  readonly waiting: number
}

export interface LeasesAnswer {
  readonly leases: readonly LeaseEntry[]
  readonly leasesTotal: number
  /** False if the caller may not read all keys, and so sees only the leases of those it may. */
  readonly seesAll: boolean
  readonly claims: readonly LockHolder[]
}
