/**
 * Elections (§5.2, §5.4.1) with pre-vote (thesis §9.6), leader stickiness and check-quorum (thesis
 * §6.2).
 */
import { assert } from '../../base/assert.js'
import { addedAt, compareNodeIds, type NodeId } from '../ids.js'
import { isVoter, replicaIds, type VoteResult, voteResult } from '../quorum.js'
import { advanceCommit } from './commitment.js'
import { endFailover, isFailingOver, onPreVoteAnswered } from './failover.js'
import { appendAsLeader, broadcastAppend } from './leader-replication.js'
import { isUpToDate, isWhole, lastEntry, lastIndex } from './log.js'
import type { PreVote, PreVoteReply, RequestVote, RequestVoteReply } from './messages.js'
import { newProgress } from './progress.js'
import { answerReadsOnRoleChange } from './reads.js'
import {
  configurationOf,
  diskHangs,
  drawElectionTimeout,
  leaderOf,
  type RaftOut,
  type State,
} from './state.js'
import { NO_TICK, newLeaderTime, recordAgreedTime } from './time.js'

/** Returns the other voters in a fixed order. */
export function otherVoters(s: State): NodeId[] {
  const { voters, votersOutgoing } = configurationOf(s)
  const all = new Set([...voters, ...votersOutgoing])
  all.delete(s.id)
  return [...all].sort(compareNodeIds)
}

/** Persists the term and vote (§5.1). Messages that depend on them wait for the sync (see GATE). */
export function recordTerm(s: State, term: number, votedFor: NodeId | null, out: RaftOut): number {
  assert(term >= s.term, 'the term never decreases')
  assert(
    term > s.term || s.votedFor === null || s.votedFor === votedFor,
    'one vote a term, and it is never taken back',
  )
  s.term = term
  s.votedFor = votedFor
  s.termBatch = out.persist({ type: 'HardState', term, votedFor })
  return s.termBatch
}

export function becomeFollower(s: State, term: number, leader: NodeId | null, out: RaftOut): void {
  if (term > s.term) recordTerm(s, term, null, out)
  if (leader !== null) s.electionWait = s.options.electionTicks
  drawElectionTimeout(s)
  // Do not reset a follower's election timer. Only its leader or a granted vote may, or a node that
  // cannot win could keep the others from campaigning.
  if (s.role.type === 'follower') {
    s.role.leader = leader
    return
  }
  answerReadsOnRoleChange(s, out)
  if (s.role.type === 'leader' && s.role.change !== null)
    s.endedChange = { number: s.role.change.number, outcome: { type: 'Indeterminate' } }
  s.role = { type: 'follower', leader, reads: [] }
  s.electionElapsed = 0
  out.note({ rule: '§5.1', event: 'became-follower', term: s.term })
}

/**
 * Whether this node may lead. It must be a voter, with a complete log and a responsive disk. A
 * leader with missing entries could neither send nor apply them, and one of them may have changed
 * the configuration.
 */
export function mayCampaign(s: State): boolean {
  return mayStillBeVoter(s) && isWhole(s.log) && !diskHangs(s)
}

/**
 * Whether this node is a voter, or would be if its uncommitted configurations were truncated. It
 * may be the only node that has the entry that removes it (thesis §4.2.2), so it must campaign, as
 * in this case:
 * 1. A leads. B is to replace it, and the joint configuration is committed.
 * 2. A appends the configuration with B alone, and crashes before B receives it.
 * 3. B needs the vote of A, and A's log is longer. Only A can be elected, with the vote of B. Such
 *    a node does not count its own vote.
 */
export function mayStillBeVoter(s: State): boolean {
  const committed = s.configurations.findLastIndex(({ index }) => index <= s.commitIndex)
  return s.configurations.some(
    ({ configuration }, i) => i >= committed && isVoter(configuration, s.id),
  )
}

/** Starts a pre-vote, so that a partitioned node does not raise the term of the whole cluster. */
export function becomePreCandidate(s: State, out: RaftOut): void {
  assert(s.role.type !== 'leader', 'a leader does not campaign')
  answerReadsOnRoleChange(s, out)
  s.role = { type: 'pre-candidate', votes: new Map([[s.id, true]]) }
  s.electionElapsed = 0
  drawElectionTimeout(s)
  out.note({ rule: 'thesis §9.6', event: 'became-pre-candidate', term: s.term + 1 })
  if (tally(s, s.role.votes) === 'won') {
    becomeCandidate(s, { transfer: false }, out)
    return
  }
  requestVotes(s, out)
}

export function becomeCandidate(s: State, options: { transfer: boolean }, out: RaftOut): void {
  assert(s.role.type !== 'leader', 'a leader does not campaign')
  answerReadsOnRoleChange(s, out)
  const voteBatch = recordTerm(s, s.term + 1, s.id, out)
  // This node's own vote counts once it is on disk (`countOwnVote`).
  s.role = { type: 'candidate', votes: new Map(), voteBatch, transfer: options.transfer }
  s.electionElapsed = 0
  s.electionWait = Math.min(2 * s.electionWait, s.options.electionTicks)
  drawElectionTimeout(s)
  out.note({ rule: '§5.2', event: 'became-candidate', term: s.term })
  requestVotes(s, out)
}

/**
 * Requests a vote from each voter that has not replied. This is repeated until somebody is elected
 * (§5.1): requests get lost, and a voter that still hears from a leader does not reply.
 */
function requestVotes(s: State, out: RaftOut): void {
  if (s.role.type !== 'pre-candidate' && s.role.type !== 'candidate') return
  const lastLog = lastEntry(s.log)
  for (const peer of otherVoters(s)) {
    if (s.role.votes.has(peer)) continue
    if (s.role.type === 'pre-candidate')
      out.send(peer, { type: 'PreVote', term: s.term + 1, lastLog })
    else out.send(peer, { type: 'RequestVote', term: s.term, lastLog, transfer: s.role.transfer })
  }
}

export function tickElection(s: State, out: RaftOut): void {
  // Resend every tick during a failover: a voter ignores requests until it notices the failure too.
  const isUrgent = s.role.type === 'pre-candidate' && isFailingOver(s)
  if (isUrgent || s.electionElapsed % s.options.heartbeatTicks === 0) requestVotes(s, out)
}

/**
 * Becomes leader and appends an empty entry of the new term. Without it no older entry can commit
 * (§5.4.2, §8).
 */
export function becomeLeader(s: State, out: RaftOut): void {
  assert(s.role.type === 'candidate', 'only a candidate is elected')
  endFailover(s, out)
  const next = lastIndex(s.log) + 1
  const base = newLeaderTime(s)
  recordAgreedTime(s, { term: s.term, time: base })
  s.role = {
    type: 'leader',
    progress: new Map(),
    heartbeatElapsed: 0,
    checkedIndex: next,
    time: { base, at: NO_TICK },
    timedBatch: { index: 0, time: 0 },
    uncommitted: { requests: 0, bytes: 0 },
    isLogFull: false,
    delayed: new Map(),
    owedNews: new Map(),
    round: 0,
    confirming: null,
    queued: [],
    transfer: null,
    change: null,
  }
  for (const peer of replicaIds(configurationOf(s)))
    if (peer !== s.id) s.role.progress.set(peer, newProgress(next))
  s.electionElapsed = 0
  s.electionWait = s.options.electionTicks
  out.note({ rule: '§5.2', event: 'became-leader', term: s.term, index: next })
  appendAsLeader(s, [], out)
  broadcastAppend(s, out)
  advanceCommit(s, out)
}

/**
 * Whether a leader was heard within the minimum election timeout. If so, this node ignores vote
 * requests (thesis §4.2.3).
 */
export function leaderIsAlive(s: State): boolean {
  if (s.role.type === 'leader') return true
  return (
    s.role.type === 'follower' &&
    s.role.leader !== null &&
    s.electionElapsed < s.options.electionTicks
  )
}

/**
 * Whether this node may vote. A node that belongs to no cluster yet may not. An added member may
 * vote even with an empty log, or else:
 * 1. A and B append the joint configuration that makes C a voter. C has received the log before it.
 * 2. C loses power before its log is on disk, and so does A, the leader.
 * 3. Nobody is elected without the vote of C, and only a leader can send C the log.
 */
function hasVote(s: State): boolean {
  return configurationOf(s).voters.length > 0 || addedAt(s.id) > 1
}

/**
 * Handles RequestVote (§5.2, §5.4.1). `step` has compared the terms. A voter with a damaged log
 * votes like any other: the rule needs only index and term of its last entry, which it knows.
 */
export function onRequestVote(s: State, from: NodeId, m: RequestVote, out: RaftOut): void {
  assert(m.term === s.term)
  // One vote per term, first come, first served (§5.2).
  const free = s.votedFor === from || (s.votedFor === null && leaderOf(s) === null)
  // The candidate's log must be at least as up to date, or committed entries may be lost (§5.4.1).
  const voteGranted = hasVote(s) && free && isUpToDate(m.lastLog, lastEntry(s.log))
  if (voteGranted) {
    if (s.votedFor === null) recordTerm(s, s.term, from, out)
    s.electionWait = s.options.electionTicks
    // Becoming a follower also ends this node's own pre-vote.
    becomeFollower(s, s.term, null, out)
    s.electionElapsed = 0
  }
  out.send(from, { type: 'RequestVoteReply', term: s.term, voteGranted })
  out.note({
    rule: '§5.2',
    event: voteGranted ? 'vote-granted' : 'vote-denied',
    peer: from,
    term: s.term,
  })
}

/**
 * Handles PreVote (thesis §9.6): replies whether this node would vote. It keeps its term and vote.
 */
export function onPreVote(s: State, from: NodeId, m: PreVote, out: RaftOut): void {
  assert(m.term >= s.term)
  const free =
    m.term > s.term || s.votedFor === from || (s.votedFor === null && leaderOf(s) === null)
  const voteGranted = hasVote(s) && free && isUpToDate(m.lastLog, lastEntry(s.log))
  const term = voteGranted ? m.term : s.term
  out.send(from, { type: 'PreVoteReply', term, voteGranted })
  out.note({
    rule: 'thesis §9.6',
    event: voteGranted ? 'pre-vote-granted' : 'pre-vote-denied',
    peer: from,
    term: m.term,
  })
  onPreVoteAnswered(s, from, m, voteGranted, out)
}

export function onPreVoteReply(s: State, from: NodeId, m: PreVoteReply, out: RaftOut): void {
  if (s.role.type !== 'pre-candidate') return
  // The reply grants a vote for a term that this node no longer asks for.
  if (m.voteGranted && m.term !== s.term + 1) {
    out.note({ rule: 'thesis §9.6', event: 'stale-reply', peer: from, term: m.term })
    return
  }
  // The voter withdrew its pre-vote because it hears its leader (`endFailover`). Ask it again.
  if (!m.voteGranted && s.role.votes.get(from) === true) s.role.votes.delete(from)
  else recordVote(s.role.votes, from, m.voteGranted)
  switch (tally(s, s.role.votes)) {
    case 'won':
      becomeCandidate(s, { transfer: false }, out)
      return
    case 'lost':
      becomeFollower(s, s.term, null, out)
      return
    case 'pending':
      return
  }
}

export function onRequestVoteReply(
  s: State,
  from: NodeId,
  m: RequestVoteReply,
  out: RaftOut,
): void {
  assert(m.term === s.term)
  if (s.role.type !== 'candidate') return
  recordVote(s.role.votes, from, m.voteGranted)
  decideElection(s, out)
}

export function countOwnVote(s: State, out: RaftOut): void {
  if (s.role.type !== 'candidate' || s.role.voteBatch > s.persistedBatch) return
  if (s.role.votes.has(s.id)) return
  s.role.votes.set(s.id, true)
  decideElection(s, out)
}

function decideElection(s: State, out: RaftOut): void {
  if (s.role.type !== 'candidate') return
  const result = tally(s, s.role.votes)
  // Even with a majority, the new term must be on disk before the leader writes entries with it.
  if (result === 'won' && s.role.voteBatch <= s.persistedBatch) becomeLeader(s, out)
  else if (result === 'lost') becomeFollower(s, s.term, null, out)
}

function recordVote(votes: Map<NodeId, boolean>, from: NodeId, granted: boolean): void {
  if (!votes.has(from)) votes.set(from, granted)
}

function tally(s: State, votes: ReadonlyMap<NodeId, boolean>): VoteResult {
  return voteResult(configurationOf(s), (id) => votes.get(id))
}
