/**
 * One budget for the batches, votes and proofs that a peer requests again. A Status is a few bytes and
 * cannot be verified, so a faulty peer could otherwise request the same batches indefinitely.
 *
 * The first copy of a batch is free. A correct replica requests ascending indices, so the budget does not
 * slow it down when it catches up.
 */
import type { Index, NodeId } from '../ids.js'
import type { State } from './state.js'

/** A token bucket per peer: its burst, and its refill of 13 MB or 800 messages a second. */
const BURST_BYTES = 8 * 1024 * 1024
const BYTES_PER_TICK = 256 * 1024
const MESSAGE_BYTES_MIN = 16 * 1024

export interface ResendBudget {
  usedBytes: number
  /** The highest index whose batch was sent to this peer. */
  sentThrough: Index
}

/** True if the peer's budget allows a resend. `index` is the requested batch's index, if any. */
export function mayResend(s: State, to: NodeId, index: Index = 0): boolean {
  const budget = s.resendBudgets?.get(to)
  return budget === undefined || budget.usedBytes < BURST_BYTES || index > budget.sentThrough
}

export function chargeResend(s: State, to: NodeId, bytes: number, index: Index = 0): void {
  s.resendBudgets ??= new Map()
  const budget = s.resendBudgets.get(to) ?? { usedBytes: 0, sentThrough: 0 }
  s.resendBudgets.set(to, budget)
  if (index > budget.sentThrough) budget.sentThrough = index
  else budget.usedBytes += Math.max(bytes, MESSAGE_BYTES_MIN)
}

export function tickResendBudgets({ resendBudgets }: State): void {
  if (resendBudgets === undefined) return
  for (const budget of resendBudgets.values())
    budget.usedBytes = Math.max(0, budget.usedBytes - BYTES_PER_TICK)
}
