/**
 * The time of a batch (PROTOCOL 3). A backup accepts it within fixed bounds of its own clock.
 * Without the lower bound one primary could end a lease at once:
 * 1. Its clock is a minute behind, and it orders a lease of 30 s.
 * 2. The next primary proposes the true time. The lease expires, and its holder does not know.
 *
 * The bounds do not grow on slow links. Instead the primary gives a batch the time at which it
 * should arrive. If it arrives sooner, the backups wait for their clocks.
 */
import type { Request } from '../contract.js'
import { LATE_MS_MAX } from '../time-bounds.js'
import { isReachable } from './connectivity.js'
import type { Batch, Proposed } from './messages.js'
import { faultsMax, quorum, weakQuorum } from './quorum.js'
import { bytesOf, ticksFor } from './requests/size.js'
import { batchAt, preparesFor, type Slot } from './slot.js'
import { others, type State, unexecuted } from './state.js'

/** A shorter delay leaves enough of the lower bound, and no time is set ahead for it. */
const DELAY_MS_MIN = 500
/** The length of a tick is the moving average of so many, of which none counts as longer than this. */
const RECENT_TICKS = 16
const TICK_MS_MAX = 2 * LATE_MS_MAX

/** This replica's clock, and the delay of its links. */
export interface ClockState {
  /** This replica's wall clock (ms). */
  now: number
  /** How long the last ticks have taken by it. Absent in recordings up to 0.5.0. */
  recentTicksMs?: number
  nextDeadline: number | null
  /** The time that a proposal takes to arrive. Absent or 0: the links are fast. */
  delayMs?: number
  /** The last view in which one came late. */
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
 * Takes the wall clock of a tick, which may go back when it is set. An overloaded host drops ticks,
 * so their length is measured.
 */
export function tickClock(s: State, wallMs: number): void {
  const now = Math.max(0, Math.floor(wallMs))
  const ms = s.now === 0 ? 0 : Math.min(Math.max(0, now - s.now), TICK_MS_MAX)
  if (s.recentTicksMs !== undefined) s.recentTicksMs += ms - msOf(s, 1)
  s.now = now
}

/**
 * Returns the time for a new batch. It is ahead by at most half of the batch's timeout, so that the
 * view survives if the links have become fast meanwhile.
 */
export function timeFor(s: State, requests: readonly Request[]): number {
  const { delayMs = 0 } = s
  if (delayMs === 0) return Math.max(s.now, s.agreedTime)
  const timeoutMs = msOf(s, s.requestTicks + ticksFor(bytesOf({ time: 0, requests })))
  return Math.max(s.now + Math.floor(Math.min(delayMs, timeoutMs / 2)), s.agreedTime)
}

/**
 * Takes the delay from two steps of a slot: at the primary until it is prepared, at a backup until it
 * is committed. What a view has taken over says nothing about new proposals.
 */
export function measureDelay(s: State, slot: Slot): void {
  if (!isNew(s, slot)) return
  const ms = Math.floor(msOf(s, slot.elapsed) / 2)
  s.delayMs = ms < DELAY_MS_MIN ? 0 : Math.min(ms, longerDelay(s))
}

/** Nothing can be measured while all proposals come late. So each such view adds to the delay. */
export function expectSlowLinks(s: State): void {
  if (s.lateIn === s.view) return
  s.lateIn = s.view
  s.delayMs = longerDelay(s)
}

/** It grows in steps. Otherwise one outage or one false time would hold up the next batches for long. */
function longerDelay({ delayMs = 0 }: State): number {
  return delayMs + LATE_MS_MAX
}

/**
 * A time that Q have accepted already is valid even if this replica's clock was set back; otherwise
 * all would wait for their clocks.
 */
export function isEarly(s: State, batch: Batch): boolean {
  return batch.time > Math.max(s.now + s.options.clockBoundMs, s.agreedTime)
}

/**
 * A proposal is not late if W replicas support it, its primary included: one of them is correct, and
 * has had the batch in time. So a backup that has stalled, or has lost the first copy, still votes.
 */
export function isLate(s: State, proposed: Proposed, batch: Batch): boolean {
  const { lateBoundMs = Number.POSITIVE_INFINITY } = s.options
  if (batch.time >= s.now - lateBoundMs) return false
  const slot = s.slots.get(proposed.index)
  const supporters = 1 + (slot === undefined ? 0 : preparesFor(slot, proposed).length)
  return supporters < weakQuorum(s.replicas.length)
}

/** Whether this backup holds a late proposal. Its Status then says that the view should end. */
export function holdsLate(s: State): boolean {
  return s.parked.some(
    ({ proposed, batch }) =>
      batch !== null && proposed.index > s.lastExecuted && isLate(s, proposed, batch),
  )
}

/** Whether a proposal of this primary is late, and too few backups are left that may have had it in time. */
export function hasProposedInVain(s: State): boolean {
  const { isOverFor } = s.tenure
  if (s.primary === null || isOverFor.size + 1 < quorum(s.replicas.length)) return false
  const undecided = others(s).filter((id) => isReachable(s, id) && !isOverFor.has(id))
  if (undecided.length >= faultsMax(s.replicas.length)) return false
  return unexecuted(s).some((slot) => {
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
