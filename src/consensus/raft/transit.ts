/**
 * A large message in transit is a sign of life (PROTOCOL 18). Heartbeats and replies wait behind it
 * on the same stream, so otherwise one value could depose a leader:
 * 1. An entry takes two election timeouts to reach the followers.
 * 2. They hear no heartbeat meanwhile, and the leader hears no reply.
 *
 * Replies also wait while entries are on their way to a follower's disk.
 */
import type { MessageInTransit } from '../contract.js'
import type { NodeId } from '../ids.js'
import { endFailover } from './failover.js'
import type { Message } from './messages.js'
import { diskHangs, type RaftOut, type State } from './state.js'

/** Handles a partly received AppendEntries or Forward. This acknowledges no entry or read. */
export function onMessageInTransit(s: State, { from, term }: MessageInTransit, out: RaftOut): void {
  if (term !== s.term) return
  if (s.role.type === 'leader') {
    const p = s.role.progress.get(from)
    if (p !== undefined) p.recentActive = true
    return
  }
  if (s.role.type !== 'follower' || s.role.leader !== from) return
  for (const read of s.role.reads) read.isBehindEntries = true
  if (s.electionElapsed < s.options.heartbeatTicks) return
  s.electionElapsed = 0
  endFailover(s, out)
  out.send(from, signOfLife(s))
}

/** Tells the leader that this follower is alive, while its replies wait for a slow sync. */
export function reportSlowSync(s: State, leader: NodeId, out: RaftOut): void {
  const { batch, ticks } = s.unsynced
  if (batch <= s.persistedBatch || 2 * ticks < s.options.electionTicks || diskHangs(s)) return
  // Send only if the term is on disk, because the term is all that this message vouches for.
  if (s.termBatch <= s.persistedBatch) out.sendAhead(leader, signOfLife(s))
}

/** A reply that makes the leader count this node as active, and is otherwise ignored as stale. */
function signOfLife({ term, incarnation }: State): Message {
  const reply = { type: 'AppendEntriesReply', term, round: 0, incarnation } as const
  return { ...reply, accepted: false, rejected: 0, hint: { index: 0, term: 0 } }
}
