/** One moment of a simulated cluster as plain data, which the playground draws. */
import type { Index, NodeId } from '../../consensus/ids.js'

export interface Scene {
  /** Simulated time (ms). */
  readonly atMs: number
  /**
   * Number of events so far. It identifies the moment, which the time does not, as several events
   * may have the same time.
   */
  readonly event: number
  /** Hash of all events so far. Two runs with the same hash were equal up to here. */
  readonly traceHash: string
  readonly nodes: readonly NodeScene[]
  readonly messages: readonly MessageScene[]
  /** Directed links that deliver nothing. */
  readonly cutLinks: readonly { readonly from: NodeId; readonly to: NodeId }[]
  /** The loss and delay on all links. Absent when an incident recording is shown. */
  readonly network?: { readonly lostPercent: number; readonly delayMs: number }
  readonly failure: { readonly invariant: string; readonly message: string } | null
  readonly hasEnded: boolean
}

export interface NodeScene {
  readonly id: NodeId
  /**
   * `starting`: the node is reading its disk. `refused`: it will not start on this disk again.
   * `unrecorded`: no recording of the incident covers the node at this time.
   */
  readonly life: 'up' | 'starting' | 'paused' | 'down' | 'refused' | 'unrecorded'
  /** A short description of what blocks the node. */
  readonly trouble?: string
  /** The node's Byzantine behaviour, or null if it is honest. */
  readonly byzantine: string | null
  /** The state of the consensus core, or null while the node is down or reading its disk. */
  readonly core: CoreScene | null
}

export interface CoreScene {
  /** `leader`, `follower`, `candidate`, `pre-candidate`; `primary`, `backup`, `view-change`. */
  readonly role: string
  /** The term in Raft, the view in PBFT. */
  readonly term: number
  readonly leader: NodeId | null
  readonly votedFor: NodeId | null
  /** The timer that expires next, or null if none is running. */
  readonly timer: { readonly name: string; readonly elapsed: number; readonly of: number } | null
  readonly commitIndex: Index
  /** The last entries, oldest first. */
  readonly log: readonly EntryScene[]
}

export interface EntryScene {
  readonly index: Index
  /** The term in which the entry was created, or the view. */
  readonly term: number
  readonly label: string
  /** Digest of the content. Null in Raft, where entries with the same index and term are equal. */
  readonly digest: string | null
  /** Progress of the entry at this node, in this order. Raft does not use `prepared`. */
  readonly stage: 'written' | 'stored' | 'prepared' | 'committed'
}

export interface MessageScene {
  /** Identifies the message in the actions `lose` and `delay`. */
  readonly key: string
  readonly from: NodeId
  readonly to: NodeId
  readonly type: string
  /** A few letters to show beside the message. Empty for one of many similar messages. */
  readonly short: string
  readonly label: string
  readonly sentMs: number
  readonly arrivesMs: number
  readonly isLost: boolean
}

export interface LoggedEvent {
  readonly event: number
  readonly atMs: number
  readonly kind: 'rule' | 'message' | 'life' | 'fault' | 'client' | 'action'
  /** The node at which the event happened, or null if it concerns no single node. */
  readonly node: NodeId | null
  readonly text: string
  /** The section of the paper with the rule, or null. */
  readonly rule: string | null
  /** True if stepping skips this event, as it repeats others or only concerns performance. */
  readonly isDetail: boolean
}

export const ENTRIES_SHOWN_MAX = 14
