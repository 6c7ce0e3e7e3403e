/**
 * PBFT's messages, and what must be on disk before each is sent. A statement is a message that may
 * have to be shown to a third replica, so its sender signs it, together with cluster, epoch and
 * type. Other messages are unsigned: the statements and requests in them are self-certifying.
 */
import type { Gate, Request } from '../contract.js'
import type { Index, NodeId } from '../ids.js'
import type { KeyChange } from '../key-change.js'

/** Approximate size of a statement. */
const STATEMENT_BYTES = 128

/**
 * Digest of a batch: 64 hex digits. It does not depend on view or index, so it stays the same in a
 * later view.
 */
export type Digest = string

/** The value that is agreed on at one index: requests with one timestamp (ms). */
export interface Batch {
  readonly time: number
  readonly requests: readonly Request[]
}

interface Signed {
  readonly sender: NodeId
  /** The epoch of the configuration. Statements of one epoch are invalid in another. */
  readonly epoch: number
  readonly signature: Uint8Array
}

/** One batch at one index in one view. */
export interface SlotId {
  readonly view: number
  readonly index: Index
  readonly digest: Digest
}

/**
 * The signed part of PRE-PREPARE: the primary of `view` assigns the batch to `index`. It counts as
 * the primary's prepare vote.
 */
export interface Proposed extends SlotId, Signed {
  readonly type: 'Proposed'
}

export interface Prepare extends SlotId, Signed {
  readonly type: 'Prepare'
}

export interface Commit extends SlotId, Signed {
  readonly type: 'Commit'
}

/** The digest of the state after `index`. Q matching checkpoints make it stable. */
export interface Checkpoint extends Signed {
  readonly type: 'Checkpoint'
  readonly index: Index
  readonly digest: Digest
}

/**
 * The digest and metadata of the snapshot file at `index`. Files of the same state are identical,
 * so f+1 matching votes certify the state.
 */
export interface SnapshotVote extends Signed {
  readonly type: 'SnapshotVote'
  readonly index: Index
  readonly digest: Digest
  readonly bytes: number
  /** Agreed time (ms) after `index`. */
  readonly time: number
  /** The hash chain over all batches executed up to `index`. */
  readonly history: Digest
}

/** prepared(batch, view, index): the primary's proposal, and prepares of Q-1 distinct backups. */
export interface PreparedCertificate {
  readonly proposed: Proposed
  readonly prepares: readonly Prepare[]
}

export interface ViewChange extends Signed {
  readonly type: 'ViewChange'
  /** The requested view. */
  readonly view: number
  /** The sender's last stable index (h), and the checkpoints that prove it. None if it is 0. */
  readonly stable: Index
  readonly checkpoints: readonly Checkpoint[]
  /** The paper's set P: for each index above `stable`, in order, the highest view's certificate. */
  readonly prepared: readonly PreparedCertificate[]
}

export interface NewView extends Signed {
  readonly type: 'NewView'
  readonly view: number
  /** The paper's set V: a quorum of VIEW-CHANGEs from distinct senders, sorted by sender. */
  readonly viewChanges: readonly ViewChange[]
  /** The paper's set O: a proposal for each index from the highest stable to the last prepared. */
  readonly proposals: readonly Proposed[]
}

export type Statement =
  Proposed | Prepare | Commit | Checkpoint | SnapshotVote | ViewChange | NewView

/** A proposal with its batch; null is the null batch. */
export interface PrePrepare {
  readonly type: 'PrePrepare'
  readonly proposed: Proposed
  readonly batch: Batch | null
}

export interface Forward {
  readonly type: 'Forward'
  readonly requests: readonly Request[]
}

/** The sender's progress. Replicas that are ahead respond with what it lacks. */
export interface Status {
  readonly type: 'Status'
  readonly view: number
  readonly active: boolean
  readonly stable: Index
  readonly executed: Index
  /** True if the sender votes to replace the primary (tenure.ts), or holds a late proposal. */
  readonly isOver: boolean
  /** True if the sender cannot be primary, because it lost its votes or its state has diverged. */
  readonly isUnfit: boolean
  /** The sender's connection from the primary has closed. */
  readonly hasLostPrimary?: true
  /** The sender has its next batch, or asks another replica. */
  readonly wantsNoBatches?: true
  /** The sender has reached a membership change (change-barrier.ts). */
  readonly hasArrived?: true
}

export interface FetchBatch {
  readonly type: 'FetchBatch'
  readonly index: Index
  readonly digest: Digest
}

/** The response to FetchBatch. The receiver verifies the batch against the known digest. */
export interface FetchedBatch {
  readonly type: 'FetchedBatch'
  readonly index: Index
  readonly batch: Batch
}

/** A batch with Q commits. It may be executed in any view. */
export interface CommittedBatch {
  readonly type: 'CommittedBatch'
  readonly commits: readonly Commit[]
  readonly batch: Batch | null
}

/** Q checkpoints with the same index and digest. */
export interface StableCheckpoint {
  readonly type: 'StableCheckpoint'
  readonly checkpoints: readonly Checkpoint[]
  /** Present if these are the last checkpoints of their epoch. They then prove the next epoch. */
  readonly end?: EpochEnd
}

/** What the digest of an epoch's last checkpoint covers (epochs.ts). */
export interface EpochEnd {
  readonly change: KeyChange
  /** Digest of the state after the last index. */
  readonly state: Digest
}

/** Proves that an epoch began: the end of the previous one, and Q checkpoints that cover it. */
export interface EpochProof extends EpochEnd {
  readonly checkpoints: readonly Checkpoint[]
}

/** f+1 matching votes for one snapshot. */
export interface SnapshotProof {
  readonly type: 'SnapshotProof'
  readonly votes: readonly SnapshotVote[]
}

export type UnsignedMessage =
  | PrePrepare
  | Forward
  | Status
  | FetchBatch
  | FetchedBatch
  | CommittedBatch
  | StableCheckpoint
  | SnapshotProof

/** A proposal is sent only within its PrePrepare. */
export type Message = Exclude<Statement, Proposed> | UnsignedMessage

/**
 * Statements must be on disk before they are sent, so that the replica never contradicts them after
 * a restart.
 */
export const GATE: { readonly [K in Message['type']]: Gate } = {
  PrePrepare: 'durable',
  Prepare: 'durable',
  Commit: 'durable',
  Checkpoint: 'durable',
  SnapshotVote: 'durable',
  ViewChange: 'durable',
  NewView: 'durable',
  Forward: 'none',
  Status: 'none',
  FetchBatch: 'none',
  FetchedBatch: 'none',
  CommittedBatch: 'none',
  StableCheckpoint: 'none',
  SnapshotProof: 'none',
}

/**
 * Returns all statements in a message, including nested ones. The host verifies them before the
 * core gets the message.
 */
export function statementsOf(message: Message): Statement[] {
  switch (message.type) {
    case 'PrePrepare':
      return [message.proposed]
    case 'CommittedBatch':
      return [...message.commits]
    case 'StableCheckpoint':
      return [...message.checkpoints]
    case 'SnapshotProof':
      return [...message.votes]
    case 'ViewChange':
      return statementsOfViewChange(message)
    case 'NewView':
      return [message, ...message.proposals, ...message.viewChanges.flatMap(statementsOfViewChange)]
    case 'Prepare':
    case 'Commit':
    case 'Checkpoint':
    case 'SnapshotVote':
      return [message]
    case 'Forward':
    case 'Status':
    case 'FetchBatch':
    case 'FetchedBatch':
      return []
  }
}

/** Returns the approximate size of a message's statements, for limits. */
export function statementBytes(message: Message): number {
  return STATEMENT_BYTES * statementsOf(message).length
}

function statementsOfViewChange(message: ViewChange): Statement[] {
  const prepared = message.prepared.flatMap(({ proposed, prepares }) => [proposed, ...prepares])
  return [message, ...message.checkpoints, ...prepared]
}

/** Returns the key by which the driver suppresses duplicates, one per batch in any message. */
export function payloadOf(m: Message): string | null {
  if (m.type === 'ViewChange' || m.type === 'NewView') return `${m.type} ${m.view}`
  if (m.type === 'PrePrepare') return batchName(m.proposed.index, m.batch)
  if (m.type === 'CommittedBatch') return batchName(m.commits[0]?.index ?? 0, m.batch)
  return m.type === 'FetchedBatch' ? batchName(m.index, m.batch) : null
}

/** Identifies a batch without its digest, which some messages lack. A collision only delays. */
function batchName(index: Index, batch: Batch | null): string {
  return `batch ${index} ${batch?.time}`
}
