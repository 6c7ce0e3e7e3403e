/**
 * A large message in transit is a sign of life (PROTOCOL 18). Heartbeats and replies wait behind it
 * on the same stream, so otherwise one value could depose a leader:
 * 1. An entry takes two election timeouts to reach the followers.
 * 2. They hear no heartbeat meanwhile, and the leader hears no reply.
 */
import type { Arriving } from '../contract.js'
import { endFailover } from './failover.js'
import type { RaftOut, State } from './state.js'

/** More of an AppendEntries or a Forward has arrived. This acknowledges no entry and no read. */
export function onArriving(s: State, { from, term }: Arriving, out: RaftOut): void {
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
  // Leaders of every release count this for check-quorum, and otherwise ignore it as outdated.
  out.send(from, {
    type: 'AppendEntriesReply',
    term,
    round: 0,
    incarnation: s.incarnation,
    accepted: false,
    rejected: 0,
    hint: { index: 0, term: 0 },
  })
}
