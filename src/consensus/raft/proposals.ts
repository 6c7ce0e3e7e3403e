/** Client requests. The leader appends them; any other node forwards or rejects them. */

import type { Request } from '../contract.js'
import type { NodeId } from '../ids.js'
import { FORWARD_BYTES_MAX } from '../request-size.js'
import { appendAsLeader, broadcastAppend, requestBytes } from './leader-replication.js'
import * as Log from './log.js'
import { isLogAllowanceUsed, isLogFull, logRefusal, RESERVE } from './log-space.js'
import type { Forward } from './messages.js'
import { type Leader, leaderOf, type RaftOut, type State } from './state.js'
import { leaderTime } from './time.js'

const TOO_MANY = 'too many uncommitted requests'
/**
 * Delayed forwarded requests are dropped after this many election timeouts. By then the follower
 * has resent them (replica/driver/forwarding.ts).
 */
export const DELAYED_TIMEOUTS = 8

export function onPropose(
  s: State,
  requests: readonly Request[],
  forward: boolean,
  out: RaftOut,
): void {
  const transfer = s.role.type === 'leader' ? s.role.transfer : null
  if (s.role.type === 'leader' && transfer === null) {
    const { refused, reason } = propose(s, s.role, requests, out)
    for (const id of refused) out.answer(id, { type: 'Overloaded', reason })
    if (refused.length > 0) noteRefused(reason, out)
    return closeIfUsed(s, s.role)
  }
  // Do not forward during a transfer: the target cannot take requests yet. The host holds
  // forwardable requests until the target leads.
  const leader = transfer?.to ?? leaderOf(s)
  if (!forward || transfer !== null || leader === null) {
    for (const id of requests) out.answer(id, { type: 'NotLeader', leader })
    return
  }
  out.note({ rule: 'PROTOCOL 2', event: 'requests-forwarded', peer: leader })
  for (const part of inBatches(s, requests, Math.min(s.options.entryBytesMax, FORWARD_BYTES_MAX)))
    out.send(leader, { type: 'Forward', term: s.term, requests: part })
}

/**
 * Handles requests that a follower forwards. They wait here while a limit is reached. If some are
 * dropped, the note `forward-dropped` makes the host report a loss, and the follower resends them.
 */
export function onForward(s: State, from: NodeId, m: Forward, out: RaftOut): void {
  if (s.role.type !== 'leader') return noteDropped(from, out)
  if (isLogFull(s)) return delay(s, s.role, from, m.requests, out)
  proposeFor(s, s.role, from, m.requests, out)
  closeIfUsed(s, s.role)
}

/**
 * Rechecks the log's space without waiting for a tick. Otherwise fast writers could use up many
 * seconds' allowance, and their next requests would time out.
 */
function closeIfUsed(s: State, leader: Leader): void {
  leader.isLogFull = isLogAllowanceUsed(s, leader)
}

function proposeFor(
  s: State,
  leader: Leader,
  from: NodeId,
  requests: readonly Request[],
  out: RaftOut,
): void {
  const full = s.disk === undefined ? null : logRefusal(s, leader, RESERVE.forwarded)
  const { refused, reason } =
    full === null ? propose(s, leader, requests, out) : { refused: requests, reason: full }
  if (refused.length < requests.length) leader.owedNews.set(from, Log.lastIndex(s.log))
  if (refused.length === 0) return
  noteRefused(reason, out)
  if (full === null) delay(s, leader, from, refused, out)
  else noteDropped(from, out)
}

/** Keeps forwarded requests until the log has space. What exceeds the limits is dropped. */
function delay(
  s: State,
  leader: Leader,
  from: NodeId,
  requests: readonly Request[],
  out: RaftOut,
): void {
  const { delayed, uncommitted } = leader
  const { uncommittedRequestsMax, uncommittedBytesMax } = s.options
  let bytes = uncommitted.bytes
  for (const { request } of delayed.values()) bytes += requestBytes(request)
  for (const request of requests) {
    const key = `${request.session} ${request.seq}`
    const isAgain = delayed.delete(key)
    if (!isAgain) bytes += requestBytes(request)
    const isOver = delayed.size >= uncommittedRequestsMax || bytes > uncommittedBytesMax
    if (isAgain || !isOver) delayed.set(key, { from, request, elapsed: 0 })
    else noteDropped(from, out)
  }
}

/**
 * Rechecks the log's space. If there is some, the delayed forwarded requests go before this node's
 * own, so that neither side's clients take all the space.
 */
export function tickDelayed(s: State, leader: Leader, out: RaftOut): void {
  leader.isLogFull = isLogAllowanceUsed(s, leader)
  if (leader.delayed.size === 0) return
  if (!isLogFull(s) && leader.transfer === null) {
    const delayed = [...leader.delayed.values()]
    leader.delayed.clear()
    for (const from of new Set(delayed.map((waiting) => waiting.from))) {
      const requests = delayed.filter((waiting) => waiting.from === from)
      proposeFor(
        s,
        leader,
        from,
        requests.map((waiting) => waiting.request),
        out,
      )
    }
    return
  }
  for (const [key, waiting] of leader.delayed)
    if (++waiting.elapsed > DELAYED_TIMEOUTS * s.options.electionTicks) leader.delayed.delete(key)
}

function noteDropped(from: NodeId, out: RaftOut): void {
  out.note({ rule: 'PROTOCOL 2', event: 'forward-dropped', peer: from })
}

function noteRefused(reason: string, out: RaftOut): void {
  out.note({ rule: 'PROTOCOL 2', event: 'proposal-refused', detail: reason })
}

/**
 * Appends the requests in size-limited entries and sends them to all followers in parallel (§5.3).
 */
function propose(
  s: State,
  leader: Leader,
  requests: readonly Request[],
  out: RaftOut,
): { readonly refused: readonly Request[]; readonly reason: string } {
  const full = refusal(s, leader)
  const reason = full ?? TOO_MANY
  const room = full === null ? s.options.uncommittedRequestsMax - leader.uncommitted.requests : 0
  const refused = requests.slice(room)
  if (room === 0) return { refused, reason }
  for (const batch of inBatches(s, requests.slice(0, room))) appendAsLeader(s, batch, out)
  broadcastAppend(s, out)
  return { refused, reason }
}

function inBatches(
  s: State,
  requests: readonly Request[],
  bytesMax: number = s.options.entryBytesMax,
): Request[][] {
  const { entryRequestsMax } = s.options
  const batches: Request[][] = []
  let batch: Request[] = []
  let bytes = 0
  for (const request of requests) {
    const size = requestBytes(request)
    if (batch.length >= entryRequestsMax || (batch.length > 0 && bytes + size > bytesMax)) {
      batches.push(batch)
      batch = []
      bytes = 0
    }
    batch.push(request)
    bytes += size
  }
  if (batch.length > 0) batches.push(batch)
  return batches
}

/** Returns why no request can be appended now, or null. */
function refusal(s: State, leader: Leader): string | null {
  if (leader.transfer !== null) return 'leadership is being transferred'
  if (leader.uncommitted.requests >= s.options.uncommittedRequestsMax) return TOO_MANY
  if (leader.uncommitted.bytes >= s.options.uncommittedBytesMax) return 'too many uncommitted bytes'
  return logRefusal(s, leader)
}

/**
 * Appends an empty entry when the state machine has something to expire, so that this also happens
 * in an idle cluster. At most one is in flight, and they are `timedBatchMsMin` apart.
 */
export function proposeTimedBatch(s: State, leader: Leader, out: RaftOut): void {
  if (s.nextDeadline === null || leader.timedBatch.index > s.lastApplied) return
  // Append nothing during a transfer, whose target needs every entry. It will do the expiry itself.
  if (leader.transfer !== null) return
  const time = leaderTime(s, leader)
  if (time < s.nextDeadline || time - leader.timedBatch.time < s.options.timedBatchMsMin) return
  const entry = appendAsLeader(s, [], out)
  leader.timedBatch = { index: entry.index, time }
  out.note({ rule: 'PROTOCOL 3', event: 'timed-batch', index: entry.index })
  broadcastAppend(s, out)
}
