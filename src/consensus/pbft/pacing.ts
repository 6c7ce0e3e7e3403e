/**
 * Sizes the primary's batches by the measured throughput of its links. A proposal queued behind too
 * many bytes would arrive with an expired timestamp (time.ts), and would block all other messages.
 */
import { keepNewest } from '../../base/oldest.js'
import type { Index } from '../ids.js'
import {
  acknowledge,
  markSent,
  newSendWindow,
  type SendMark,
  type SendWindow,
} from '../send-window.js'
import type { BatchBounds } from './requests/queue.js'
import { bytesOf } from './requests/size.js'
import { batchAt, type Slot } from './slot.js'
import type { Primary, State } from './state.js'

/** Unprepared proposals should cross the links in this time, and fit into this many bytes. */
const UNPREPARED_MS = 500
const UNPREPARED_BYTES_MAX = 3 * 1024 * 1024
/** The send window holds this many batches, so that the links stay busy during each vote. */
const BATCHES = 3

export interface Pacing {
  readonly window: SendWindow
  /** For each proposal not yet prepared, the send window's state when it was sent. */
  readonly marks: Map<Index, SendMark>
}

export function batchBounds({ options }: State, p: Primary): BatchBounds {
  const batchBytesMax = Math.min(options.batchBytesMax, Math.ceil(windowBytes(p) / BATCHES))
  return { batchBytesMax, batchRequestsMax: options.batchRequestsMax }
}

/** Whether another full batch may be proposed. */
export function hasBandwidth(s: State, p: Primary): boolean {
  return unpreparedBytes(s, p) < windowBytes(p)
}

export function paceProposed(s: State, p: Primary, index: Index): void {
  const { window, marks } = pacingOf(p)
  marks.set(index, markSent(window, s.now, unpreparedBytes(s, p)))
  // Bound the map, because the others may commit an index that is never prepared here.
  keepNewest(marks, s.options.pipelineIndices)
}

export function pacePrepared(s: State, p: Primary, slot: Slot): void {
  const { window, marks } = pacingOf(p)
  const mark = marks.get(slot.index)
  marks.delete(slot.index)
  if (mark !== undefined) acknowledge(window, mark, proposedBytes(slot), s.now, UNPREPARED_MS)
}

function pacingOf(p: Primary): Pacing {
  p.pacing ??= { window: { ...newSendWindow(), isCautious: true }, marks: new Map() }
  return p.pacing
}

function windowBytes(p: Primary): number {
  return Math.min(pacingOf(p).window.bytes, UNPREPARED_BYTES_MAX)
}

function unpreparedBytes(s: State, p: Primary): number {
  let bytes = 0
  for (let index = p.lastProposed; index > s.lastExecuted; index--) {
    const slot = s.slots.get(index)
    if (slot?.committedIn !== s.view) bytes += proposedBytes(slot)
  }
  return bytes
}

function proposedBytes(slot: Slot | undefined): number {
  return bytesOf(batchAt(slot, slot?.proposed?.digest))
}
