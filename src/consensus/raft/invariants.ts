/**
 * Invariants of one node's state, and of two consecutive states. The simulator checks them after
 * every step.
 */

import type { Index, NodeId } from '../ids.js'
import { leaderIsAlive, mayStillBeVoter } from './election.js'
import {
  baseOf,
  firstMissing,
  isWhole,
  type Log,
  lastEntry,
  lastIndex,
  snapshotIndex,
  termAt,
} from './log.js'
import { CATCH_UP_SCALE } from './progress.js'
import type { State } from './state.js'
import { newLeaderTime, timeOfLog } from './time.js'

/** Returns the first violated invariant in words, or null. */
export function checkState(s: State): string | null {
  const last = lastIndex(s.log)
  if (s.lastApplied > s.commitIndex) return 'applied beyond commitIndex'
  if (s.commitIndex > last) return 'commitIndex beyond the log'
  if (s.durableIndex > last) return 'durableIndex beyond the log'
  if (snapshotIndex(s.log) > s.commitIndex) return 'a snapshot covers an uncommitted entry'
  if (s.log.offset.index > baseOf(s.log).index) return 'the log was compacted beyond the snapshot'
  if (s.log.entries.length !== s.log.batches.length) return 'an entry has no batch'
  const first = s.log.entries[0]
  if (first !== undefined && first.index !== s.log.offset.index + 1)
    return 'the log begins elsewhere'
  if (first !== undefined && first.term < s.log.offset.term)
    return 'terms decrease after the snapshot'
  if (last !== s.log.offset.index + s.log.entries.length)
    return 'an index differs from its position in the log'
  if (lastEntry(s.log).term > s.term) return 'an entry is of a later term than the node'
  const { term } = lastEntry(s.log)
  if (term > s.agreedTerm) return 'an entry is of a later term than any leader that was heard'
  if (term === s.agreedTerm && s.agreedTime < timeOfLog(s)) return 'an entry is of a later time'
  if (s.persistedBatch > s.batch) return 'a batch is on disk before it was emitted'
  return checkHoles(s) ?? checkRole(s) ?? checkBounds(s)
}

/** The commit and durable indexes must stay below the first missing entry (decision 4). */
function checkHoles(s: State): string | null {
  const { log } = s
  const missing = firstMissing(log)
  if (s.commitIndex >= missing) return 'commitIndex covers a missing entry'
  if (s.durableIndex >= missing) return 'durableIndex covers a missing entry'
  if ((s.repair === null) !== isWhole(log)) return 'the state of the repair contradicts the log'
  if (log.lostBase !== null && log.snapshot !== null) return 'a snapshot is both lost and present'
  if (!isWhole(log) && s.role.type !== 'follower') return 'a node with a damaged log campaigns'
  return holesFit(log) ? null : 'a hole is outside the log'
}

function holesFit(log: Log): boolean {
  let before = baseOf(log).index
  for (const hole of log.holes) {
    if (hole <= before || hole > lastIndex(log)) return false
    before = hole
  }
  return true
}

function checkRole(s: State): string | null {
  if (s.role.type === 'candidate' && s.votedFor !== s.id)
    return 'a candidate did not vote for itself'
  if (s.role.type !== 'leader') return null
  if (s.votedFor !== s.id) return 'a leader did not vote for itself'
  const last = lastIndex(s.log)
  for (const [peer, p] of s.role.progress) {
    if (p.matchIndex > last) return `the match of ${peer} is beyond the log`
    if (p.nextIndex <= p.matchIndex) return `the next of ${peer} is not above its match`
  }
  const { time } = s.role
  if (s.agreedTime > time.base + Math.max(0, s.now - time.at))
    return 'agreed time runs ahead of its leader'
  // Count only this term's changes: those of earlier terms may be committed unknown to this node.
  let changes = 0
  for (const { index } of s.configurations)
    if (index > s.commitIndex && termAt(s.log, index) === s.term) changes++
  return changes > 1 ? 'two changes of the configuration at once' : null
}

/** Checks that every queue is within its limit, so that no peer or client can exhaust memory. */
function checkBounds(s: State): string | null {
  const { readsMax, uncommittedRequestsMax, inflightMessagesMax } = s.options
  const inflightBytesMax = CATCH_UP_SCALE * s.options.inflightBytesMax
  if (s.role.type === 'follower' && s.role.reads.length > readsMax) return 'too many reads wait'
  if (s.role.type !== 'leader') return null
  const { uncommitted, queued, confirming, progress } = s.role
  if (uncommitted.requests < 0 || uncommitted.bytes < 0) return 'uncommitted went below zero'
  if (uncommitted.requests > uncommittedRequestsMax) return 'too many uncommitted requests'
  if (queued.length > readsMax || (confirming?.reads.length ?? 0) > readsMax)
    return 'too many reads wait for a round'
  if (s.snapshotsOut.size > progress.size) return 'more snapshots are out than there are peers'
  for (const [peer, { inflight, inflightBytes }] of progress) {
    // The last message may exceed the window, as it was sent while there was space.
    const last = inflight.at(-1)?.bytes ?? 0
    const fits = last === 0 ? inflightBytes === 0 : inflightBytes - last < inflightBytesMax
    if (inflight.length > inflightMessagesMax || !fits) return `too much in flight to ${peer}`
  }
  return null
}

/** The fields of a state that `checkTransition` compares with the next state. */
export interface StateSummary {
  readonly term: number
  readonly votedFor: NodeId | null
  readonly commitIndex: Index
  readonly lastApplied: Index
  readonly leading: boolean
  readonly lastIndex: Index
  readonly agreedTime: number
  readonly agreedTerm: number
  /** The agreed time from which the node would continue as leader. */
  readonly continuedTime: number
  /** Whether the node leads, or has heard from its leader within an election timeout. */
  readonly hearsLeader: boolean
}

export function summarizeState(s: State): StateSummary {
  return {
    term: s.term,
    votedFor: s.votedFor,
    commitIndex: s.commitIndex,
    lastApplied: s.lastApplied,
    leading: s.role.type === 'leader',
    lastIndex: lastIndex(s.log),
    agreedTime: s.agreedTime,
    agreedTerm: s.agreedTerm,
    continuedTime: newLeaderTime(s),
    hearsLeader: leaderIsAlive(s),
  }
}

export function checkTransition(before: StateSummary, s: State): string | null {
  if (s.term < before.term) return 'the term went back'
  if (s.term === before.term && before.votedFor !== null && s.votedFor !== before.votedFor)
    return 'the vote of a term changed'
  if (s.commitIndex < before.commitIndex) return 'commitIndex went back'
  if (s.lastApplied < before.lastApplied) return 'lastApplied went back'
  if (s.agreedTerm < before.agreedTerm) return 'the term of agreed time went back'
  // Compare only within a term: a new leader's time may be behind a partitioned old leader's.
  if (s.agreedTerm === before.agreedTerm && s.agreedTime < before.agreedTime)
    return 'agreed time went back'
  const stillLeads = before.leading && s.role.type === 'leader' && s.term === before.term
  if (stillLeads && lastIndex(s.log) < before.lastIndex) return 'a leader truncated its own log'
  const elected = s.role.type === 'leader' && !stillLeads
  if (elected && !mayStillBeVoter(s)) return 'a node that is no voter was elected'
  if (elected && s.agreedTime !== before.continuedTime) return 'agreed time leaps with a new leader'
  return null
}
