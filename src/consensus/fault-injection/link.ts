/**
 * Faults that a node injects into its outgoing messages: one model for the real communicator and
 * for the simulator. A plan is plain data, always replaced as a whole, and never stored.
 */
import { chance, nextInt, type RandomState } from '../../base/random.js'
import type { NodeId } from '../ids.js'

export interface TargetFaults {
  /** The target node. EVERY_PEER matches each node that has no entry of its own. */
  readonly nodeId: NodeId
  readonly loss: number
  readonly duplication: number
  /** Probability that a message is delayed so that later ones overtake it. */
  readonly reorder: number
  /** The delay is uniform between these two values, and preserves the order of messages. */
  readonly delayMinMs: number
  readonly delayMaxMs: number
}

export interface FaultPlan {
  /** Nodes that nothing is sent to. Their own messages still arrive. */
  readonly blocked: readonly NodeId[]
  readonly targets: readonly TargetFaults[]
}

/** A wildcard for `nodeId`. It cannot clash with a node's name, which is never empty. */
export const EVERY_PEER = ''

export const DELAY_MS_MAX = 60_000

export const NO_FAULTS: FaultPlan = { blocked: [], targets: [] }

/** State of one link that keeps delayed messages in order. */
export interface LinkClock {
  /** The delivery time of the last message that was not reordered. */
  lastDueMs: number
}

export type DeliveryDecision =
  | { readonly type: 'drop'; readonly why: 'blocked' | 'lost' }
  /** Deliver one copy of the message after each of these delays. 0 means now. */
  | { readonly type: 'deliver'; readonly delaysMs: readonly number[] }

/** Minimum delay of reordered and duplicated messages, so that others can overtake them. */
const HOLD_MS_MIN = 10

const NOW: DeliveryDecision = { type: 'deliver', delaysMs: [0] }
const BLOCKED: DeliveryDecision = { type: 'drop', why: 'blocked' }
const LOST: DeliveryDecision = { type: 'drop', why: 'lost' }

export function isBlocked(plan: FaultPlan, to: NodeId): boolean {
  return plan.blocked.length > 0 && plan.blocked.includes(to)
}

function faultsTowards(plan: FaultPlan, to: NodeId): TargetFaults | undefined {
  return (
    plan.targets.find((target) => target.nodeId === to) ??
    plan.targets.find((target) => target.nodeId === EVERY_PEER)
  )
}

/**
 * Decides what happens to one message. Random numbers are drawn only if the plan has faults for the
 * target.
 */
export function decideDelivery(
  plan: FaultPlan,
  to: NodeId,
  link: LinkClock,
  nowMs: number,
  random: RandomState,
): DeliveryDecision {
  if (plan.blocked.length + plan.targets.length === 0 && link.lastDueMs <= nowMs) return NOW
  if (isBlocked(plan, to)) return BLOCKED
  const faults = faultsTowards(plan, to)
  // Preserve the order behind messages that were delayed before the plan changed.
  if (faults === undefined && link.lastDueMs <= nowMs) return NOW
  if (faults === undefined) return { type: 'deliver', delaysMs: [link.lastDueMs - nowMs] }
  if (chance(random, faults.loss)) return LOST
  const own = nowMs + nextInt(random, faults.delayMinMs, faults.delayMaxMs)
  const inOrder = Math.max(own, link.lastDueMs)
  const hold = Math.max(HOLD_MS_MIN, faults.delayMaxMs)
  const heldBack = chance(random, faults.reorder)
  if (!heldBack) link.lastDueMs = inOrder
  const due = heldBack ? inOrder + nextInt(random, 1, hold) : inOrder
  const delaysMs = [due - nowMs]
  if (chance(random, faults.duplication)) delaysMs.push(due - nowMs + nextInt(random, 0, hold))
  return { type: 'deliver', delaysMs }
}

/** Returns what is wrong with the faults, or null. */
export function problemOf(faults: TargetFaults): string | null {
  for (const key of ['loss', 'duplication', 'reorder'] as const)
    if (!(faults[key] >= 0 && faults[key] <= 1)) return `${key} is not between 0 and 1`
  for (const key of ['delayMinMs', 'delayMaxMs'] as const) {
    if (!Number.isInteger(faults[key])) return `${key} is not a whole number of ms`
    if (faults[key] < 0) return `${key} is negative`
    if (faults[key] > DELAY_MS_MAX) return `${key} is above ${DELAY_MS_MAX}`
  }
  if (faults.delayMinMs > faults.delayMaxMs) return 'delayMinMs is above delayMaxMs'
  return null
}
