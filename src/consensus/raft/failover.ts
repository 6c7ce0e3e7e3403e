/**
 * Starts an election as soon as the leader's connection closes, or it is silent for the minimum
 * election timeout T (PROTOCOL 14). A follower only drops leader stickiness and requests pre-votes
 * early. So the term changes only if a majority has lost the leader, and safety is unaffected.
 *
 * All followers notice the failure at the same time. They campaign in turns, because a split vote
 * would cost a whole election timeout.
 */
import { compareNodeIds, type NodeId } from '../ids.js'
import {
  becomeFollower,
  becomePreCandidate,
  mayCampaign,
  mayStillBeVoter,
  otherVoters,
} from './election.js'
import { isUpToDate, lastEntry } from './log.js'
import type { PreVote } from './messages.js'
import type { RaftOut, State } from './state.js'

/** The delay between the pre-votes of two voters, which campaign in order of their ids. */
const TURN_TICKS = 3

/** True if this node lost its leader less than an election timeout ago, and has no new one. */
export function isFailingOver(s: State): boolean {
  return s.failover?.isOver === false
}

/** True while this node lets voters with lower ids campaign first, even if its timer expired. */
export function awaitsTurn({ failover, term }: State): boolean {
  return failover?.isTimeout === true && failover.term === term && failover.turnAt !== null
}

/** Returns true if this node started a pre-vote. `electionElapsed` includes this tick. */
export function tickFailover(
  s: State,
  disconnected: readonly NodeId[] | undefined,
  out: RaftOut,
): boolean {
  if (s.failover !== undefined && ++s.failover.elapsed >= s.options.electionTicks)
    s.failover = undefined
  if (disconnected !== undefined) onDisconnected(s, disconnected, out)
  if (s.electionElapsed === s.options.electionTicks) onSilence(s)
  const { failover } = s
  if (failover?.turnAt == null || failover.elapsed < failover.turnAt) return false
  failover.turnAt = null
  if (s.term !== failover.term || s.role.type !== 'follower' || !mayCampaign(s)) return false
  becomePreCandidate(s, out)
  return true
}

function onDisconnected(s: State, peers: readonly NodeId[], out: RaftOut): void {
  if (s.role.type !== 'follower' || !mayStillBeVoter(s)) return
  const { leader } = s.role
  if (leader === null || !peers.includes(leader)) return
  // Ignore a repeated disconnect, or a proxy that keeps resetting connections deposes every leader.
  if (s.failover !== undefined) {
    out.note({ rule: 'PROTOCOL 14', event: 'disconnection-ignored', peer: leader })
    return
  }
  const turnAt = TURN_TICKS * votersBefore(s, leader).length
  s.failover = { leader, term: s.term, elapsed: 0, turnAt, granted: [], isOver: false }
  s.role.leader = null
  out.note({ rule: 'PROTOCOL 14', event: 'leader-disconnected', peer: leader, term: s.term })
}

/** Returns the `electionElapsed` at which this node starts a pre-vote if it hears no leader. */
export function preVoteTick(s: State): number {
  const leader = s.role.type === 'follower' && mayStillBeVoter(s) ? s.role.leader : null
  if (leader === null) return s.electionTimeout
  const turn = s.options.electionTicks + TURN_TICKS * votersBefore(s, leader).length
  return s.electionElapsed < turn ? turn : s.electionTimeout
}

function onSilence(s: State): void {
  if (s.role.type !== 'follower' || !mayStillBeVoter(s) || isFailingOver(s)) return
  const { leader } = s.role
  if (leader === null) return
  const turnAt = TURN_TICKS * votersBefore(s, leader).length
  const begun = { leader, term: s.term, elapsed: 0, turnAt, granted: [], isOver: false }
  s.failover = { ...begun, isTimeout: true }
}

function votersBefore(s: State, leader: NodeId): NodeId[] {
  return otherVoters(s).filter((id) => id !== leader && compareNodeIds(id, s.id) < 0)
}

/**
 * After responding to a pre-vote, defers to a candidate that can win, or stops waiting for one that
 * cannot.
 */
export function onPreVoteAnswered(
  s: State,
  from: NodeId,
  { term, lastLog }: PreVote,
  isGranted: boolean,
  out: RaftOut,
): void {
  const { failover } = s
  if (failover === undefined || failover.isOver || term <= s.term) return
  if (!isGranted) {
    const between = votersBefore(s, failover.leader).filter((id) => compareNodeIds(from, id) < 0)
    if (failover.turnAt !== null)
      failover.turnAt = Math.min(failover.turnAt, failover.elapsed + TURN_TICKS * between.length)
    return
  }
  failover.turnAt = null
  if (!failover.granted.includes(from)) failover.granted.push(from)
  // If two voters start pre-votes at once, the one with the older log or the higher id gives up.
  const precedes = !isUpToDate(lastEntry(s.log), lastLog) || compareNodeIds(from, s.id) < 0
  if (s.role.type === 'pre-candidate' && precedes) becomeFollower(s, s.term, null, out)
}

/**
 * Called when this node leads or hears a leader. After a false alarm it withdraws its pre-votes.
 * Otherwise:
 * 1. Of five voters, A cannot hear the leader and keeps asking for pre-votes.
 * 2. B's connection is reset. It grants its pre-vote, and hears the leader again.
 * 3. The same happens to C. A would start a term, although a majority has always heard the leader.
 */
export function endFailover(s: State, out: RaftOut): void {
  const { failover } = s
  if (failover === undefined || failover.isOver) return
  failover.isOver = true
  failover.turnAt = null
  // Only disconnects are rate-limited, so after a timeout do not ignore the next disconnect.
  if (failover.isTimeout) s.failover = undefined
  if (s.term !== failover.term) return
  if (!failover.isTimeout)
    out.note({ rule: 'PROTOCOL 14', event: 'leader-reconnected', peer: failover.leader })
  for (const peer of failover.granted)
    out.send(peer, { type: 'PreVoteReply', term: s.term, voteGranted: false })
}
