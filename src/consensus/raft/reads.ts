/**
 * Linearizable reads without a log entry (thesis §6.4, ReadIndex). A round of heartbeats confirms
 * that this node still leads. It counts only for reads that arrived before the round was sent. That
 * prevents a stale read here:
 * 1. A leads and sends round 7.
 * 2. B is elected and commits x=2.
 * 3. A read arrives at A.
 * 4. A reply to round 7, sent before B's election, arrives at A. It does not prove that A leads
 *    now: the read waits for round 8.
 *
 * A follower's ReadIndex request counts as that follower's confirmation (PROTOCOL 16).
 */
import { assert } from '../../base/assert.js'
import type { Index, NodeId, ReadId } from '../ids.js'
import { voteResult } from '../quorum.js'
import { sendHeartbeat } from './leader-replication.js'
import { termAt } from './log.js'
import type { ReadIndex, ReadIndexReply } from './messages.js'
import { configurationOf, leaderOf, type PendingRead, type RaftOut, type State } from './state.js'

/** While the leader's link is busy, a forwarded read waits up to this many election timeouts. */
const BUSY_TIMEOUTS_MAX = 8

export function onRead(s: State, id: ReadId, out: RaftOut): void {
  if (s.role.type === 'leader') {
    queueRead(s, { id, from: null }, out)
    return
  }
  const leader = leaderOf(s)
  if (s.role.type !== 'follower' || leader === null) {
    out.answer(id, { type: 'NotLeader', leader: null })
    return
  }
  if (s.role.reads.length >= s.options.readsMax) {
    out.answer(id, { type: 'Overloaded', reason: 'too many reads wait for the leader' })
    return
  }
  s.role.reads.push({ id, elapsed: 0, commitIndex: s.commitIndex, index: null })
  out.send(leader, { type: 'ReadIndex', term: s.term, id })
  out.note({ rule: 'thesis §6.4', event: 'read-forwarded', peer: leader })
}

/** Handles a read that a follower forwards. It may be dropped, since the follower repeats it. */
export function onReadIndex(s: State, from: NodeId, m: ReadIndex, out: RaftOut): void {
  assert(m.term === s.term)
  if (s.role.type !== 'leader') {
    out.note({ rule: 'thesis §6.4', event: 'read-dropped', peer: from })
    return
  }
  if (!hasCommittedInTerm(s) || !isQuorumWith(s, from)) return queueRead(s, { id: m.id, from }, out)
  out.note({ rule: 'PROTOCOL 16', event: 'read-confirmed', peer: from, index: s.commitIndex })
  answerFollower(s, { id: m.id, to: from, index: s.commitIndex }, out)
}

/**
 * Whether this node and the sender of a read form a quorum. Both were in this term after that read
 * began, so no later leader was elected before it. The request says nothing about other reads,
 * which could be stale:
 * 1. B sends the read r to A, which leads. The message is delayed.
 * 2. B and C elect C, which commits x=2.
 * 3. A read arrives at A, and then r does. Only r may miss x=2.
 */
function isQuorumWith(s: State, sender: NodeId): boolean {
  return voteResult(configurationOf(s), (id) => id === s.id || id === sender) === 'won'
}

/** Until the leader commits in its own term, its commitIndex may be below a former leader's. */
function hasCommittedInTerm(s: State): boolean {
  return termAt(s.log, s.commitIndex) === s.term
}

function queueRead(s: State, read: PendingRead, out: RaftOut): void {
  assert(s.role.type === 'leader')
  if (s.role.queued.length >= s.options.readsMax) {
    if (read.from === null)
      out.answer(read.id, { type: 'Overloaded', reason: 'too many reads wait for a round' })
    else out.note({ rule: 'thesis §6.4', event: 'read-dropped', peer: read.from })
    return
  }
  s.role.queued.push(read)
  startRound(s, out)
}

/**
 * Starts a round of heartbeats for the queued reads, unless one is running. Called when a read
 * arrives, and when an entry of the current term commits. Only after such a commit is commitIndex
 * at least that of every former leader (thesis §6.4 step 1).
 */
export function startRound(s: State, out: RaftOut): void {
  assert(s.role.type === 'leader')
  if (s.role.confirming !== null || s.role.queued.length === 0) return
  if (!hasCommittedInTerm(s)) return
  s.role.round++
  s.role.confirming = { reads: s.role.queued, index: s.commitIndex, round: s.role.round }
  s.role.queued = []
  out.note({ rule: 'thesis §6.4', event: 'read-round-started', index: s.commitIndex })
  for (const peer of s.role.progress.keys()) sendHeartbeat(s, peer, out)
  confirmReads(s, out)
}

/** Completes the pending reads once a quorum has replied to their heartbeat round, or later. */
export function confirmReads(s: State, out: RaftOut): void {
  if (s.role.type !== 'leader' || s.role.confirming === null) return
  const { progress, confirming } = s.role
  const heard = (id: NodeId) =>
    id === s.id || (progress.get(id)?.round ?? 0) >= confirming.round ? true : undefined
  if (voteResult(configurationOf(s), heard) !== 'won') return
  s.role.confirming = null
  out.note({ rule: 'thesis §6.4', event: 'read-round-confirmed', index: confirming.index })
  for (const read of confirming.reads) {
    if (read.from === null) out.answer(read.id, { type: 'ReadReady', index: confirming.index })
    else answerFollower(s, { id: read.id, to: read.from, index: confirming.index }, out)
  }
  startRound(s, out)
}

function answerFollower(
  s: State,
  answer: { id: ReadId; to: NodeId; index: Index },
  out: RaftOut,
): void {
  assert(s.role.type === 'leader')
  const p = s.role.progress.get(answer.to)
  // Send the commit index now, because the follower must apply up to the read index first.
  if (p !== undefined && p.sentCommit < answer.index) sendHeartbeat(s, answer.to, out)
  out.send(answer.to, {
    type: 'ReadIndexReply',
    term: s.term,
    id: answer.id,
    index: answer.index,
  })
}

export function onReadIndexReply(s: State, from: NodeId, m: ReadIndexReply, out: RaftOut): void {
  assert(m.term === s.term)
  if (s.role.type !== 'follower') return
  const read = s.role.reads.find(
    (one) => one.id.number === m.id.number && one.id.incarnation === m.id.incarnation,
  )
  if (read === undefined || read.index !== null) {
    out.note({ rule: 'thesis §6.4', event: 'stale-reply', peer: from })
    return
  }
  // A read index covers all that was committed when the read began. If it does not, disks were
  // rolled back and this node must stop. Comparing with the current commitIndex would be wrong:
  // 1. The leader replies with 8, and the reply is delayed.
  // 2. It commits 9, and this node learns that first.
  if (m.index < read.commitIndex) {
    out.note({ rule: 'PROTOCOL 17', event: 'log-diverged', peer: from, index: read.commitIndex })
    return
  }
  read.index = m.index
  answerAppliedReads(s, out)
}

/** Answers the forwarded reads whose index is applied. */
export function answerAppliedReads(s: State, out: RaftOut): void {
  if (s.role.type !== 'follower' || s.role.reads.length === 0) return
  const waiting = []
  for (const read of s.role.reads) {
    if (read.index === null || read.index > s.lastApplied) waiting.push(read)
    else out.answer(read.id, { type: 'ReadReady', index: read.index })
  }
  s.role.reads = waiting
}

/**
 * Resends unanswered forwarded reads to the current leader, and rejects them after an election
 * timeout. On a busy link both intervals are longer, as a new request would wait just as long.
 */
export function tickReads(s: State, out: RaftOut): void {
  if (s.role.type !== 'follower' || s.role.reads.length === 0) return
  const { leader } = s.role
  const waiting = []
  for (const read of s.role.reads) {
    read.elapsed++
    const factor =
      read.isBehindEntries && s.electionElapsed < s.options.electionTicks ? BUSY_TIMEOUTS_MAX : 1
    if (read.elapsed > factor * s.options.electionTicks) {
      out.answer(read.id, { type: 'NotLeader', leader })
      continue
    }
    waiting.push(read)
    const again = read.index === null && read.elapsed % (factor * s.options.heartbeatTicks) === 0
    if (again && leader !== null) out.send(leader, { type: 'ReadIndex', term: s.term, id: read.id })
  }
  s.role.reads = waiting
}

/** Sends a new leader the reads that the previous leader has not answered. */
export function forwardReadsAgain(s: State, leader: NodeId, out: RaftOut): void {
  if (s.role.type !== 'follower') return
  for (const { id, index } of s.role.reads)
    if (index === null) out.send(leader, { type: 'ReadIndex', term: s.term, id })
}

/** Rejects all waiting reads, as this node's role ends. */
export function answerReadsOnRoleChange(s: State, out: RaftOut): void {
  if (s.role.type === 'follower') {
    for (const read of s.role.reads) out.answer(read.id, { type: 'NotLeader', leader: null })
    s.role.reads = []
  }
  if (s.role.type !== 'leader') return
  const all = [...(s.role.confirming?.reads ?? []), ...s.role.queued]
  for (const read of all)
    if (read.from === null) out.answer(read.id, { type: 'NotLeader', leader: null })
  s.role.confirming = null
  s.role.queued = []
}
