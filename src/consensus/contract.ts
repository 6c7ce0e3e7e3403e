/**
 * The contract between a consensus module and its host. Inputs go in, effects come out, and
 * completed effects come back as inputs. A module is pure and synchronous: it uses no clock,
 * entropy, promise or log, and it never fails or waits. Each effect documents what the host must do
 * with it, and in which order.
 */
import type { Writer } from '../base/varint.js'
import type { Features } from './features.js'
import type { Index, NodeId, ReadId, RequestId } from './ids.js'
import type { AnyChange, EndedChange } from './member-change.js'

/** A client's command. `command` is opaque to consensus and travels as the client encoded it. */
export interface Request extends RequestId {
  /** The client has received all answers up to this seq. The state machine may forget them. */
  readonly ackedThrough: number
  readonly command: Uint8Array
  /** The client's key and signature, opaque to consensus. Absent with Raft. */
  readonly auth?: Uint8Array
  /**
   * Raft: the user whose client sent the request, as identified by the member that took it. Empty
   * while users are off. Absent if a member sends it for itself, and until the feature `senders` is
   * enabled.
   */
  readonly user?: string
  /** The signed bytes, shared by all requests that were signed together. */
  readonly manifest?: Uint8Array
  /** A query, which changes nothing. PBFT orders those that Q replicas do not answer alike. */
  readonly readOnly?: boolean
  /**
   * The command concerns the cluster itself and does not reach the state machine: it enables
   * features (features.ts), is a change that PBFT's replicas have signed (key-change.ts,
   * admin-change.ts), or is the vote of one (maintenance-vote.ts). It has no session.
   */
  readonly enables?: true
}

/**
 * One position of the log: a batch of requests under one agreed time (ms). No-ops have no requests.
 */
export interface Entry {
  readonly index: Index
  readonly time: number
  readonly requests: readonly Request[]
  /** Present if one of the requests is a replica's vote for maintenance, or an administrative change. */
  readonly voters?: Voters
}

/** PBFT's replicas at one index. */
export interface Voters {
  readonly epoch: number
  /** f+1. */
  readonly needed: number
  /** The keys that were replaced or removed before. */
  readonly formerKeys: readonly Uint8Array[]
}

/**
 * A member and the random uid of its data directory: a wiped directory is not the same member
 * (PROTOCOL 6).
 */
export interface Member {
  readonly id: NodeId
  /** Empty until the member has joined: it was added and has not started yet. */
  readonly uid: string
  /**
   * Absent for all members until the first change. Until then the flags of the initial members
   * apply.
   */
  readonly details?: MemberDetails
}

export interface MemberDetails {
  /** A label for people. A later member may have the name of a removed one. */
  readonly name: string
  readonly peerUrls: readonly string[]
  /** A learner that becomes a voter as soon as it has caught up, without another request. */
  readonly promotes: boolean
  /** The member that is removed when this learner becomes a voter; null if none is. */
  readonly replaces: NodeId | null
  /** The learner has joined by itself, and is dropped if the member that it replaces comes back. */
  readonly onlyIfLost?: true
  /**
   * The token that a node must present to join as this member. Absent: none is required, or the
   * member has joined.
   */
  readonly joinToken?: JoinToken
}

export interface JoinToken {
  /** Hex SHA-256 of the token, which the log does not contain. */
  readonly hash: string
  /** Agreed time (ms). */
  readonly expiresAt: number
}

/** Names one entry: index and term always travel together. */
export interface EntryId {
  readonly index: Index
  readonly term: number
}

/**
 * The members and their votes. `votersOutgoing` is empty except during a joint change (Raft §6).
 */
export interface Configuration {
  readonly members: readonly Member[]
  readonly voters: readonly NodeId[]
  readonly votersOutgoing: readonly NodeId[]
  readonly learners: readonly NodeId[]
  readonly learnersNext: readonly NodeId[]
  readonly autoLeave: boolean
  /** The names of the nodes that may join by themselves. Absent: any. */
  readonly wanted?: readonly string[]
}

/** What a snapshot covers. `term` is PBFT's view. */
export interface SnapshotMeta {
  readonly index: Index
  readonly term: number
  readonly time: number
  readonly configuration: Configuration
  /** Hex digest of the file's content; empty until the file is written. */
  readonly digest: string
  /** Length of the file's content; 0 until the file is written. */
  readonly bytes: number
}

/** Result of sending a snapshot. `unreadable`: this node's own file is damaged. */
export type SnapshotDelivery = 'delivered' | 'undelivered' | 'unreadable'

/** What must be on disk before a message is sent: nothing, or everything persisted before it. */
export type Gate = 'none' | 'durable'

/** One unit of logical time. */
export interface Tick {
  readonly type: 'Tick'
  /** Monotonic milliseconds. */
  readonly now: number
  /** Agreed time (ms) at which the state machine has something to expire next. */
  readonly nextDeadline: number | null
  /**
   * Features that the cluster has enabled, as far as this node has applied the log. Absent: none.
   */
  readonly features?: Features
  /**
   * How many bytes of the snapshot that is being written have been written and verified. Absent:
   * none is being written, or the host does not know.
   */
  readonly snapshotBytes?: number
  /** Given while the status has `isLogHeld`. Absent: snapshots are small, and there is memory. */
  readonly holding?: Holding
  /**
   * Peers whose connection to this node has closed, and whose messages have all been received. It
   * is a hint: the peer may be running, and a failed one may never be named. The host gives such a
   * tick early, by one tick at most. Absent: none.
   */
  readonly disconnected?: readonly NodeId[]
  /** Given while the status has `missing` entries, and a peer's snapshot is arriving. */
  readonly isReceivingSnapshot?: boolean
  /** Absent: the host needs no space. */
  readonly disk?: DiskNeeds
  /** Incomplete messages of which more has arrived since the last tick. Absent: none. */
  readonly arriving?: readonly Arriving[]
}

/** A message in transit, with the term that `Protocol.termInTransit` has read from its head. */
export interface Arriving {
  readonly from: NodeId
  readonly term: number
}

/** What a host needs of its core to free space on its disk. */
export interface DiskNeeds {
  /** Unless 0: a snapshot is due that covers this index, and no entries are kept before it. */
  readonly snapshotWanted: Index
  /** Whether the last snapshot did not fit. The host then proposes only what needs no space. */
  readonly lacksSnapshot: boolean
}

/** What limits the entries that a leader holds for peers that catch up. */
export interface Holding {
  /** The size of the last snapshot that was sent, with its files of pages. */
  readonly snapshotBytes: number
  readonly isMemoryLow: boolean
}

/** Why a leader that could go on hands over without being asked to. */
export type HandOverReason = 'priority' | 'slow-disk' | 'slow-event-loop' | 'full-disk'

export type Input<M> =
  | Tick
  /** `from` is the authenticated peer. All signatures in the message are verified already. */
  | { readonly type: 'Receive'; readonly from: NodeId; readonly message: M }
  /**
   * Requests of one turn. `forward`: send them to the leader, if that is another node, instead of
   * rejecting them. They may be lost on the way; the host proposes them again, and the state
   * machine executes each request once.
   */
  | { readonly type: 'Propose'; readonly requests: readonly Request[]; readonly forward?: boolean }
  /**
   * A linearizable read, answered with ReadReady. The driver combines the reads of a turn into one.
   */
  | { readonly type: 'Read'; readonly id: ReadId }
  /**
   * Everything up to this batch is on disk: it was written before the sync began that has just
   * ended.
   */
  | { readonly type: 'Persisted'; readonly batch: number }
  /** Answers TakeCheckpoint with the digest of the machine's state after this index. */
  | { readonly type: 'CheckpointTaken'; readonly index: Index; readonly digest: string }
  /** This node's snapshot is complete: its file and then its directory are synced. */
  | { readonly type: 'SnapshotTaken'; readonly snapshot: SnapshotMeta }
  /** A snapshot from a peer is verified and synced. */
  | { readonly type: 'SnapshotReceived'; readonly from: NodeId; readonly snapshot: SnapshotMeta }
  /**
   * Taking a snapshot failed or, with a `peer`, sending it. `unreadable`: this node's own file is
   * damaged. Without a peer the host has found that by itself, and repeats it until there is a new one.
   */
  | {
      readonly type: 'SnapshotFailed'
      readonly snapshot: SnapshotMeta
      readonly peer?: NodeId
      readonly unreadable?: boolean
    }
  /** The log on disk has changed. The host repeats this until a Persist replaces the log. */
  | { readonly type: 'LogDamaged' }
  | { readonly type: 'TransferLeadership'; readonly to: NodeId; readonly reason?: HandOverReason }
  /** Changes the members. The status reports the result in `endedChange`. */
  | {
      readonly type: 'ChangeMembers'
      /** Chosen by the host, to match the outcome. */
      readonly number: number
      readonly change: AnyChange
      /** The initial members' peer URLs, from the flags. The first change puts them into the log. */
      readonly initialUrls: ReadonlyMap<NodeId, readonly string[]>
    }

export type Effect<M, R> =
  /**
   * Append to the WAL. `batch` only grows. Never cancelled. `deferSync`: nothing waits for these
   * records, so they need no sync of their own. They are synced with the next batch, or within two
   * ticks. `replacesLog`: with the State record they are all that a start needs, so the earlier
   * log is deleted once they are on disk.
   */
  | {
      readonly type: 'Persist'
      readonly batch: number
      readonly records: readonly R[]
      readonly deferSync?: true
      readonly replacesLog?: true
    }
  /**
   * A durable message is sent once every Persist emitted before it is on disk. It is never
   * cancelled. `mayWait`, only without a gate: it may be delayed by some ms, and the next message of
   * its type to this peer replaces it.
   */
  | {
      readonly type: 'Send'
      readonly to: NodeId
      readonly message: M
      readonly gate: Gate
      readonly mayWait?: true
    }
  /**
   * Apply, TakeSnapshot, Restore and Answer are carried out in the order of their emission, without
   * waiting for the disk.
   */
  | { readonly type: 'Apply'; readonly entries: readonly Entry[] }
  | { readonly type: 'TakeSnapshot'; readonly snapshot: SnapshotMeta }
  /** In the same order: compute the digest of the machine's state after `index`. PBFT only. */
  | { readonly type: 'TakeCheckpoint'; readonly index: Index }
  | { readonly type: 'Restore'; readonly snapshot: SnapshotMeta }
  | { readonly type: 'SendSnapshot'; readonly to: NodeId; readonly snapshot: SnapshotMeta }
  | { readonly type: 'FetchSnapshot'; readonly from: NodeId; readonly target: SnapshotMeta }
  /** The WAL up to this index may be deleted once every Persist emitted before is on disk. */
  | { readonly type: 'Release'; readonly through: Index }
  /** Answers a read, or a request that was never appended on this node. */
  | { readonly type: 'Answer'; readonly id: RequestId | ReadId; readonly outcome: Outcome }
  | { readonly type: 'Note'; readonly note: Note }

export type Outcome =
  /** Never appended on this node. `leader` is the current one, if known. */
  | { readonly type: 'NotLeader'; readonly leader: NodeId | null }
  /** Never appended on this node, as a limit is reached. */
  | { readonly type: 'Overloaded'; readonly reason: string }
  /** The machine has applied all that a linearizable read must see. */
  | { readonly type: 'ReadReady'; readonly index: Index }
  | { readonly type: 'Unsupported' }

/**
 * Records that a rule of the protocol applied. Log lines, scenario traces and coverage are made of
 * notes.
 */
export interface Note {
  /** Section of the paper, or of PROTOCOL. */
  readonly rule: string
  readonly event: string
  readonly peer?: NodeId
  readonly index?: Index
  readonly term?: number
  readonly detail?: string
}

/** A summary of the Status messages that a PBFT replica has received since its start. */
export interface Reported {
  /** An honest replica has executed this index, unless more than f are faulty or silent. */
  readonly executed: Index
  /** The number of the last message. */
  readonly last: number
  /** Enough replicas for a quorum of voters have sent the message with this number, or a later one. */
  readonly quorumSince: number
}

/** The state of one node, as the node sees it. */
export interface CoreStatus {
  readonly role:
    | 'leader'
    | 'follower'
    | 'candidate'
    | 'pre-candidate'
    | 'learner'
    | 'primary'
    | 'backup'
  /** Raft's term, PBFT's view. */
  readonly term: number
  readonly leader: NodeId | null
  readonly firstIndex: Index
  readonly lastIndex: Index
  readonly commitIndex: Index
  /**
   * The highest commit index that a leader has reported. Absent: the protocol does not report it.
   */
  readonly leaderCommit?: Index
  /** PBFT: what the other replicas report. Absent until they are a quorum with this one. */
  readonly reported?: Reported | undefined
  /** The last index whose Apply was emitted. */
  readonly appliedIndex: Index
  /** The last committed entry that is known to be on this node's disk. Absent: none is known. */
  readonly settled?: EntryId
  /** Number of entries that a damaged disk lost and that no peer has restored yet. */
  readonly missing: number
  readonly snapshotIndex: Index
  /** The newest snapshot: the same object until another file is written. Absent: there is none. */
  readonly snapshot?: SnapshotMeta | undefined
  readonly configuration: Configuration
  /**
   * The index of the entry with this configuration, which may not be committed yet. Absent: the
   * configuration never changes.
   */
  readonly configuredAt?: Index
  /**
   * The result of the last member change that was requested from this node. Absent: the protocol
   * has no member changes.
   */
  readonly endedChange?: EndedChange | null
  /** The highest index known to be on each peer's disk. Empty unless this node leads. */
  readonly matchIndex: ReadonlyMap<NodeId, Index>
  /**
   * Whether the log has no space for further requests until more of a snapshot is written. The host
   * keeps them back meanwhile. Absent: there is space.
   */
  readonly isLogFull?: true | undefined
  /** Raft: whether the log has entries that only peers which catch up still need. */
  readonly isLogHeld?: true | undefined
  /** Raft: whether `leader` has sent nothing for an election timeout. A learner never forgets it. */
  readonly isLeaderSilent?: true | undefined
  /** Raft: for how long `leader` has sent nothing. Only while this node is a voter that protects it. */
  readonly silentTicks?: number | undefined
  /**
   * Raft: whether there is no `leader` because its connection has closed, less than an election
   * timeout ago. The next one is expected at any moment.
   */
  readonly isFailingOver?: true | undefined
  /** What `snapshotBytes` of a Tick is compared with. Absent: no snapshot is being written. */
  readonly snapshotBytesExpected?: number | undefined
}

/** A read sees all that was executed anywhere before it came, if Q replicas wait for their fences. */
export interface ReadFence {
  /** Answers of different epochs do not add up to a quorum. */
  readonly epoch: number
  /** To be applied before the read is answered. */
  readonly index: Index
}

export interface Core<M, R> {
  step(input: Input<M>): Effect<M, R>[]
  status(): CoreStatus
  /**
   * PBFT: returns the fence for a read that is not ordered, or null if this node's answer must not
   * count.
   */
  readFence?(): ReadFence | null
  /** Raft: returns the peers that could take over from this leader now. */
  successors?(): readonly NodeId[]
  /** Returns the complete hard state. Every WAL segment begins with it (PROTOCOL 5). */
  stateRecord(): R
  /**
   * Returns the log's shape: its entries without their content. Each batch on disk ends with it
   * (PROTOCOL 9). Never empty.
   */
  shape(): Uint8Array
}

/** The identity that the host gives a core at each start. */
export interface Self {
  readonly id: NodeId
  /**
   * Seed of the core's random numbers. It differs for each node and start, so that nodes restarted
   * together draw differently.
   */
  readonly seed: number
  /** A new random number in [1, 2^53-1] at each start. */
  readonly incarnation: number
  /**
   * An entry known to be committed before this start. It is ignored unless the log has exactly this
   * entry.
   */
  readonly committed?: EntryId
}

/** What a host needs to run any protocol. */
export interface Protocol<M extends { readonly type: string }, R, O> {
  readonly name: 'raft' | 'pbft'
  /**
   * Restores a core from the WAL's records. If there is a snapshot, the first effect is Restore.
   */
  recover(
    records: readonly R[],
    self: Self,
    options: O,
  ): { core: Core<M, R>; effects: Effect<M, R>[] }
  /**
   * Whether the log has lost its end: the entry was committed and on this disk, and is not in the
   * records. Votes and acknowledgements may be lost with it, so the node must not take part.
   */
  hasLostEnd(records: readonly R[], committed: EntryId): boolean
  /**
   * Whether entries between the snapshot and that one are missing, as the oldest segments were lost.
   * Absent: `recover` notices that by itself.
   */
  hasLostBeginning?(records: readonly R[], committed: EntryId): boolean
  /** Returns the records as if no snapshot at or above `index` had been taken or installed. */
  withoutSnapshots(records: readonly R[], index: Index): R[]
  /** Returns the record that forms a cluster. It is the same on every member (PROTOCOL 6). */
  bootstrap(members: readonly Member[]): R
  encodeMessage(message: M): Uint8Array
  /**
   * Returns null if the bytes are no message of this protocol. The message may keep views of the
   * bytes.
   */
  decodeMessage(bytes: Uint8Array): M | null
  /**
   * Names the payload of a message that may be large and that the core repeats, or returns null. The
   * host sends a peer no second message of that name while the first is in flight.
   */
  payloadOf?(message: M): string | null
  /** Returns the term of a message with these first bytes if its transit is a sign of life, or null. */
  termInTransit?(head: Uint8Array): number | null
  /**
   * With `into`, the result is a view of that writer's memory and valid until the writer is used
   * again.
   */
  encodeRecords(records: readonly R[], into?: Writer): Uint8Array
  decodeRecords(bytes: Uint8Array): R[] | null
  /**
   * Returns the record that replaces damaged ones, given the shape that followed them. Null if the
   * bytes are no shape.
   */
  lost(shape: Uint8Array): R | null
  /**
   * Returns the record that recovery appends if the newest snapshot's file is missing or damaged.
   */
  snapshotLost(): R
  /** Returns the highest log index in the records, or 0. */
  lastIndexOf(records: readonly R[]): Index
}
