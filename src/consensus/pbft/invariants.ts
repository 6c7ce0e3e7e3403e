/**
 * Invariants of one replica's state, and of two consecutive states. The simulator checks them after
 * every step.
 */

import type { Index } from '../ids.js'
import { certificateRules, certificateRulesAt } from './checkpoint.js'
import { checkpointsProblem, preparedProblem } from './proofs.js'
import { firstView, quorum } from './quorum.js'
import type { Slot } from './slot.js'
import type { State } from './state.js'

/** Certificates that have already been checked. They are immutable. */
export type CheckedCertificates = WeakSet<object>

export interface CheckCache {
  readonly proven: CheckedCertificates
  /** Executed slots up to this index were already checked, and are skipped. */
  readonly above: Index
}

/** Returns the first violated invariant in words, or null. */
export function checkState(
  s: State,
  { proven, above }: CheckCache = { proven: new WeakSet(), above: 0 },
): string | null {
  if (s.active && s.view > firstView(s.epoch) && s.newView?.view !== s.view)
    return 'a view without its NEW-VIEW'
  if (s.persistedBatch > s.batch) return 'a batch is on disk before it was emitted'
  const { index: stable, checkpoints } = s.stable
  if (stable > 0 && !proven.has(checkpoints)) {
    if (checkpointsProblem(checkpoints, certificateRules(s)) !== null) return 'h without a proof'
    proven.add(checkpoints)
  }
  if (s.primary !== null && !s.active) return 'a primary of no view'
  // Allow all slots since the last snapshot, which may be late, plus a few windows and intervals.
  const { windowIndices, snapshotIndices } = s.options
  const leading = Math.max(s.stable.index, s.lastExecuted) - (s.snapshot?.index ?? 0)
  if (s.slots.size > leading + 4 * windowIndices + 4 * snapshotIndices)
    return `${s.slots.size} slots are kept`
  let wrong: string | null = null
  s.slots.forEach((slot, index) => {
    if (index > above || !slot.executed) wrong ??= slotProblem(s, index, slot, proven)
  })
  return wrong
}

function slotProblem(
  s: State,
  index: Index,
  slot: Slot,
  proven: CheckedCertificates,
): string | null {
  if (slot.index !== index) return `slot ${index} thinks it is ${slot.index}`
  if (slot.executed && index > s.lastExecuted) return `${index} was executed out of order`
  if (slot.proposed !== null && slot.proposed.view > s.view) return `${index} is of a view to come`
  if (slot.prepared !== null && !proven.has(slot.prepared)) {
    if (preparedProblem(slot.prepared, certificateRules(s)) !== null)
      return `${index} is prepared without a proof`
    proven.add(slot.prepared)
  }
  if (slot.committed !== null && !proven.has(slot.committed)) {
    if (slot.committed.length < quorum(certificateRulesAt(s, index).replicas.length))
      return `${index} is committed without Q`
    proven.add(slot.committed)
  }
  const isOver = slot.executed && index <= s.stable.index
  if (!isOver && (slot.committedIn ?? -1) > (slot.prepared?.proposed.view ?? -1))
    return `${index}: a COMMIT without a certificate`
  if (s.primary !== null && slot.proposed?.view === s.view && index > s.primary.lastProposed)
    return `${index} was proposed by somebody else`
  return null
}

/** The fields of a state that `checkTransition` compares with the next state. */
export type StateSummary = Pick<
  State,
  'view' | 'active' | 'stable' | 'lastExecuted' | 'diverged' | 'persistedBatch' | 'mute'
>

export function summarizeState(s: State): StateSummary {
  const { view, active, stable, lastExecuted, diverged, persistedBatch, mute } = s
  return { view, active, stable, lastExecuted, diverged, persistedBatch, mute }
}

/** Returns the first invariant that a step has violated between two states, or null. */
export function checkTransition(before: StateSummary, after: State): string | null {
  if (after.view < before.view) return 'the view went back'
  if (after.view === before.view && before.active && !after.active)
    return 'a view was left and kept'
  if (after.stable.index < before.stable.index) return 'h went back'
  // `lastExecuted` may decrease only when a diverged replica restores its peers' state.
  if (after.lastExecuted < before.lastExecuted && !before.diverged) return 'the execution went back'
  if (after.persistedBatch < before.persistedBatch) return 'the disk went back'
  if (before.mute && !after.mute) return 'a mute replica speaks'
  return null
}
