/** Raft's messages, and what must be on disk before each is sent. */
import type { Configuration, Entry, EntryId, Gate, Request } from '../contract.js'
import type { Index, ReadId } from '../ids.js'

export type { EntryId }

/** A Raft log entry. One with a configuration changes the members when it is appended (§6). */
export interface LogEntry extends Entry {
  readonly term: number
  readonly configuration: Configuration | null
  /** Approximate length of its encoding, for limits. */
  readonly sizeBytes: number
}

export interface RequestVote {
  readonly type: 'RequestVote'
  readonly term: number
  readonly lastLog: EntryId
  /**
   * Whether the leader asked for this election. Voters then vote although they hear from a leader
   * (thesis §3.10).
   */
  readonly transfer: boolean
}

export interface RequestVoteReply {
  readonly type: 'RequestVoteReply'
  readonly term: number
  readonly voteGranted: boolean
}

/** Asks whether an election in `term` could be won. Changes nothing at the voter (thesis §9.6). */
export interface PreVote {
  readonly type: 'PreVote'
  readonly term: number
  readonly lastLog: EntryId
}

/** A grant carries the requested term, and a rejection carries the voter's current term. */
export interface PreVoteReply {
  readonly type: 'PreVoteReply'
  readonly term: number
  readonly voteGranted: boolean
}

/** Replicates entries or, without any, serves as a heartbeat (§5.3). */
export interface AppendEntries {
  readonly type: 'AppendEntries'
  readonly term: number
  readonly prev: EntryId
  readonly entries: readonly LogEntry[]
  readonly leaderCommit: Index
  /**
   * The leader's newest ReadIndex round. A reply that echoes it confirms that the sender was still
   * leader when it sent this message (thesis §6.4).
   */
  readonly round: number
  /** The leader's agreed time (ms). */
  readonly agreedTime: number
}

interface AppendEntriesReplyBase {
  readonly type: 'AppendEntriesReply'
  readonly term: number
  readonly round: number
  /** Identifies the follower's current run. A new value voids its earlier acknowledgements. */
  readonly incarnation: number
}

export type AppendEntriesReply = AppendEntriesReplyBase &
  (
    | { readonly accepted: true; readonly matchIndex: Index }
    | {
        readonly accepted: false
        readonly rejected: Index
        /**
         * The follower's last entry that could match: at or below `rejected`, of the same or an
         * earlier term.
         */
        readonly hint: EntryId
      }
  )

/** The leader asks its chosen successor to start an election at once (thesis §3.10). */
export interface TimeoutNow {
  readonly type: 'TimeoutNow'
  readonly term: number
}

/** A follower asks which index a linearizable read must wait for. */
export interface ReadIndex {
  readonly type: 'ReadIndex'
  readonly term: number
  readonly id: ReadId
}

export interface ReadIndexReply {
  readonly type: 'ReadIndexReply'
  readonly term: number
  readonly id: ReadId
  readonly index: Index
}

/**
 * Requests from a follower's clients. The follower responds to its clients when it applies the
 * requests. Its host resends them if they were lost, or dropped by the leader.
 */
export interface Forward {
  readonly type: 'Forward'
  readonly term: number
  readonly requests: readonly Request[]
}

/**
 * A node with a corrupted log requests missing entries (docs/internals/decisions/0004). Entries
 * with the same index and term are identical, so any peer can reply, whoever leads. These messages
 * change no term.
 */
export interface FetchEntries {
  readonly type: 'FetchEntries'
  readonly term: number
  /** The missing entries, in ascending order. */
  readonly wanted: readonly EntryId[]
  /** If the node has lost its snapshot, it needs one at or above this index. Otherwise 0. */
  readonly snapshotAtLeast: Index
  /**
   * The end of the lost snapshot. A peer that has this entry knows that it is committed. Index 0 if
   * unknown.
   */
  readonly committed: EntryId
}

export interface FetchEntriesReply {
  readonly type: 'FetchEntriesReply'
  readonly term: number
  /** The incarnation of the replying peer. */
  readonly incarnation: number
  /** The requested entries that the peer has, in ascending order and possibly with gaps. */
  readonly entries: readonly LogEntry[]
  /** Entries that the peer has neither in its log nor in a snapshot. */
  readonly absent: readonly EntryId[]
  /** The peer has no snapshot at or above the requested index, and cannot take one yet. */
  readonly snapshotAbsent: boolean
}

export type Message =
  | RequestVote
  | RequestVoteReply
  | PreVote
  | PreVoteReply
  | AppendEntries
  | AppendEntriesReply
  | TimeoutNow
  | ReadIndex
  | ReadIndexReply
  | Forward
  | FetchEntries
  | FetchEntriesReply

/**
 * Which messages wait for the disk. The leader sends entries at once, and writes its disk in
 * parallel with its followers (thesis §10.2.1). Anything that vouches for state waits for the disk:
 * a candidate has voted for itself, and a reply may be a promise. The one exception is a follower's
 * report of a slow sync (transit.ts).
 */
export const GATE: { readonly [K in Message['type']]: Gate } = {
  RequestVote: 'durable',
  RequestVoteReply: 'durable',
  PreVote: 'none',
  PreVoteReply: 'durable',
  AppendEntries: 'none',
  AppendEntriesReply: 'durable',
  TimeoutNow: 'none',
  ReadIndex: 'none',
  ReadIndexReply: 'durable',
  Forward: 'none',
  FetchEntries: 'none',
  FetchEntriesReply: 'durable',
}

/**
 * Returns a key by which the host drops duplicates of a large message. Only repair replies need it,
 * as a timer repeats their requests. The leader resends entries only after a rejection.
 */
export function payloadOf(m: Message): string | null {
  const first = m.type === 'FetchEntriesReply' ? m.entries[0] : undefined
  return first === undefined ? null : `entries ${first.index} ${first.term}`
}
