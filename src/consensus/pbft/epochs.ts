/**
 * Epochs: a replica is added or removed, or gets another key (key-change.ts). From then on only the
 * replicas and keys of the new epoch count.
 * 1. The change is ordered like a request. The index that executes it is the last of its epoch:
 *    whatever was proposed for later ones is dropped, committed or not, and proposed again.
 * 2. The replicas sign a checkpoint there. Its digest covers the change.
 * 3. A replica with Q of these checkpoints enters the next epoch, in its first view, and passes
 *    them on to replicas that come later.
 *
 * Nothing is executed between 1 and 3, and the last state is snapshotted only after 3. Otherwise:
 * 1. n1 and n2 execute the change at 10, when Q have already committed 11 in the old epoch.
 * 2. n3 fetches the state after 10 without the change in its log, and would execute that 11.
 * 3. The new epoch gives 11 to another batch.
 *
 * Until step 3, the snapshot from before the change is offered. A replica that lacks the state
 * needs it to sign the checkpoint of step 2, for which Q may need that replica. So the change is
 * executed only when every correct replica has the state before it, or can fetch it
 * (change-barrier.ts).
 */

import { assert } from '../../base/assert.js'
import type { Configuration, Request, Voters } from '../contract.js'
import type { Index, NodeId } from '../ids.js'
import { FIRST_EPOCH } from '../ids.js'
import {
  decodeKeyChange,
  isChangeApplicable,
  type KeyChange,
  membersAfter,
  replicasBefore,
} from '../key-change.js'
import type { Barrier } from './change-barrier.js'
import { certificateRules } from './checkpoint.js'
import { lastStateBytes } from './encoding.js'
import { executeCommitted } from './execution.js'
import type { Checkpoint, Digest, EpochEnd, EpochProof, SnapshotVote } from './messages.js'
import { becomePrimary } from './new-view.js'
import { type CertificateRules, checkpointsProblem } from './proofs.js'
import { epochOf, firstView, weakQuorum } from './quorum.js'
import { forwardToPrimary } from './requests/forwarding.js'
import { restartTimers } from './requests/timers.js'
import { enterView, trimStableSlot } from './slot.js'
import { matchingSnapshotVotes, voteForSnapshot } from './snapshot.js'
import { takeSnapshot } from './snapshot-schedule.js'
import {
  configurationOf,
  isPrimary,
  isReplica,
  type PbftOut,
  primary,
  type State,
  setMembers,
} from './state.js'
import { digestOfBytes } from './statements.js'
import { newTenure } from './tenure.js'
import { startViewChange } from './view-change.js'

/** Maximum number of membership changes of a cluster, as each log segment has all their proofs. */
const EPOCHS_MAX = 256

/** An epoch that is over, but whose last checkpoint is not certified yet. */
export interface EndingEpoch {
  readonly index: Index
  readonly change: KeyChange
  /** f+1 votes for the snapshot before the change, or null if unneeded. Old recordings omit it. */
  readonly votes?: readonly SnapshotVote[] | null
  /** Digest of the state after the epoch's last index. Null until the machine has computed it. */
  state: Digest | null
  /** Ticks since the last index was executed. */
  elapsed: number
}

/** The replicas and their changes. `configuration` and `epochs` are on disk. */
export interface EpochState {
  configuration: Configuration
  /** The replicas, sorted by the bytes of their names. The primary of view v is number v mod n. */
  replicas: readonly NodeId[]
  epoch: number
  /** For each epoch after the first, the proof that it began. */
  epochs: readonly EpochProof[]
  /** Not null if `lastExecuted` is the last index of its epoch, until the next one begins. */
  ending: EndingEpoch | null
  /** Ticks since the last attempt to snapshot before a membership change. Null if none waits. */
  changeWaitsElapsed: number | null
  /** The membership change before which this replica has stopped in this epoch, if any. */
  barrier?: Barrier | null
  /** The last executed index of each replica that reports having reached the membership change. */
  arrivals?: Map<NodeId, Index> | null
  /** The WAL batch with this epoch's proof; 0 if it was on disk at startup. */
  epochBatch: number
}

export function newEpochState(): EpochState {
  return {
    configuration: configurationOf([]),
    replicas: [],
    epoch: FIRST_EPOCH,
    epochs: [],
    ending: null,
    changeWaitsElapsed: null,
    barrier: null,
    arrivals: null,
    epochBatch: 0,
  }
}

/**
 * Returns the change that ends the current epoch, or null. The signatures were verified before the
 * batch was accepted. A change for another epoch does nothing.
 */
export function changeIn(s: State, requests: readonly Request[]): KeyChange | null {
  for (const { enables, command } of requests) {
    const change = enables === true ? decodeKeyChange(command) : null
    if (change === null || change.epoch !== s.epoch + 1 || change.epoch > EPOCHS_MAX) continue
    if (isChangeApplicable(change, s.replicas)) return change
  }
  return null
}

/** Marks the epoch as ending if the index just executed contains a valid change. */
export function detectEpochEnd(s: State, requests: readonly Request[]): void {
  const change = changeIn(s, requests)
  if (change === null) return
  const index = s.lastExecuted
  s.ending = { index, change, votes: matchingSnapshotVotes(s, index - 1), state: null, elapsed: 0 }
}

/**
 * Sends a peer the snapshot votes that let this replica execute a membership change. Otherwise:
 * 1. n1 and n3 fail to write their snapshots, and execute the change on the votes of n2 and n4.
 * 2. n4 fails before its vote has reached n2, which keeps waiting for a second vote.
 * 3. The epoch cannot end without the checkpoint of n2.
 */
export function sendEpochEndVotes(
  { ending }: State,
  to: NodeId,
  executed: Index,
  out: PbftOut,
): void {
  if (ending?.votes != null && executed === ending.index - 1)
    out.send(to, { type: 'SnapshotProof', votes: ending.votes })
}

export function isLastOfEpoch(s: State, index: Index): boolean {
  return index === s.ending?.index || s.epochs.some((proof) => lastIndexOf(proof) === index)
}

/** Returns the last index of the epoch before, or undefined in the first epoch. */
export function previousEpochEnd(s: State): Index | undefined {
  return lastIndexOf(s.epochs.at(-1))
}

function lastIndexOf(proof: EpochProof | undefined): Index | undefined {
  return proof?.checkpoints[0]?.index
}

/** Returns the epoch of an index. Its commits are valid with the keys of that epoch. */
export function epochAt(s: State, index: Index): number {
  const later = s.epochs.filter((proof) => index <= (lastIndexOf(proof) ?? 0))
  return s.epoch - later.length
}

export function replicasIn(s: State, epoch: number): readonly NodeId[] {
  if (epoch >= s.epoch) return s.replicas
  const changes = s.epochs.slice(epoch).map(({ change }) => change)
  return replicasBefore(s.replicas, changes)
}

/** Returns which replicas' maintenance votes count at an index. */
export function votersAt(s: State, index: Index): Voters {
  const epoch = epochAt(s, index)
  const formerKeys = s.epochs.slice(0, epoch).map(({ change }) => change.formerKey)
  return { epoch, needed: weakQuorum(replicasIn(s, epoch).length), formerKeys }
}

/**
 * True if a restart would find this replica in its current epoch. Until then it may still need the
 * checkpoint of a removed replica to collect Q.
 */
export function isEpochDurable(s: State): boolean {
  return s.persistedBatch >= s.epochBatch
}

/**
 * Derives a checkpoint's digest from the state's digest. An epoch's last checkpoint also covers the
 * membership change, so its signatures cannot be combined with another change.
 */
export function checkpointDigest(s: State, index: Index, state: Digest): Digest {
  const { ending } = s
  const change =
    ending?.index === index
      ? ending.change
      : s.epochs.find((proof) => lastIndexOf(proof) === index)?.change
  return change === undefined ? state : lastDigest(s, { change, state })
}

function lastDigest(s: State, end: EpochEnd): Digest {
  return digestOfBytes(s, lastStateBytes(end))
}

/** Returns why the proof does not lead from this replica's epoch to the next one, or null. */
export function epochProblem(s: State, proof: EpochProof, rules: CertificateRules): string | null {
  const { change, checkpoints } = proof
  if (change.epoch !== s.epoch + 1) return 'of another epoch'
  if (!isChangeApplicable(change, s.replicas)) return 'a change of other replicas'
  const problem = checkpointsProblem(checkpoints, rules)
  if (problem !== null) return problem
  const [last] = checkpoints
  if (last === undefined || last.index <= (previousEpochEnd(s) ?? 0))
    return 'an epoch without an index'
  return last.digest === lastDigest(s, proof) ? null : 'checkpoints of another change'
}

/** Ends the epoch with a quorum of checkpoints that match this replica's final state. */
export function endEpoch(s: State, checkpoints: readonly Checkpoint[], out: PbftOut): void {
  const { ending } = s
  assert(ending?.state != null, 'a state was compared with that of Q')
  begin(s, { change: ending.change, state: ending.state, checkpoints }, out)
}

/** Handles the proof of the next epoch, from a replica that is in it already. */
export function onEpochEnd(s: State, proof: EpochProof, out: PbftOut): void {
  const problem = epochProblem(s, proof, certificateRules(s))
  if (problem === null) return begin(s, proof, out)
  out.note({ rule: 'PROTOCOL 13', event: 'malformed', detail: problem })
}

/** Sends the next epoch's proof to a replica whose view shows that it is in an earlier epoch. */
export function sendEpochProof(s: State, to: NodeId, view: number, out: PbftOut): void {
  const proof = s.epochs[epochOf(view)]
  if (proof === undefined) return
  const { checkpoints, ...end } = proof
  out.send(to, { type: 'StableCheckpoint', checkpoints, end })
}

function begin(s: State, proof: EpochProof, out: PbftOut): void {
  const { checkpoints, ...end } = proof
  s.epochBatch = out.persist({ type: 'Stable', checkpoints, end })
  enterEpoch(s, proof)
  const { epoch, view: term } = s
  out.note({ rule: 'PROTOCOL 13', event: 'epoch-begun', index: s.stable.index, term })
  assert(epoch === proof.change.epoch, 'epochs follow each other')
  if (!isReplica(s)) return
  // Vote for the snapshot again, because other replicas do not count votes of the old epoch.
  voteForSnapshot(s, out)
  if (s.lastExecuted === s.stable.index) takeSnapshot(s, out)
  // Skip a primary that was just added or got a new key: it must first start and fetch the state.
  if (primary(s) === proof.change.replica) startViewChange(s, s.view + 1, out)
  else if (isPrimary(s)) becomePrimary(s, null, out)
  else forwardToPrimary(s, out)
  executeCommitted(s, out)
}

/** Enters the epoch with its proof's checkpoint as stable. The replica may lack that state. */
export function enterEpoch(s: State, proof: EpochProof): void {
  const { change, checkpoints } = proof
  const [last] = checkpoints
  assert(last !== undefined, 'an epoch has a last checkpoint')
  const { index, digest } = last
  s.epochs = [...s.epochs, proof]
  s.epoch = change.epoch
  setMembers(s, membersAfter(s.configuration.members, [change]))
  s.view = firstView(s.epoch)
  s.active = true
  s.stable = { index, digest, checkpoints }
  s.floor = 0
  s.ending = null
  s.changeWaitsElapsed = null
  s.barrier = null
  s.arrivals = null
  for (const [at, slot] of s.slots) {
    // Keep only the commits up to the epoch's last index, which other replicas may still need.
    if (at > index || slot.committed === null) s.slots.delete(at)
    else {
      enterView(slot)
      trimStableSlot(slot, '')
      slot.preparedIn = null
      slot.committedIn = null
    }
  }
  for (const one of [s.viewChanges, s.checkpoints, s.snapshotVotes, s.ownDigests]) one.clear()
  for (const one of [s.activeIn, s.unfit, s.rates]) one.clear()
  if (!s.replicas.includes(change.replica)) s.heard.delete(change.replica)
  s.reports?.of.delete(change.replica)
  restartTimers(s)
  s.resendBudgets?.delete(change.replica)
  s.newView = null
  s.viewChange = null
  s.viewChangeElapsed = null
  s.viewChangeTicks = s.options.viewChangeTicks
  s.requestTicks = s.options.requestTicks
  s.snapshotProof = null
  s.executedInView = 0
  s.frozenElapsed = 0
  s.tenure = newTenure()
  s.primarySuspected = false
  s.lostPrimary = null
  s.primary = null
  s.parked = []
  s.ownStatements = []
}
