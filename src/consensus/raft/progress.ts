/**
 * What a leader knows of one peer. In state `probe` it sends one message and waits for the reply.
 * In `replicate` it sends entries in a pipeline with a limited window. In `snapshot` it waits until
 * a snapshot has arrived.
 */
import { assert } from '../../base/assert.js'
import type { Index } from '../ids.js'

/**
 * Multiplies the message size and window of a lagging peer. With the normal limits, the peer could
 * never catch up while clients write enough to fill them, however fast its link is.
 */
export const CATCH_UP_SCALE = 2

export interface Progress {
  state: 'probe' | 'replicate' | 'snapshot'
  /** The highest index known to be on the peer's disk. It only grows until the peer restarts. */
  matchIndex: Index
  nextIndex: Index
  /** In `probe`: true if a probe is in flight. The next waits for a reply to it or a heartbeat. */
  probeSent: boolean
  /** `replicate`: messages that are not acknowledged, oldest first. */
  inflight: { lastIndex: Index; bytes: number }[]
  inflightBytes: number
  /** `snapshot`: the index of the snapshot that is being sent. */
  pendingSnapshot: Index
  /** Whether the peer replied in the current quorum check period, and in the previous one. */
  recentActive: boolean
  wasActive: boolean
  /** The peer's incarnation; null until it replies. */
  incarnation: number | null
  /** Replies with a lower round number may be from before the peer's restart, and are ignored. */
  sessionRound: number
  /** The newest ReadIndex round that the peer has replied to. */
  round: number
  /** The commit index that the last message gave the peer. */
  sentCommit: Index
  /** Present while the peer is behind by more than an election timeout, or by a snapshot. */
  catchUp?: CatchUp | undefined
}

interface CatchUp {
  /** The last snapshot that the peer was sent since it fell behind, or 0. */
  readonly snapshotIndex: Index
  /** The peer's highest lag (entries) in this measurement, and the election timeouts elapsed. */
  lag: number
  timeouts: number
  /** False if the peer did not reduce its lag during the previous measurement. */
  readonly isGaining: boolean
}

export function newProgress(nextIndex: Index): Progress {
  return {
    state: 'probe',
    matchIndex: 0,
    nextIndex,
    probeSent: false,
    inflight: [],
    inflightBytes: 0,
    pendingSnapshot: 0,
    recentActive: false,
    wasActive: false,
    incarnation: null,
    sessionRound: 0,
    round: 0,
    sentCommit: 0,
    catchUp: undefined,
  }
}

/** Whether the peer has replied within the last one or two election timeouts. */
export function isActive(p: Progress): boolean {
  return p.recentActive || p.wasActive
}

export function becomeProbe(p: Progress, nextIndex: Index): void {
  clearWindow(p)
  p.state = 'probe'
  p.probeSent = false
  p.pendingSnapshot = 0
  p.nextIndex = Math.max(nextIndex, p.matchIndex + 1)
}

export function becomeReplicate(p: Progress): void {
  clearWindow(p)
  p.state = 'replicate'
  p.pendingSnapshot = 0
  p.nextIndex = p.matchIndex + 1
}

export function becomeSnapshot(p: Progress, index: Index): void {
  clearWindow(p)
  p.state = 'snapshot'
  p.pendingSnapshot = index
  p.catchUp = { snapshotIndex: index, lag: 0, timeouts: 0, isGaining: true }
}

/** Returns the factor for the limits of entries and bytes that are sent to this peer. */
export function windowScaleOf(p: Progress): number {
  return p.catchUp === undefined || p.state !== 'replicate' ? 1 : CATCH_UP_SCALE
}

export function windowOpen(p: Progress, max: { messages: number; bytes: number }): boolean {
  return p.inflight.length < max.messages && p.inflightBytes < max.bytes
}

export function recordSent(p: Progress, lastIndex: Index, bytes: number): void {
  assert(p.state === 'replicate' && lastIndex >= p.nextIndex)
  p.nextIndex = lastIndex + 1
  p.inflight.push({ lastIndex, bytes })
  p.inflightBytes += bytes
}

/**
 * Records that the peer has everything up to `index` on disk. Returns false if that was known, as
 * replies come late, twice and reordered.
 */
export function recordAcknowledged(p: Progress, index: Index): boolean {
  let freed = 0
  for (const message of p.inflight) {
    if (message.lastIndex > index) break
    p.inflightBytes -= message.bytes
    freed++
  }
  if (freed > 0) p.inflight.splice(0, freed)
  if (index <= p.matchIndex) return false
  p.matchIndex = index
  p.nextIndex = Math.max(p.nextIndex, index + 1)
  return true
}

function clearWindow(p: Progress): void {
  p.inflight = []
  p.inflightBytes = 0
}
