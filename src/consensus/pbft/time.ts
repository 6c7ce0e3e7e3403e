/**
 * Batch timestamps (PROTOCOL 3). A backup accepts one only within fixed bounds of its own clock.
 * Without the lower bound, one primary could make a lease expire at once:
 * 1. Its clock is a minute behind, and it orders a lease of 30 s.
 * 2. The next primary proposes the true time. The lease expires, and its holder does not know.
 *
 * The bounds do not grow on slow links. Instead the primary stamps a batch with its expected
 * arrival time. If it arrives sooner, the backups wait for their clocks.
 */
import type { Request } from '../contract.js'
import { LATE_MS_MAX } from '../time-bounds.js'
import { isReachable } from './connectivity.js'
import type { Batch, Proposed } from './messages.js'
import { faultsMax, quorum, weakQuorum } from './quorum.js'
import { bytesOf, transferTicks } from './requests/size.js'
import { batchAt, preparesFor, type Slot } from './slot.js'
import { others, type State, unexecutedSlots } from './state.js'

/** Timestamps do not compensate for a link delay below this, which backups easily tolerate. */
const DELAY_MS_MIN = 500
/** Tick length is a moving average over RECENT_TICKS, with each sample capped at TICK_MS_MAX. */
const RECENT_TICKS = 16
const TICK_MS_MAX = 2 * LATE_MS_MAX

/** This replica's clock, and the delay of its links. */
export interface ClockState {
  /** This replica's wall clock (ms). */
  now: number
  /** The wall-clock duration of the last RECENT_TICKS ticks. Absent in older recordings. */
  recentTicksMs?: number
  nextDeadline: number | null
  /** The time that a proposal takes to arrive. Absent or 0: the links are fast. */
  delayMs?: number
  /** The last view in which a proposal arrived late. */
  lateIn?: number | null
}

export function newClockState(): ClockState {
  return {
    now: 0,
    recentTicksMs: 0,
    nextDeadline: null,
    delayMs: 0,
    lateIn: null,
  }
}

/**
 * Records the wall clock at a tick. The clock may be set back. An overloaded host drops ticks, so
 * their length is measured.
 */
export function tickClock(s: State, wallMs: number): void {
  const now = Math.max(0, Math.floor(wallMs))
  const ms = s.now === 0 ? 0 : Math.min(Math.max(0, now - s.now), TICK_MS_MAX)
  if (s.recentTicksMs !== undefined) s.recentTicksMs += ms - msOf(s, 1)
  s.now = now
}

/**
 * Returns the timestamp for a new batch. It is ahead of the clock by at most half of the batch's
 * timeout, so that the view survives if the links have become fast meanwhile.
 */
export function batchTimestamp(s: State, requests: readonly Request[]): number {
  const { delayMs = 0 } = s
  if (delayMs === 0) return Math.max(s.now, s.agreedTime)
  const timeoutMs = msOf(s, s.requestTicks + transferTicks(bytesOf({ time: 0, requests })))
  return Math.max(s.now + Math.floor(Math.min(delayMs, timeoutMs / 2)), s.agreedTime)
}

/**
 * Estimates the link delay as half the time of two message steps: until prepared at the primary,
 * until committed at a backup. Slots carried over from an earlier view are ignored.
 */
export function measureDelay(s: State, slot: Slot): void {
  if (!isNew(s, slot)) return
  const ms = Math.floor(msOf(s, slot.elapsed) / 2)
  s.delayMs = ms < DELAY_MS_MIN ? 0 : Math.min(ms, longerDelay(s))
}

/** Raises the link delay estimate once per view, since late proposals yield no measurement. */
export function expectSlowLinks(s: State): void {
  if (s.lateIn === s.view) return
  s.lateIn = s.view
  s.delayMs = longerDelay(s)
}

/** The delay estimate grows in steps, or one outage or false timestamp would delay many batches. */
function longerDelay({ delayMs = 0 }: State): number {
  return delayMs + LATE_MS_MAX
}

/**
 * Whether a batch's timestamp is too far ahead. A time that a quorum has already accepted is valid
 * even if this replica's clock was set back, or else all would wait for their clocks.
 */
export function isEarly(s: State, batch: Batch): boolean {
  return batch.time > Math.max(s.now + s.options.clockBoundMs, s.agreedTime)
}

/**
 * Whether a proposal's timestamp is too old. It is accepted anyway if f+1 replicas support it, its
 * primary included: one of them is correct, and received it in time. So a backup that has stalled,
 * or lost the first copy, still votes.
 */
export function isLate(s: State, proposed: Proposed, batch: Batch): boolean {
  const { lateBoundMs = Number.POSITIVE_INFINITY } = s.options
  if (batch.time >= s.now - lateBoundMs) return false
  const slot = s.slots.get(proposed.index)
  const supporters = 1 + (slot === undefined ? 0 : preparesFor(slot, proposed).length)
  return supporters < weakQuorum(s.replicas.length)
}

/** Whether this backup holds a proposal with an expired timestamp, and so votes to end the view. */
export function holdsLateProposal(s: State): boolean {
  return s.parked.some(
    ({ proposed, batch }) =>
      batch !== null && proposed.index > s.lastExecuted && isLate(s, proposed, batch),
  )
}

/** True if a proposal of this primary arrived late at too many backups to ever be prepared. */
export function hasUnpreparableProposal(s: State): boolean {
  const { isOverFor } = s.tenure
  if (s.primary === null || isOverFor.size + 1 < quorum(s.replicas.length)) return false
  const undecided = others(s).filter((id) => isReachable(s, id) && !isOverFor.has(id))
  if (undecided.length >= faultsMax(s.replicas.length)) return false
  return unexecutedSlots(s).some((slot) => {
    const { proposed } = slot
    const batch = batchAt(slot, proposed?.digest)
    return batch != null && proposed !== null && isNew(s, slot) && isLate(s, proposed, batch)
  })
}

/** Whether the slot was proposed in this view, and not taken over from an earlier one. */
function isNew(s: State, { index, proposed }: Slot): boolean {
  return proposed?.view === s.view && index > (s.newView?.proposals.at(-1)?.index ?? 0)
}

function msOf(s: State, ticks: number): number {
  return Math.floor((ticks * (s.recentTicksMs ?? 0)) / RECENT_TICKS)
}
