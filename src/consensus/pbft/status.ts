/**
 * Retransmits lost messages. Each replica periodically sends a Status with its progress, and
 * replicas that are ahead respond with what it lacks. All of that is self-certifying, so it does
 * not matter who sends it. The driver withholds copies of what is still in flight
 * (replica/driver/retransmissions.ts).
 */

import { FIRST_EPOCH, type Index, type NodeId } from '../ids.js'
import { tickBatchSource, wantsBatchesFrom } from './batch-source.js'
import { reportsArrival } from './change-barrier.js'
import { certificateRulesAt } from './checkpoint.js'
import { holdLogFor } from './compaction.js'
import { sendEpochEndVotes, sendEpochProof } from './epochs.js'
import { executeCommitted, fetchBatch } from './execution.js'
import {
  type Commit,
  type CommittedBatch,
  type FetchBatch,
  type FetchedBatch,
  type Prepare,
  type Status,
  statementBytes,
} from './messages.js'
import { advance, prepare, slotAt, votesOf } from './ordering.js'
import { commitsProblem } from './proofs.js'
import { epochOf } from './quorum.js'
import { bytesOf, isCheapToCopy } from './requests/size.js'
import { chargeResend, mayResend, tickResendBudgets } from './resend-budget.js'
import { addBatch, batchAt, committedBatch, committedBytes } from './slot.js'
import { repeatVote } from './snapshot.js'
import {
  highWatermark,
  isPrimary,
  others,
  type PbftOut,
  type State,
  unexecutedSlots,
} from './state.js'
import { digestOf } from './statements.js'
import { isUnfit } from './tenure.js'
import { holdsLateProposal } from './time.js'

/** Each peer may get at least this many responses to its Status messages per tick. */
const ANSWERS_MIN = 4
/** A replica that lacks more batches than this gets them only from the source that it chose. */
const COPIED_BATCHES_MAX = 64

export function tickStatus(s: State, out: PbftOut): void {
  s.served.clear()
  s.servedBytes.clear()
  tickResendBudgets(s)
  tickBatchSource(s)
  for (const slot of unexecutedSlots(s)) {
    if (slot.fetchElapsed === null) continue
    slot.fetchElapsed++
    fetchBatch(s, slot, out)
  }
  if (++s.statusElapsed >= s.options.statusTicks) broadcastStatus(s, out)
}

/** The tick of a node that is not a replica in its epoch. Peers reply with an epoch proof. */
export function tickStatusAsNonMember(s: State, out: PbftOut): void {
  s.served.clear()
  if (++s.statusElapsed >= s.options.statusTicks) broadcastStatus(s, out)
}

/**
 * Handles a Status from a replica that shares no epoch with this one. If the sender is ahead, it is
 * asked for the epoch proofs, because all replicas of this epoch may have been removed.
 */
export function onStatusAcrossEpochs(s: State, from: NodeId, m: Status, out: PbftOut): void {
  if (!mayServe(s, from, s.options.catchUpBatchesMax)) return
  if (epochOf(m.view) > s.epoch) sendStatus(s, from, out)
  else sendEpochProof(s, from, m.view, out)
}

export function broadcastStatus(s: State, out: PbftOut): void {
  s.statusElapsed = 0
  for (const id of others(s)) sendStatus(s, id, out)
}

/** Sends this replica's Status to a peer, which responds with what this replica lacks. */
export function sendStatus(s: State, id: NodeId, out: PbftOut): void {
  const { view, active, lastExecuted: executed } = s
  const stable = s.stable.index
  const isOver = s.tenure.isOver || holdsLateProposal(s)
  s.statusExecuted = executed
  s.statusBytes = 0
  const m: Status = {
    type: 'Status',
    view,
    active,
    stable,
    executed,
    isOver,
    isUnfit: isUnfit(s),
    ...(!wantsBatchesFrom(s, id) && { wantsNoBatches: true }),
    ...(reportsArrival(s) && { hasArrived: true }),
  }
  out.send(id, s.lostPrimary?.views.get(s.id) === view ? { ...m, hasLostPrimary: true } : m)
}

/**
 * Charges `batches` to a peer's limit for this tick, and returns false if that is exceeded. The
 * limit is one window or a few responses, so that a flood of requests costs bounded work.
 */
export function mayServe(s: State, to: NodeId, batches: number): boolean {
  const { windowIndices, catchUpBatchesMax } = s.options
  const served = s.served.get(to) ?? 0
  if (served + batches > Math.max(windowIndices, ANSWERS_MIN * catchUpBatchesMax)) return false
  s.served.set(to, served + batches)
  return true
}

/** Charges bytes to a peer's limit for this tick, as a short request may ask for a large batch. */
function mayServeBytes(s: State, to: NodeId, bytes: number): boolean {
  const given = s.servedBytes.get(to) ?? 0
  if (given > 0 && given + bytes > s.options.answerBytesMax) return false
  s.servedBytes.set(to, given + bytes)
  return true
}

export function onStatus(s: State, from: NodeId, m: Status, out: PbftOut): void {
  if (!mayServe(s, from, s.options.catchUpBatchesMax))
    return out.note({ rule: '5.2', event: 'asks-too-much', peer: from })
  if (mayResend(s, from)) repeatProofs(s, from, m, out)
  if (m.executed < s.lastExecuted) return sendCommitted(s, from, m, out)
  s.servedFrom.delete(from)
  // A replica whose disk lost votes (`mute`) may lack some of them, so it repeats none.
  if (s.mute) return
  if (m.view === s.view && m.active && s.active) repeatVotes(s, from, m.executed, out)
}

/** Sends a peer the view, snapshot and checkpoint proofs that its Status shows it lacks. */
function repeatProofs(s: State, from: NodeId, m: Status, out: PbftOut): void {
  chargeResend(s, from, 0)
  helpIntoView(s, from, m, out)
  repeatVote(s, from, out)
  sendEpochEndVotes(s, from, m.executed, out)
  if (m.stable < s.stable.index && s.stable.checkpoints.length > 0)
    out.send(from, { type: 'StableCheckpoint', checkpoints: s.stable.checkpoints })
  for (const ofIndex of s.checkpoints.values()) {
    const own = ofIndex.get(s.id)
    if (own !== undefined && own.index > m.stable) out.send(from, own)
  }
}

/**
 * Sends a lagging replica the proof of the current view or the next epoch. During a view change,
 * resends this replica's VIEW-CHANGE.
 */
function helpIntoView(s: State, from: NodeId, m: Status, out: PbftOut): void {
  if (epochOf(m.view) < s.epoch) return sendEpochProof(s, from, m.view, out)
  if (m.view > s.view || (m.view === s.view && m.active)) return
  const proof = s.active ? s.newView : s.viewChange
  if (proof === null || (!s.active && proof.view !== s.view)) return
  const bytes = statementBytes(proof)
  chargeResend(s, from, bytes)
  if (mayServeBytes(s, from, bytes)) out.send(from, proof)
}

/**
 * Sends some batches that the other replica lacks, each with the commits that prove it. If it asks
 * from the same index again, either the batches are deleted here and no snapshot is certified, or
 * it cannot use them:
 * 1. A faulty replica's COMMIT counts by its MAC, but its signature is invalid (decision 14). Q
 *    commit an index with it, and none of them can prove that.
 * 2. The faulty replica signs the next checkpoint, as do the others. The index is complete, and no
 *    view will agree on it again.
 * 3. It falls silent. A replica that missed the index cannot pass it. Without its vote no further
 *    checkpoint becomes stable, and the window fills.
 *
 * A replica whose state differs from that of Q cannot use them either, as it executes nothing until
 * it has their state. In each case a snapshot is due at the current index if the peer stays stuck.
 */
function sendCommitted(s: State, to: NodeId, m: Status, out: PbftOut): void {
  const { executed } = m
  const before = s.servedFrom.get(to)
  const again = before?.index === executed ? before.again + 1 : 0
  const isStuck = again > 0 && (executed < s.stable.index || m.isUnfit)
  if (isStuck) {
    s.askedInVainElapsed ??= 0
    // Offer the snapshot too. Its vote may have been lost, or forgotten in a restart, and nothing
    // else announces a snapshot while the batches are still here.
    offerSnapshot(s, to, executed, out)
  }
  const stuckTicks = isStuck ? (before?.stuckTicks ?? 0) : undefined
  s.servedFrom.set(to, { index: executed, again, stuckTicks })
  holdLogFor(s, executed)
  // Send only a snapshot to an empty replica of a restored cluster. It lacks the backup, and would
  // replay the log on an empty state.
  if (executed === 0 && s.options.isRestored === true && s.epoch > FIRST_EPOCH)
    return offerSnapshot(s, to, executed, out)
  const isFar = executed + s.options.pipelineIndices < s.lastExecuted
  const isMany = executed + COPIED_BATCHES_MAX < s.lastExecuted
  const through = Math.min(executed + s.options.catchUpBatchesMax, s.lastExecuted)
  let bytes = 0
  for (let index = executed + 1; index <= through && bytes < s.options.catchUpBytesMax; index++) {
    if (!mayResend(s, to, index)) continue
    const slot = s.slots.get(index)
    const size = slot === undefined ? undefined : committedBytes(slot)
    // The batch was deleted below a checkpoint, so offer a certified snapshot instead.
    if (slot?.committed == null || size === undefined) return offerSnapshot(s, to, executed, out)
    // Over a long gap, even small batches are too expensive for every replica to send.
    if (isMany && m.wantsNoBatches === true) return
    // An old view's commits must go with their batch: sent singly, they would be ignored after
    // later commits, or in a later epoch.
    const isOld = slot.committed[0]?.view !== s.view
    const isNear = !isFar && !isOld
    // The peer may not need the batch. If it is close and has advanced since its last Status, it
    // will soon execute it. If it is far behind, it will switch from the primary to a backup.
    const mayNotNeed = again === 0 && (isNear || (isFar && isPrimary(s)))
    if (!isCheapToCopy(size, s.options) && (m.wantsNoBatches === true || mayNotNeed)) {
      if (!isNear || s.mute || !mayResend(s, to)) return
      for (const commit of slot.committed) resendVote(s, to, commit, out)
      continue
    }
    if (!mayServeBytes(s, to, size)) return
    chargeResend(s, to, size, index)
    const batch = committedBatch(slot) ?? null
    out.send(to, { type: 'CommittedBatch', commits: slot.committed, batch })
    bytes += size
    // Refund the batches that were charged for this Status but not sent.
    if (bytes >= s.options.catchUpBytesMax)
      s.served.set(to, (s.served.get(to) ?? 0) - (through - index))
  }
}

function offerSnapshot(s: State, to: NodeId, executed: Index, out: PbftOut): void {
  const votes = s.snapshotProof
  if (votes !== null && (votes[0]?.index ?? 0) > executed)
    out.send(to, { type: 'SnapshotProof', votes })
}

/**
 * Sends the same votes again, byte for byte, in case they were lost. A backup that has prepared a
 * proposal has it on disk, so the proposal is not resent to that backup.
 */
function repeatVotes(s: State, to: NodeId, executed: Index, out: PbftOut): void {
  const through = Math.min(executed + s.options.catchUpBatchesMax, highWatermark(s))
  let bytes = 0
  for (let index = executed + 1; index <= through && mayResend(s, to); index++) {
    const slot = s.slots.get(index)
    if (slot === undefined) continue
    const { proposed } = slot
    const mayLack = isPrimary(s) && slot.prepares.get(to)?.view !== s.view
    const batch = mayLack ? batchAt(slot, proposed?.digest) : null
    if (proposed !== null && batch != null && bytes < s.options.repeatBytesMax) {
      const size = bytesOf(batch)
      if (mayServeBytes(s, to, size)) out.send(to, { type: 'PrePrepare', proposed, batch })
      chargeResend(s, to, size)
      bytes += size
    }
    for (const vote of votesOf(slot, s.id)) if (vote.view === s.view) resendVote(s, to, vote, out)
  }
}

function resendVote(s: State, to: NodeId, vote: Prepare | Commit, out: PbftOut): void {
  chargeResend(s, to, 0)
  out.send(to, vote)
}

/** Executes a batch that Q have committed, whatever the current view. */
export function onCommittedBatch(s: State, from: NodeId, m: CommittedBatch, out: PbftOut): void {
  const [first] = m.commits
  const index = first?.index ?? 0
  const problem = commitsProblem(m.commits, certificateRulesAt(s, index))
  if (first === undefined || problem !== null || digestOf(s, m.batch) !== first.digest)
    return out.note({ rule: '4.2', event: 'malformed', index, detail: problem ?? 'another batch' })
  // Commits may be far ahead of this replica's stable checkpoint. Ignore those that it cannot
  // execute soon.
  const farthest = Math.max(highWatermark(s), s.lastExecuted) + s.options.windowIndices
  if (index <= s.lastExecuted || index > farthest) return
  const slot = slotAt(s, index)
  if (slot.committed !== null && committedBatch(slot) !== undefined) return
  if (!slot.batches.has(first.digest)) {
    addBatch(slot, first.digest, m.batch)
    out.persist({ type: 'Body', index, batch: m.batch })
  }
  if (slot.committed === null) {
    slot.committed = m.commits
    out.persist({ type: 'Committed', commits: m.commits })
  }
  out.note({ rule: '4.2', event: 'catch-up', index })
  executeCommitted(s, out)
  // Ask for the next batches as soon as a full response is executed, or a busy cluster would always
  // stay ahead. A response is full at either its count or its byte limit.
  s.statusBytes = (s.statusBytes ?? 0) + bytesOf(m.batch)
  const isFull = index <= s.lastExecuted && s.statusBytes >= s.options.catchUpBytesMax
  if (isFull || s.lastExecuted >= s.statusExecuted + s.options.catchUpBatchesMax)
    sendStatus(s, from, out)
}

export function onFetchBatch(s: State, from: NodeId, m: FetchBatch, out: PbftOut): void {
  const slot = s.slots.get(m.index)
  if (slot?.batches.has(m.digest) !== true) return
  // Check the limits first, since each response decodes the batch again.
  const mayAsk = mayResend(s, from, m.index) && mayServe(s, from, 1)
  const batch = mayAsk ? batchAt(slot, m.digest) : undefined
  if (batch === null) return
  const bytes = bytesOf(batch)
  if (batch !== undefined) chargeResend(s, from, bytes, m.index)
  if (batch === undefined || !mayServeBytes(s, from, bytes))
    return out.note({ rule: '5.2', event: 'asks-too-much', peer: from })
  out.send(from, { type: 'FetchedBatch', index: m.index, batch })
}

/** Accepts a batch only if its digest is known here. */
export function onFetchedBatch(s: State, m: FetchedBatch, out: PbftOut): void {
  const slot = s.slots.get(m.index)
  if (slot === undefined) return
  const wanted = [slot.proposed?.digest, slot.committed?.[0]?.digest]
  // Do not hash a batch that was not requested.
  if (wanted.every((digest) => digest === undefined || slot.batches.has(digest))) return
  const digest = digestOf(s, m.batch)
  if (!wanted.includes(digest) || slot.batches.has(digest)) return
  addBatch(slot, digest, m.batch)
  slot.fetchElapsed = null
  out.persist({ type: 'Body', index: m.index, batch: m.batch })
  out.note({ rule: '4.4', event: 'batch-fetched', index: m.index })
  prepare(s, slot, out)
  advance(s, slot, out)
  executeCommitted(s, out)
}
