/**
 * Leadership transfer (thesis §3.10). The leader rejects new requests, brings the successor up to
 * date and asks it to start an election.
 */
import type { HandOverReason } from '../contract.js'
import type { NodeId } from '../ids.js'
import { becomeCandidate, mayCampaign } from './election.js'
import { sendAppend } from './leader-replication.js'
import { lastIndex } from './log.js'
import type { TimeoutNow } from './messages.js'
import { isActive, type Progress } from './progress.js'
import { configurationOf, type Leader, type RaftOut, type State } from './state.js'

/** Returns the active, caught-up voters. Empty during a transfer or a membership change. */
export function successors(s: State): NodeId[] {
  const { role } = s
  const { voters, votersOutgoing } = configurationOf(s)
  if (role.type !== 'leader' || role.transfer !== null) return []
  if (role.change !== null || votersOutgoing.length > 0) return []
  return voters.filter((id) => {
    const p = role.progress.get(id)
    return p?.state === 'replicate' && p.catchUp === undefined && isActive(p)
  })
}

export function onTransferLeadership(
  s: State,
  { to, reason }: { readonly to: NodeId; readonly reason?: HandOverReason },
  out: RaftOut,
): void {
  const voter = configurationOf(s).voters.includes(to)
  if (s.role.type !== 'leader' || !voter || to === s.id) {
    out.note({ rule: 'thesis §3.10', event: 'transfer-refused', peer: to })
    return
  }
  s.role.transfer = { to, elapsed: 0, sent: false }
  out.note({
    rule: 'thesis §3.10',
    event: 'transfer-started',
    peer: to,
    ...(reason && { detail: reason }),
  })
  sendAppend(s, to, out)
  maybeSendTimeoutNow(s, out)
}

/** Asks the transfer's target to start an election once it has the whole log, and so can win. */
export function maybeSendTimeoutNow(s: State, out: RaftOut): void {
  if (s.role.type !== 'leader' || s.role.transfer === null || s.role.transfer.sent) return
  const { transfer } = s.role
  if (s.role.progress.get(transfer.to)?.matchIndex !== lastIndex(s.log)) return
  transfer.sent = true
  out.send(transfer.to, { type: 'TimeoutNow', term: s.term })
  out.note({ rule: 'thesis §3.10', event: 'transfer-sent', peer: transfer.to })
}

/**
 * Transfers leadership at once to the peer with the longest log, as this leader cannot continue and
 * no other node would start an election for a while. In a tie it prefers a peer that has replied
 * lately, since the others may be down.
 */
export function handOff(s: State, leader: Leader, out: RaftOut): void {
  let best: { readonly to: NodeId; readonly p: Progress } | null = null
  for (const to of configurationOf(s).voters) {
    const p = leader.progress.get(to)
    if (p === undefined || p.state === 'snapshot' || p.matchIndex < s.commitIndex) continue
    if (best === null || isBetter(p, best.p)) best = { to, p }
  }
  if (best === null) return
  out.send(best.to, { type: 'TimeoutNow', term: s.term })
  out.note({ rule: 'thesis §3.10', event: 'transfer-sent', peer: best.to })
}

function isBetter(a: Progress, b: Progress): boolean {
  if (a.matchIndex !== b.matchIndex) return a.matchIndex > b.matchIndex
  return a.recentActive && !b.recentActive
}

/** Gives up a transfer after an election timeout and accepts requests again. */
export function tickTransfer(s: State, out: RaftOut): void {
  if (s.role.type !== 'leader' || s.role.transfer === null) return
  s.role.transfer.elapsed++
  if (s.role.transfer.elapsed < s.options.electionTicks) return
  out.note({ rule: 'thesis §3.10', event: 'transfer-aborted', peer: s.role.transfer.to })
  s.role.transfer = null
}

/**
 * Starts an election without a pre-vote. Voters take part although they hear from the leader, which
 * has asked for it. The request is rejected before this node's first tick. A leader's agreed time
 * advances with its clock, so with a clock that was never read it would jump and expire every
 * lease.
 */
export function onTimeoutNow(s: State, from: NodeId, m: TimeoutNow, out: RaftOut): void {
  if (m.term !== s.term || s.role.type !== 'follower' || !mayCampaign(s)) return
  if (s.now === 0) {
    out.note({ rule: 'PROTOCOL 3', event: 'transfer-refused', peer: from, detail: 'no clock yet' })
    return
  }
  out.note({ rule: 'thesis §3.10', event: 'timeout-now', peer: from })
  becomeCandidate(s, { transfer: true }, out)
}
