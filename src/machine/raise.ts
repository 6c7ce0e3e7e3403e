/**
 * A restored or forced cluster has lost writes, but clients remember their revisions, terms and
 * sessions. So it raises these numbers to the clock in microseconds before it executes a request.
 * No cluster creates a million revisions a second, so the clock is above all earlier ones. Adding
 * a constant would not do: two restores of one backup would reach the same number.
 */
import { Reader, Writer } from '../base/varint.js'

/** Part of the replicated state. Never modified, only replaced. */
export interface RaiseState {
  /** The number that the last raise reached, or 0. */
  readonly raisedTo: number
  readonly pending: PendingRaise | null
}

export interface PendingRaise {
  /** Raft's leader sends its clock in a command. PBFT's replicas have checked each batch's time. */
  readonly clock: (typeof CLOCKS)[number]
  /** The least new revision that the operator asked for, or 0. */
  readonly revisionMin: number
}

const CLOCKS = ['Command', 'AgreedTime'] as const

export const NEVER_RAISED: RaiseState = { raisedTo: 0, pending: null }

/** 2027-01-01, shortly before the first release that raises. Logs replay by it, so it is fixed. */
const CLOCK_US_MIN = 1_798_761_600_000_000

/**
 * Returns the number to raise to, or why the clock cannot supply one. `highest` is the highest
 * number that the old cluster is known to have used.
 */
export function raiseTarget(
  clockUs: number,
  { revisionMin }: PendingRaise,
  highest: number,
): number | 'ClockTooEarly' | 'ClockTooLate' | 'ClockBehindData' {
  if (clockUs < CLOCK_US_MIN) return 'ClockTooEarly'
  if (clockUs > Number.MAX_SAFE_INTEGER) return 'ClockTooLate'
  const target = Math.max(clockUs, revisionMin)
  return target > highest ? target : 'ClockBehindData'
}

export function hasRaise({ raisedTo, pending }: RaiseState): boolean {
  return raisedTo > 0 || pending !== null
}

export function encodeRaiseState({ raisedTo, pending }: RaiseState): Uint8Array {
  const w = new Writer(24).varint(raisedTo)
  if (pending !== null) w.byte(CLOCKS.indexOf(pending.clock)).varint(pending.revisionMin)
  return w.finish()
}

/** Returns null if the bytes are invalid. */
export function decodeRaiseState(bytes: Uint8Array): RaiseState | null {
  const r = new Reader(bytes)
  const raisedTo = r.varint()
  if (r.left === 0) return r.ok ? { raisedTo, pending: null } : null
  const [clock, revisionMin] = [CLOCKS[r.byte()], r.varint()]
  if (!r.ok || r.left > 0 || clock === undefined) return null
  return { raisedTo, pending: { clock, revisionMin } }
}
