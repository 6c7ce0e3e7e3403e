/** The trace of one command, as the command line prints it and the dashboard draws it. */

/** The name of the client in a trace. No node can have this name. */
export const CLIENT = '(client)'
/** The label of an AppendEntries that reports the traced entry as committed without carrying it. */
export const COMMIT_INDEX = 'commit index'

export const STEPS_MAX = 500
export const FILTER_NUMBERS_MAX = 32

export const RECORDED_KINDS = [
  ...['received', 'waiting', 'appended', 'synced', 'sent', 'arrived', 'prepared', 'committed'],
  ...['applied', 'answered', 'truncated', 'restored', 'election'],
] as const
export type RecordedKind = (typeof RECORDED_KINDS)[number]

export type DropReason = 'blocked' | 'lost' | 'disconnected' | 'full'

/** The phrase that describes each election or view change event. The term or view is appended. */
export const ELECTION_EVENTS: ReadonlyMap<string, string> = new Map([
  ['became-pre-candidate', 'has no leader, and asked for pre-votes for term'],
  ['became-candidate', 'began the election of term'],
  ['became-leader', 'became the leader of term'],
  ['stepped-down-without-quorum', 'stepped down without a quorum in term'],
  ['stepped-down-slow-disk', 'stepped down because of its slow disk in term'],
  ['request-timed-out', 'timed out waiting for the primary of view'],
  ['primary-lost', 'lost its connection from the primary of view'],
  ['view-change-started', 'began the view change to view'],
  ['became-primary', 'became the primary of view'],
  ['became-backup', 'entered view'],
])

export interface CommandTrace {
  /** Null if no node has recorded anything. */
  readonly protocol: 'raft' | 'pbft' | null
  /** Why the command failed, or null. */
  readonly error: string | null
  readonly nodes: readonly TracedNode[]
  /** The trace of the request that opened the client's session, or null if it had a session. */
  readonly opening: RequestTrace | null
  /** Null if the command was never sent. */
  readonly command: RequestTrace | null
}

export interface TracedNode {
  readonly name: string
  /** Why some or all of the node's steps could not be collected, or null. */
  readonly unknown: string | null
  /** The maximum error of the node's timestamps, or null if it has none. */
  readonly clockErrorMs: number | null
}

export interface RequestTrace {
  /** Sorted by time. The first step is at 0. */
  readonly steps: readonly Step[]
  /** The nodes that had not applied the request when the trace ended. */
  readonly missing: readonly Missing[]
}

export interface Step {
  readonly atMs: number
  readonly node: string
  /** `reply` and `accepted` are steps of the client. */
  readonly kind: RecordedKind | 'reply' | 'accepted'
  readonly text: string
  readonly index?: number
  readonly term?: number
  readonly message?: string
  readonly detail?: string
  readonly quorum?: readonly string[]
  readonly waitedMs?: number
  readonly to?: readonly Delivery[]
  readonly from?: string
}

export interface Delivery {
  readonly node: string
  /** A DropReason, `arrived`, `not-arrived`, or `unknown` if the receiver's steps are unknown. */
  readonly fate: string
  readonly sentMs: number
  readonly arrivedMs?: number
}

export interface Missing {
  readonly node: string
  readonly state: 'unknown' | 'absent' | 'unsynced' | 'no-quorum' | 'uncommitted' | 'unapplied'
  readonly text: string
  /** With `no-quorum`: the voters that the node has not heard from. */
  readonly awaited?: readonly string[]
}
