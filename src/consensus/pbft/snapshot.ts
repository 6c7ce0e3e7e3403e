/**
 * Snapshots and their certificates (TOCS 2002 §5.3). Each replica signs the digest of its file at
 * an index. f+1 (W) matching votes certify the file, so it can be fetched from any replica.
 */

import type { SnapshotMeta } from '../contract.js'
import type { Index, NodeId } from '../ids.js'
import { compactionPoint, release } from './compaction.js'
import { NO_HISTORY } from './digests.js'
import { executeCommitted } from './execution.js'
import type { Digest, SnapshotVote } from './messages.js'
import { areDistinctReplicas, weakQuorum } from './quorum.js'
import { transferTicks } from './requests/size.js'
import { takeSnapshot } from './snapshot-schedule.js'
import { isReplica, others, type PbftOut, type State } from './state.js'
import { countOnceDurable, signSnapshotVote } from './statements.js'

/** Maximum number of indices for which one sender's votes are kept. */
const VOTES_OF_SENDER_MAX = 3

/** This replica's snapshots, and the log below them. `snapshot` and `snapshotHistory` are on disk. */
export interface SnapshotState {
  snapshot: SnapshotMeta | null
  /** The hash chain over all batches that the snapshot covers. */
  snapshotHistory: Digest
  /** Set by the host: the first checkpoint at or after this index gets a snapshot. */
  snapshotWanted?: Index | undefined
  takingSnapshot: SnapshotMeta | null
  /** The number of indices that were executed while the last snapshot was being written. */
  indicesWhileWriting?: number
  /** The received snapshot votes by index and sender. Only a sender's first is kept. */
  readonly snapshotVotes: Map<Index, Map<NodeId, SnapshotVote>>
  /** f+1 matching votes for this replica's snapshot file. */
  snapshotProof: readonly SnapshotVote[] | null
  /** The batches after this index are retained although the snapshot covers them, if it is set. */
  keptAfter?: Index
  /** True if a peer has reported an index far below this replica's current snapshot. */
  isLogHeld?: true | undefined
}

export function newSnapshotState(): SnapshotState {
  return {
    snapshot: null,
    snapshotHistory: NO_HISTORY,
    snapshotWanted: undefined,
    takingSnapshot: null,
    indicesWhileWriting: 0,
    snapshotVotes: new Map(),
    snapshotProof: null,
    keptAfter: 0,
    isLogHeld: undefined,
  }
}

export function onSnapshotTaken(s: State, snapshot: SnapshotMeta, out: PbftOut): void {
  const wasAwaited = s.takingSnapshot?.index === snapshot.index
  if (wasAwaited) s.takingSnapshot = null
  if (wasAwaited && snapshot.index === s.snapshot?.index) return onWrittenAgain(s, snapshot, out)
  // Discard a diverged state's snapshot. It would block fetching the peers' file at the same index.
  if (s.diverged) return
  const history = s.histories.get(snapshot.index)
  if (snapshot.index <= (s.snapshot?.index ?? 0) || history === undefined) return
  s.indicesWhileWriting = s.lastExecuted - snapshot.index
  s.snapshot = snapshot
  s.snapshotHistory = history
  s.snapshotProof = null
  out.persist({ type: 'SnapshotTaken', snapshot, history })
  out.note({ rule: '4.3', event: 'snapshot-taken', index: snapshot.index })
  voteForSnapshot(s, out)
  certifyOwnSnapshot(s)
  s.keptAfter = compactionPoint(s)
  s.isLogHeld = undefined
  release(s, out)
}

/**
 * Replaces a corrupted snapshot with one of the current state. At a later index no other replica
 * has such a file, so it is useful only for this replica's own restart.
 */
export function replaceSnapshot(s: State, damaged: SnapshotMeta, out: PbftOut): void {
  if (damaged.index === s.snapshot?.index && !s.diverged) takeSnapshot(s, out)
}

/**
 * Handles a snapshot rewritten at the same index. Its digest changes only if the state machine
 * encodes equal states differently.
 */
function onWrittenAgain(s: State, snapshot: SnapshotMeta, out: PbftOut): void {
  const isSame = snapshot.digest === s.snapshot?.digest
  s.snapshot = snapshot
  if (isSame) return
  s.snapshotProof = null
  out.persist({ type: 'SnapshotTaken', snapshot, history: s.snapshotHistory })
}

/** Returns this replica's vote for its snapshot file, or null if it has none or may not sign. */
export function ownVote(s: State): SnapshotVote | null {
  if (s.snapshot === null || s.mute || !isReplica(s)) return null
  const { index, digest, bytes, time } = s.snapshot
  return signSnapshotVote(s, { index, digest, bytes, time, history: s.snapshotHistory })
}

export function voteForSnapshot(s: State, out: PbftOut): void {
  const vote = ownVote(s)
  if (vote === null) return
  countOnceDurable(s, vote)
  for (const id of others(s)) out.send(id, vote)
}

/**
 * Resends this replica's snapshot vote in response to a Status, until its own file is certified.
 * Votes can be lost, and a restart forgets them.
 */
export function repeatVote(s: State, to: NodeId, out: PbftOut): void {
  const own = s.snapshotVotes.get(s.snapshot?.index ?? 0)?.get(s.id)
  if (s.snapshotProof === null && own !== undefined) out.send(to, own)
}

export function onSnapshotVotes(s: State, votes: readonly SnapshotVote[], out: PbftOut): void {
  for (const vote of votes) {
    if (vote.epoch !== s.epoch || !s.replicas.includes(vote.sender)) {
      out.note({ rule: '5.3', event: 'malformed', peer: vote.sender, index: vote.index })
      continue
    }
    // Ignore votes for snapshots older than this replica's own.
    if (vote.index < (s.snapshot?.index ?? 0)) continue
    addVote(s, vote)
  }
  certifyOwnSnapshot(s)
  // A membership change may have been waiting for these votes.
  if (s.changeWaitsElapsed !== null) executeCommitted(s, out)
}

/**
 * Handles a snapshot certificate (f+1 matching votes). It overrides its signers' earlier votes, to
 * prevent this:
 * 1. n4 is faulty and reports another file to n1 than to n2, whose file it helps to certify.
 * 2. n1 is behind, and no third replica has that file.
 * 3. If n4's first vote counted, n1 would reject the certificate and fetch nothing.
 */
export function onSnapshotProof(s: State, votes: readonly SnapshotVote[], out: PbftOut): void {
  const [first] = votes
  const isOfOne = votes.every(({ index, epoch }) => index === first?.index && epoch === s.epoch)
  if (isOfOne && areDistinctReplicas(votes, s.replicas))
    for (const { index, sender } of agreeingAmong(s, votes) ?? []) removeVote(s, index, sender)
  onSnapshotVotes(s, votes, out)
}

function addVote(s: State, vote: SnapshotVote): void {
  const ofIndex = s.snapshotVotes.get(vote.index) ?? new Map<NodeId, SnapshotVote>()
  if (!ofIndex.has(vote.sender)) ofIndex.set(vote.sender, vote)
  s.snapshotVotes.set(vote.index, ofIndex)
  // A faulty replica may vote for any index, but replaces only its own votes. Drop the sender's
  // oldest vote rather than its newest. Otherwise:
  // 1. This replica is cut off, and has votes of n2 for 10, 20 and 30, and of n3 for 40, 50 and 60.
  // 2. No index has f+1 votes, and there is no space for newer votes.
  // 3. This replica would never learn of a state to fetch.
  const indices = [...s.snapshotVotes].filter(([, of]) => of.has(vote.sender)).map(([at]) => at)
  if (indices.length <= VOTES_OF_SENDER_MAX) return
  removeVote(s, Math.min(...indices), vote.sender)
}

function removeVote(s: State, index: Index, sender: NodeId): void {
  const of = s.snapshotVotes.get(index)
  of?.delete(sender)
  if (of?.size === 0) s.snapshotVotes.delete(index)
}

/**
 * Takes a snapshot at the current index if a lagging peer has been stuck for a long time. This
 * prevents the following deadlock:
 * 1. f replicas have failed. One of the other Q is behind the batches that are kept, and the files
 *    of the others have different indices, as one could not be written or was lost.
 * 2. No file has f+1 votes, so that replica gets no state. Without it nothing is executed, and no
 *    new file would ever be written.
 *
 * All replicas that are not behind are at the same index, so they write the same file. A faulty
 * replica can cause at most one snapshot per maximum view-change timeout, and only while nothing is
 * executed.
 */
export function tickStuckPeers(s: State, out: PbftOut): void {
  if (s.askedInVainElapsed === null) return
  let isOverdue = false
  for (const peer of s.servedFrom.values())
    if (peer.stuckTicks !== undefined && ++peer.stuckTicks >= stuckTicksMax(s, peer.index))
      isOverdue = true
  if (++s.askedInVainElapsed < s.options.viewChangeTicksMax || !isOverdue) return
  s.askedInVainElapsed = null
  if (s.diverged || s.lastExecuted <= (s.snapshot?.index ?? 0)) return
  out.note({ rule: '5.3', event: 'asked-in-vain', index: s.lastExecuted })
  takeSnapshot(s, out)
}

/**
 * Returns how long a peer may make no progress before it counts as stuck. A peer executes nothing
 * while it fetches a snapshot, and only its source sees the transfer. So a peer that was offered a
 * snapshot also gets the time to fetch it at the minimum bandwidth.
 */
function stuckTicksMax(s: State, executed: Index): number {
  const offered = s.snapshotProof?.[0]
  const bytes = offered !== undefined && offered.index > executed ? offered.bytes : 0
  return s.options.viewChangeTicksMax + transferTicks(bytes)
}

/** Keeps f+1 votes for this replica's own snapshot, which peers need in order to accept it. */
function certifyOwnSnapshot(s: State): void {
  const { snapshot } = s
  if (snapshot === null) return
  for (const index of s.snapshotVotes.keys())
    if (index < snapshot.index) s.snapshotVotes.delete(index)
  if (s.snapshotProof !== null) return
  const proof = matchingSnapshotVotes(s, snapshot.index)
  if (proof?.[0]?.digest === snapshot.digest) s.snapshotProof = proof
}

export function matchingSnapshotVotes(s: State, index: Index): readonly SnapshotVote[] | null {
  return agreeingAmong(s, s.snapshotVotes.get(index)?.values() ?? [])
}

function agreeingAmong(s: State, votes: Iterable<SnapshotVote>): readonly SnapshotVote[] | null {
  const groups = new Map<string, SnapshotVote[]>()
  for (const vote of votes) {
    const key = `${vote.digest} ${vote.bytes} ${vote.time} ${vote.history}`
    const group = groups.get(key)
    if (group === undefined) groups.set(key, [vote])
    else group.push(vote)
  }
  const needed = weakQuorum(s.replicas.length)
  for (const group of groups.values()) if (group.length >= needed) return group
  return null
}
