/**
 * Normalizes a PBFT replica's state, so that states which no future step can distinguish become
 * equal. docs/internals/model-checking.md explains why each line is correct. Invalid proofs are
 * left unchanged, so that the fault stays visible.
 */
import type { Index, NodeId } from '../../../consensus/ids.js'
import type {
  Checkpoint,
  Commit,
  Message,
  PreparedCertificate,
  ViewChange,
} from '../../../consensus/pbft/messages.js'
import {
  type CertificateRules,
  checkpointsProblem,
  commitsProblem,
  preparedProblem,
} from '../../../consensus/pbft/proofs.js'
import { primaryOf, quorum } from '../../../consensus/pbft/quorum.js'
import { clearWaiting } from '../../../consensus/pbft/requests/quota.js'
import type { Slot } from '../../../consensus/pbft/slot.js'
import type { State } from '../../../consensus/pbft/state.js'
import { newTenure } from '../../../consensus/pbft/tenure.js'
import { NOW_MS } from '../adapter.js'
import { type PbftSetup, replicasIn } from './setting.js'

/** Returns the rules, such as the set of replicas, that validate signed messages of an epoch. */
type RulesIn = (epoch: number) => CertificateRules

export function rulesOf(setting: PbftSetup): RulesIn {
  const { windowIndices } = setting.options
  return (epoch) => ({ replicas: replicasIn(setting, epoch), epoch, windowIndices })
}

/** The proofs that are already normalized. Proofs are immutable, so each is normalized once. */
export type NormalisedProofs = WeakSet<object>

export function normalise(
  s: State,
  setting: PbftSetup,
  normal: NormalisedProofs = new WeakSet(),
): void {
  const { options } = setting
  const rules = rulesOf(setting)
  // Reset all timers, because the search lets any timer expire at any moment.
  s.now = NOW_MS
  s.viewChangeElapsed = null
  s.viewChangeTicks = options.viewChangeTicks
  s.requestTicks = options.requestTicks
  s.statusElapsed = 0
  s.statusBytes = 0
  s.frozenElapsed = 0
  s.movedElapsed = 0
  s.primaryElapsed = 0
  s.behindElapsed = 0
  s.behindFrom = undefined
  s.isLogHeld = undefined
  s.hasFetchedState = undefined
  s.askedInVainElapsed = null
  s.servedFrom.clear()
  s.served.clear()
  s.servedBytes.clear()
  s.resendBudgets = undefined
  // Forget which peers were heard: here the search decides when the view-change timer expires.
  s.heard.clear()
  s.heardBefore = new Set()
  s.heardElapsed = options.statusTicks
  s.executedInView = 0
  s.tenure = newTenure()
  s.lastDelay = undefined
  s.cutPauseTicks = 0
  s.rates.clear()
  s.lastSeqs.clear()
  s.activeIn.clear()
  s.reports = null
  s.lostPrimary = null
  s.unfit.clear()
  s.executedBytes = 0
  s.batchSource = undefined
  // Pacing never applies, because the search's batches are far smaller than the smallest window.
  if (s.primary !== null) s.primary.pacing = undefined
  s.primary?.leads.clear()
  s.primarySuspected = false
  // Waiting requests do not matter: the search can start a view change at any time, and gives
  // requests only to primaries, each of which leads one view.
  clearWaiting(s)
  // Forget recently executed requests. They only matter for forwarding, which the search omits.
  s.justExecuted.clear()
  s.answered.clear()
  // Reset the log's batch numbers. All is on disk, and they are only compared with the last synced.
  s.batch = 0
  s.persistedBatch = 0
  s.epochBatch = 0
  // These fields only feed the commit mark file, which the model does not have.
  s.settled = 0
  s.settling = { batch: 0, index: 0 }
  // Drop other replicas' messages, since the search can deliver them again at any time.
  for (const sender of s.viewChanges.keys()) if (sender !== s.id) s.viewChanges.delete(sender)
  for (const votes of [s.checkpoints, s.snapshotVotes]) keepOwn(votes, s.id)
  for (const slot of s.slots.values()) normaliseSlot(slot, s, { rules, normal })
  // Drop empty slots, which were only created because a message mentioned their index.
  for (const [index, slot] of s.slots) if (isEmpty(slot)) s.slots.delete(index)
  s.lastSlot = Math.max(0, ...s.slots.keys())
  s.stable = once(s.stable, normal, (h) => ({
    ...h,
    checkpoints: sameStable(h.checkpoints, rules),
  }))
  s.epochs = s.epochs.map((proof) =>
    once(proof, normal, (of) => ({ ...of, checkpoints: sameStable(of.checkpoints, rules) })),
  )
  // The model never completes a snapshot, so one in progress does not matter.
  s.takingSnapshot = null
  if (s.newView !== null && s.newView.viewChanges.length > 0)
    s.newView = { ...s.newView, viewChanges: [] }
  if (s.viewChange !== null) {
    s.viewChange = once(s.viewChange, normal, (m) => sameProofs(m, rules))
    if (s.viewChanges.has(s.id)) s.viewChanges.set(s.id, s.viewChange)
  }
}

/** Normalizes the proofs inside the messages that a replica has sent. */
export function normaliseSent(said: Map<string, Message>, setting: PbftSetup): void {
  const rules = rulesOf(setting)
  for (const [key, m] of said) {
    if (m.type === 'ViewChange') said.set(key, sameProofs(m, rules))
    if (m.type !== 'NewView') continue
    said.set(key, { ...m, viewChanges: m.viewChanges.map((one) => sameProofs(one, rules)) })
  }
}

function sameProofs(m: ViewChange, rules: RulesIn): ViewChange {
  return {
    ...m,
    checkpoints: sameStable(m.checkpoints, rules),
    prepared: m.prepared.map((one) => sameProof(one, rules)),
  }
}

function keepOwn(votes: Map<Index, Map<NodeId, unknown>>, id: NodeId): void {
  for (const [index, ofIndex] of votes) {
    for (const sender of ofIndex.keys()) if (sender !== id) ofIndex.delete(sender)
    if (ofIndex.size === 0) votes.delete(index)
  }
}

function normaliseSlot(
  slot: Slot,
  s: State,
  { rules, normal }: { readonly rules: RulesIn; readonly normal: NormalisedProofs },
): void {
  slot.elapsed = 0
  slot.fetchElapsed = null
  for (const sender of slot.prepares.keys()) if (sender !== s.id) slot.prepares.delete(sender)
  for (const sender of slot.commits.keys()) if (sender !== s.id) slot.commits.delete(sender)
  if (slot.prepared !== null)
    slot.prepared = once(slot.prepared, normal, (proof) => sameProof(proof, rules))
  if (slot.committed !== null)
    slot.committed = once(slot.committed, normal, (proof) => sameCommits(proof, rules))
}

function once<T extends object>(proof: T, normal: NormalisedProofs, of: (proof: T) => T): T {
  if (normal.has(proof)) return proof
  const made = of(proof)
  normal.add(made)
  return made
}

function isEmpty(slot: Slot): boolean {
  const { proposed, prepared, committed, batches, prepares, commits, preparedIn } = slot
  const bare = proposed === null && prepared === null && committed === null && preparedIn === null
  return bare && batches.size === 0 && prepares.size === 0 && commits.size === 0
}

/** Replaces a valid certificate's signers by a fixed set, since their identity does not matter. */
function sameProof(certificate: PreparedCertificate, rulesIn: RulesIn): PreparedCertificate {
  const rules = rulesIn(certificate.proposed.epoch)
  const [any] = certificate.prepares
  if (any === undefined || preparedProblem(certificate, rules) !== null) return certificate
  const { view } = certificate.proposed
  const backups = rules.replicas.filter((id) => id !== primaryOf(rules.replicas, view))
  const needed = quorum(rules.replicas.length) - 1
  return {
    ...certificate,
    prepares: backups.slice(0, needed).map((sender) => ({ ...any, sender })),
  }
}

function sameCommits(commits: readonly Commit[], rulesIn: RulesIn): readonly Commit[] {
  const rules = rulesIn(commits[0]?.epoch ?? 0)
  return commitsProblem(commits, rules) === null ? ofTheFirst(commits, rules) : commits
}

function sameStable(checkpoints: readonly Checkpoint[], rulesIn: RulesIn): readonly Checkpoint[] {
  const rules = rulesIn(checkpoints[0]?.epoch ?? 0)
  return checkpointsProblem(checkpoints, rules) === null
    ? ofTheFirst(checkpoints, rules)
    : checkpoints
}

function ofTheFirst<T extends Commit | Checkpoint>(
  votes: readonly T[],
  { replicas }: CertificateRules,
): T[] {
  const [any] = votes
  if (any === undefined) return []
  return replicas.slice(0, quorum(replicas.length)).map((sender) => ({ ...any, sender }))
}
