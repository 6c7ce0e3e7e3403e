/**
 * State transfer for a replica that has fallen behind (TOCS 2002 §5.3). It fetches a certified
 * snapshot, trying one source after another. A faulty or silent source costs one attempt.
 */

import type { SnapshotMeta } from '../contract.js'
import type { Index, NodeId } from '../ids.js'
import type { BatchSource } from './batch-source.js'
import { takeRestoredCheckpoint, tryStabilize } from './checkpoint.js'
import { heldIndicesMax, keptIndicesMax, release } from './compaction.js'
import { executeCommitted } from './execution.js'
import type { SnapshotVote } from './messages.js'
import type { Reports } from './reports.js'
import { clearWaiting } from './requests/quota.js'
import type { ResendBudget } from './resend-budget.js'
import { markExecuted } from './slot.js'
import { matchingSnapshotVotes, onSnapshotVotes, voteForSnapshot } from './snapshot.js'
import type { LaggingPeer } from './state.js'
import { others, type PbftOut, type SnapshotFetch, type State } from './state.js'
import { mayServe, sendStatus } from './status.js'

/**
 * Ticks to wait before fetching a newer snapshot or retrying a failed source, since the fetch may
 * become unnecessary, or the source may recover.
 */
const BEHIND_TICKS_MAX = 25

/** A cautious estimate of how fast a snapshot is fetched and restored: about 3 MB a second. */
const RESTORED_BYTES_PER_TICK = 64 * 1024

/** How this replica catches up, and helps its peers to do so. A restart erases it. */
export interface CatchUpState {
  /** Up to this index the state came from peers, and this replica has no digests of its own. */
  restoredThrough: Index
  /** True once a peer's snapshot was installed here, so that peers may retain logs for it. */
  hasFetchedState?: true | undefined
  fetching: SnapshotFetch | null
  /** How many times each replica has failed as a snapshot source since it last succeeded. */
  readonly sourceFailures: Map<NodeId, number>
  /** Ticks behind a certified snapshot, since this replica last decided whether to fetch it. */
  behindElapsed: number
  /** `lastExecuted` when `behindElapsed` started. Absent while no certified snapshot is ahead. */
  behindFrom?: Index | undefined
  /** The peer from which missing batches are fetched. Absent while the proposals arrive. */
  batchSource?: BatchSource | undefined
  /** The peers' progress, from their Status messages. Absent or null before the first. */
  reports?: Reports | null
  statusElapsed: number
  /** lastExecuted when this replica last sent its status. */
  statusExecuted: Index
  /** Bytes of the committed batches received since this replica last sent its Status. */
  statusBytes?: number
  /** Ticks without progress since a peer repeated a request that could not be served, or null. */
  askedInVainElapsed: number | null
  /** The peers whose last Status showed that they are behind this replica. */
  readonly servedFrom: Map<NodeId, LaggingPeer>
  readonly served: Map<NodeId, number>
  readonly servedBytes: Map<NodeId, number>
  resendBudgets?: Map<NodeId, ResendBudget> | undefined
}

export function newCatchUpState(): CatchUpState {
  return {
    restoredThrough: 0,
    hasFetchedState: undefined,
    fetching: null,
    sourceFailures: new Map(),
    behindElapsed: 0,
    behindFrom: undefined,
    reports: null,
    statusElapsed: 0,
    statusExecuted: 0,
    statusBytes: 0,
    askedInVainElapsed: null,
    servedFrom: new Map(),
    served: new Map(),
    servedBytes: new Map(),
    resendBudgets: undefined,
  }
}

/** Fetches a certified snapshot that is ahead, unless batches close the gap at a useful rate. */
export function tickStateTransfer(s: State, out: PbftOut): void {
  if (s.fetching?.from === null && !isAhead(s, indexOf(s.fetching.proof))) s.fetching = null
  const newest = newestAhead(s)
  if (newest === null) {
    s.behindElapsed = 0
    s.behindFrom = undefined
    return
  }
  if (s.behindElapsed++ === 0) s.behindFrom = s.lastExecuted
  const { fetching } = s
  if (fetching?.from != null) return
  // A transfer continues with the next source at once. When all have failed, the newest snapshot is
  // fetched.
  if (fetching !== null && untried(s, fetching).length > 0) return fetch(s, fetching, out)
  const gap = indexOf(newest) - s.lastExecuted
  if (s.behindElapsed < waitTicks(s, gap)) return
  if (!s.diverged && isClosing(s, gap, newest[0]?.bytes ?? 0)) s.behindElapsed = 0
  else fetch(s, { proof: newest, failed: [], from: null }, out)
}

/** Returns how long this replica measures its progress before it decides to fetch a snapshot. */
function waitTicks(s: State, gap: number): number {
  const { fetching, diverged, lastExecuted, options } = s
  if (fetching !== null) return BEHIND_TICKS_MAX
  if (diverged) return 0
  const kept = s.hasFetchedState ? heldIndicesMax(options) : keptIndicesMax(options)
  // The peers probably still have the batches, so wait long enough to replace a withholding source.
  if (lastExecuted > 0 && gap <= kept) return Math.max(BEHIND_TICKS_MAX, options.viewChangeTicks)
  // For a large gap, fetch at once: the peers have deleted those batches, and their next snapshot
  // would also delete the batches that follow the current snapshot.
  return gap > 2 * options.windowIndices ? 0 : BEHIND_TICKS_MAX
}

/**
 * Whether the recent rate of batches closes the gap in about the time that the snapshot would take. If any
 * progress were enough, a faulty source could hold this replica back with one batch in each period.
 */
function isClosing(s: State, gap: number, snapshotBytes: number): boolean {
  const executed = s.lastExecuted - (s.behindFrom ?? s.lastExecuted)
  const ticksMax = s.options.viewChangeTicksMax + snapshotBytes / RESTORED_BYTES_PER_TICK
  return executed * ticksMax >= gap * s.behindElapsed
}

function indexOf(proof: readonly SnapshotVote[] | null): Index {
  return proof?.[0]?.index ?? 0
}

function isAhead(s: State, index: Index): boolean {
  // Never fetch a snapshot at the index of this replica's own, because its log refers to that file.
  return index > (s.snapshot?.index ?? 0) && (index > s.lastExecuted || s.diverged)
}

function newestAhead(s: State): readonly SnapshotVote[] | null {
  let best: readonly SnapshotVote[] | null = null
  for (const index of s.snapshotVotes.keys()) {
    if (!isAhead(s, index) || index <= indexOf(best)) continue
    best = matchingSnapshotVotes(s, index) ?? best
  }
  return best
}

/**
 * Returns the sources not yet tried, best first: by their number of failures, whether they signed
 * the snapshot, and their order after this replica.
 */
function untried(s: State, { proof, failed }: SnapshotFetch): NodeId[] {
  const signers = new Set(proof.map((vote) => vote.sender))
  const own = s.replicas.indexOf(s.id)
  const behindUs = [...s.replicas.slice(own + 1), ...s.replicas.slice(0, own)]
  const rank = (id: NodeId): number =>
    2 * (s.sourceFailures.get(id) ?? 0) + (signers.has(id) ? 0 : 1)
  return behindUs.filter((id) => !failed.includes(id)).sort((a, b) => rank(a) - rank(b))
}

function fetch(s: State, fetching: SnapshotFetch, out: PbftOut): void {
  const [vote] = fetching.proof
  const [from] = untried(s, fetching)
  if (vote === undefined || from === undefined) return
  s.behindElapsed = 0
  s.fetching = { ...fetching, from }
  const { index, digest, bytes, time } = vote
  out.fetchSnapshot(from, { index, term: 0, time, configuration: s.configuration, digest, bytes })
  out.note({ rule: '5.3', event: 'fetching-state', peer: from, index })
}

/** Responds to a repeated vote with this replica's certificate, which the sender still lacks. */
export function onSnapshotVote(s: State, from: NodeId, vote: SnapshotVote, out: PbftOut): void {
  const votes = s.snapshotProof
  const again = s.snapshotVotes.get(vote.index)?.has(from) === true && from === vote.sender
  if (again && votes !== null && vote.index === s.snapshot?.index && mayServe(s, from, 1))
    out.send(from, { type: 'SnapshotProof', votes })
  onSnapshotVotes(s, [vote], out)
}

/**
 * Installs a fetched, certified snapshot. It advances `lastExecuted`, but never the low watermark,
 * which needs a full quorum.
 */
export function onSnapshotReceived(
  s: State,
  from: NodeId,
  snapshot: SnapshotMeta,
  out: PbftOut,
): void {
  const proof = s.fetching?.proof ?? null
  const vote = proof?.[0]
  s.fetching = null
  s.behindElapsed = 0
  if (vote === undefined || vote.index !== snapshot.index || vote.digest !== snapshot.digest)
    return out.note({ rule: '5.3', event: 'fetch-failed', index: snapshot.index })
  s.sourceFailures.delete(from)
  if (!isAhead(s, vote.index)) return
  s.snapshot = { ...snapshot, time: vote.time, configuration: s.configuration }
  s.snapshotHistory = vote.history
  s.snapshotProof = proof
  s.lastExecuted = snapshot.index
  s.executedBytes = 0
  s.askedInVainElapsed = null
  s.history = vote.history
  s.restoredThrough = snapshot.index
  s.keptAfter = snapshot.index
  s.hasFetchedState = true
  // After a divergence, the time and index may go back. Re-execution uses the agreed timestamps.
  s.agreedTime = vote.time
  s.diverged = false
  s.takingSnapshot = null
  s.ownDigests.clear()
  // Drop the waiting requests, since the snapshot may include any of them. The driver fails them
  // (PROTOCOL 2).
  clearWaiting(s)
  // Drop the primary's queue as well, so that clients' retries are proposed again.
  if (s.primary !== null) s.primary.queue = []
  s.primary?.proposed.clear()
  for (const [index, slot] of s.slots) {
    slot.executed = false
    if (index > snapshot.index) continue
    markExecuted(slot)
    if (index <= s.stable.index) s.slots.delete(index)
  }
  out.persist({ type: 'SnapshotInstalled', snapshot: s.snapshot, history: vote.history })
  out.restore(s.snapshot)
  takeRestoredCheckpoint(s, out)
  out.note({ rule: '5.3', event: 'state-fetched', index: snapshot.index })
  voteForSnapshot(s, out)
  for (const index of [...s.checkpoints.keys()].sort((a, b) => a - b)) tryStabilize(s, index, out)
  release(s, out)
  executeCommitted(s, out)
  // Send a Status, so that the peers respond with the batches after the snapshot.
  for (const id of others(s)) sendStatus(s, id, out)
}

export function onSnapshotFailed(
  s: State,
  snapshot: { readonly index: Index },
  peer: NodeId | null,
  out: PbftOut,
): void {
  const { index } = snapshot
  if (peer === null) {
    if (s.takingSnapshot?.index === index) s.takingSnapshot = null
    return out.note({ rule: '4.3', event: 'snapshot-failed', index })
  }
  const { fetching } = s
  if (fetching?.from !== peer || fetching.proof[0]?.index !== index) return
  s.sourceFailures.set(peer, (s.sourceFailures.get(peer) ?? 0) + 1)
  s.fetching = { ...fetching, failed: [...fetching.failed, peer], from: null }
  s.behindElapsed = 0
  out.note({ rule: '5.3', event: 'fetch-failed', peer, index })
}
