/**
 * Checkpoints (TOCS 2002 §4.3). At each multiple of checkpointInterval the replicas send the digest
 * of their state. Once Q agree it is stable, and earlier messages can be deleted. A replica that
 * lacks a certified state fetches it.
 */

import type { Index, NodeId } from '../ids.js'
import { release } from './compaction.js'
import { stateBytes } from './encoding.js'
import { checkpointDigest, endEpoch, epochAt, previousEpochEnd, replicasIn } from './epochs.js'
import type { Checkpoint, Digest } from './messages.js'
import { advance, inWindow, prepare, proposeQueued } from './ordering.js'
import { type CertificateRules, checkpointsProblem } from './proofs.js'
import { quorum } from './quorum.js'
import { trimStableSlot } from './slot.js'
import type { StableState } from './state.js'
import { others, type PbftOut, type State } from './state.js'
import { countOnceDurable, digestOfBytes, signCheckpoint } from './statements.js'

/** The checkpoint state of a replica. Only `stable` is on disk. */
export interface CheckpointState {
  stable: StableState
  /** The received CHECKPOINT messages by index and sender. Only a sender's first is kept. */
  readonly checkpoints: Map<Index, Map<NodeId, Checkpoint>>
  /** Digest of this replica's state at each checkpoint. */
  readonly ownDigests: Map<Index, Digest>
  /** The digest of all executed batches at each index whose checkpoint or snapshot is pending. */
  readonly histories: Map<Index, Digest>
}

export function newCheckpointState(): CheckpointState {
  return {
    stable: { index: 0, digest: '', checkpoints: [] },
    checkpoints: new Map(),
    ownDigests: new Map(),
    histories: new Map(),
  }
}

export function certificateRules(s: State): CertificateRules {
  const { replicas, epoch, options } = s
  const formerReplicas = () => replicasIn(s, epoch - 1)
  const { windowIndices } = options
  return { replicas, epoch, windowIndices, began: previousEpochEnd(s), formerReplicas }
}

/** Returns the replicas and epoch that must sign the commits of this index. */
export function certificateRulesAt(s: State, index: Index): CertificateRules {
  const epoch = epochAt(s, index)
  return { ...certificateRules(s), epoch, replicas: replicasIn(s, epoch) }
}

/** Whether the replicas sign their state after this index. */
export function isCheckpoint(s: State, index: Index): boolean {
  return index % s.options.checkpointInterval === 0 || index === s.ending?.index
}

/**
 * Handles the digest of the machine's state after `index`. The batches up to there are on disk, so
 * the state can be restored.
 */
export function onCheckpointTaken(
  s: State,
  at: { index: Index; digest: string },
  out: PbftOut,
): void {
  const history = s.histories.get(at.index)
  if (at.index < s.stable.index || history === undefined) return
  const state = digestOfBytes(s, stateBytes(history, at.digest))
  if (s.ending?.index === at.index) s.ending.state = state
  const digest = checkpointDigest(s, at.index, state)
  // This checks a restored snapshot: f+1 replicas certified its file, and a quorum its state.
  if (at.index === s.stable.index) {
    if (digest !== s.stable.digest) diverge(s, at.index, out)
    else if (s.ending?.index === at.index) endEpoch(s, s.stable.checkpoints, out)
    return
  }
  s.ownDigests.set(at.index, digest)
  out.note({ rule: '4.3', event: 'checkpoint-taken', index: at.index })
  if (s.mute) out.note({ rule: 'PROTOCOL 5', event: 'vote-withheld', index: at.index })
  else sendCheckpoint(s, signCheckpoint(s, at.index, digest), out)
  tryStabilize(s, at.index, out)
}

function sendCheckpoint(s: State, checkpoint: Checkpoint, out: PbftOut): void {
  for (const id of others(s)) out.send(id, checkpoint)
  // Count the own checkpoint now if all is on disk, since no further Persisted input may arrive.
  if (s.persistedBatch === s.batch) countOwnCheckpoint(s, checkpoint, out)
  else countOnceDurable(s, checkpoint)
}

/**
 * Takes a checkpoint of a restored snapshot, if one is due at its index. Otherwise:
 * 1. All replicas have a snapshot at 30 and have sent CHECKPOINT(30), but it is stable nowhere.
 * 2. All lose power.
 * 3. No replica executes 30 again. The low watermark h stays, the window fills, and the cluster
 *    stops.
 */
export function takeRestoredCheckpoint(s: State, out: PbftOut): void {
  const index = s.snapshot?.index ?? 0
  if (index <= s.stable.index || !isCheckpoint(s, index)) return
  s.histories.set(index, s.snapshotHistory)
  out.takeCheckpoint(index)
}

export function onCheckpoint(s: State, m: Checkpoint, out: PbftOut): void {
  const about = { rule: '4.3', peer: m.sender, index: m.index }
  if (m.epoch !== s.epoch || !s.replicas.includes(m.sender))
    return out.note({ ...about, event: 'malformed' })
  if (m.index <= s.stable.index || !isCheckpoint(s, m.index))
    return out.note({ ...about, event: 'stale-message' })
  addCheckpoint(s, m)
  tryStabilize(s, m.index, out)
}

/** Keeps the first checkpoint of each sender for an index, and a limited number of indices. */
function addCheckpoint(s: State, m: Checkpoint): void {
  let ofIndex = s.checkpoints.get(m.index)
  if (ofIndex === undefined) {
    ofIndex = new Map()
    s.checkpoints.set(m.index, ofIndex)
  }
  if (!ofIndex.has(m.sender)) ofIndex.set(m.sender, m)
  limitCheckpointsOf(s, m.sender)
}

/**
 * Limits the checkpoints kept of one sender, since a faulty replica may send any index. This
 * replica's own are not limited. There are only as many as it executed above h, and they are
 * needed. With a limit, this could happen:
 * 1. A faulty replica withholds its CHECKPOINTs until the window is full. It sends batches to a
 *    replica that was cut off, but never shows what is stable.
 * 2. That replica executes to the end of the window, far above its h, and would drop its first
 *    checkpoints.
 * 3. The faulty replica falls silent. The others need exactly those checkpoints to move their
 *    window, and nobody would send them again.
 */
function limitCheckpointsOf(s: State, sender: NodeId): void {
  if (sender === s.id) return
  const max = 1 + Math.ceil(s.options.windowIndices / s.options.checkpointInterval)
  const indices = [...s.checkpoints].filter(([, of]) => of.has(sender)).map(([index]) => index)
  if (indices.length <= max) return
  // Drop the highest index, because correct replicas send checkpoints of nearby indices.
  const farthest = Math.max(...indices)
  const of = s.checkpoints.get(farthest)
  of?.delete(sender)
  if (of?.size === 0) s.checkpoints.delete(farthest)
}

/** Handles a checkpoint certificate (a quorum of CHECKPOINTs) that a peer has sent. */
export function onStableCheckpoint(
  s: State,
  checkpoints: readonly Checkpoint[],
  out: PbftOut,
): void {
  const problem = checkpointsProblem(checkpoints, certificateRules(s))
  const index = checkpoints[0]?.index ?? 0
  if (problem !== null) return out.note({ rule: '4.3', event: 'malformed', detail: problem })
  if (index <= s.stable.index || !isNewestAhead(s, index)) return
  // Overwrite a sender's earlier, different checkpoint: it must not defeat a valid certificate.
  const ofIndex = s.checkpoints.get(index) ?? new Map<NodeId, Checkpoint>()
  for (const one of checkpoints) ofIndex.set(one.sender, one)
  s.checkpoints.set(index, ofIndex)
  tryStabilize(s, index, out)
}

/**
 * Whether no later certified checkpoint is ahead of this replica. Drops older ones, because only
 * the newest is needed, and a faulty replica could send all that ever existed.
 */
function isNewestAhead(s: State, index: Index): boolean {
  if (index <= s.lastExecuted) return true
  const ahead = [...s.checkpoints.keys()].filter((one) => one > s.lastExecuted)
  if (ahead.some((one) => one > index && agreeing(s, one, quorum(s.replicas.length)) !== null))
    return false
  for (const one of ahead) if (one < index) s.checkpoints.delete(one)
  return true
}

/** Makes the checkpoint at `index` stable if Q agree, or finds that this replica has diverged. */
export function tryStabilize(s: State, index: Index, out: PbftOut): void {
  const certificate = agreeing(s, index, quorum(s.replicas.length))
  if (certificate === null) return
  const own = s.ownDigests.get(index)
  // Wait for the local digest, unless a restored snapshot (certified by f+1) covers this index.
  // That state is compared once it is restored.
  if (own === undefined && index > s.restoredThrough) return
  if (own !== undefined && certificate[0]?.digest !== own) return diverge(s, index, out)
  makeStable(s, certificate, out)
}

/** Returns `needed` checkpoints of an index with the same digest, or null. */
function agreeing(s: State, index: Index, needed: number): readonly Checkpoint[] | null {
  const byDigest = new Map<Digest, Checkpoint[]>()
  for (const one of s.checkpoints.get(index)?.values() ?? []) {
    const group = byDigest.get(one.digest)
    if (group === undefined) byDigest.set(one.digest, [one])
    else group.push(one)
  }
  for (const group of byDigest.values()) if (group.length >= needed) return group.slice(0, needed)
  return null
}

/** Stops execution because this replica's state differs from a quorum's, which it then fetches. */
function diverge(s: State, index: Index, out: PbftOut): void {
  if (s.diverged) return
  s.diverged = true
  out.note({ rule: '4.3', event: 'state-diverged', index })
}

/** Makes a checkpoint stable, which raises the low watermark h and trims the slots below it. */
export function makeStable(s: State, checkpoints: readonly Checkpoint[], out: PbftOut): void {
  const [first] = checkpoints
  if (first === undefined || first.index <= s.stable.index) return
  if (first.index === s.ending?.index && s.ownDigests.get(first.index) === first.digest)
    return endEpoch(s, checkpoints, out)
  // Iterate over slots, not indices, since a replica that was away may lack millions.
  for (const [index, slot] of s.slots)
    if (slot.executed && index > s.stable.index && index <= first.index) trimStableSlot(slot, s.id)
  s.stable = { index: first.index, digest: first.digest, checkpoints }
  out.persist({ type: 'Stable', checkpoints })
  out.note({ rule: '4.3', event: 'checkpoint-stable', index: first.index })
  for (const index of s.checkpoints.keys()) if (index <= first.index) s.checkpoints.delete(index)
  for (const index of s.ownDigests.keys()) if (index <= first.index) s.ownDigests.delete(index)
  for (const index of s.histories.keys())
    if (index < first.index && index !== s.takingSnapshot?.index) s.histories.delete(index)
  release(s, out)
  // The window has moved, so vote on the slots that are now inside it.
  for (const slot of [...s.slots.values()]) {
    if (!inWindow(s, slot.index)) continue
    prepare(s, slot, out)
    advance(s, slot, out)
  }
  proposeQueued(s, out)
}

/** Counts this replica's own checkpoint once it is on disk. */
export function countOwnCheckpoint(s: State, own: Checkpoint, out: PbftOut): void {
  if (own.index <= s.stable.index) return
  addCheckpoint(s, own)
  tryStabilize(s, own.index, out)
}
