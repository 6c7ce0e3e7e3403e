/**
 * The PBFT client's protocol. It accepts a result from f+1 matching replies, as one of them must be
 * from a correct replica (OSDI 1999 §4.1). A request keeps its session, seq and command in all
 * attempts, so it is executed once, however often it is ordered. A query first goes to all
 * replicas, and is ordered only if it does not get Q matching replies (pbft/reads.ts).
 */

import { assert, unreachable } from '../../base/assert.js'
import { equalBytes } from '../../base/bytes.js'
import type { Request } from '../contract.js'
import { compareNodeIds, type NodeId } from '../ids.js'
import { faultsMax, firstView, quorum } from '../pbft/quorum.js'
import { UNORDERED_QUERY_BYTES_MAX } from '../request-size.js'
import { FINAL_SEQ, responseStored, takeUnacknowledged } from './large-responses.js'
import { isLasting } from './pacing.js'
import {
  operationKey,
  type PbftClientEffect,
  type PbftClientInput,
  type PbftClientState,
  type PbftOperation,
} from './pbft-state.js'
import { commandEnded, commandSent, isFull, minimumLatencyMs } from './pbft-window.js'
import { backoffMs, transferMs } from './retry.js'
import { beginSession, endedThrough, needsNewSession, nonce, seqEnded } from './session.js'
import {
  type ClientOutcome,
  DEADLINE_PASSED,
  OPENING,
  QUEUE_FULL,
  SESSION_EXPIRED,
} from './state.js'

/**
 * Queueing delays the first broadcast by at most this multiple of `primaryMs`, and half of the
 * operation's timeout. A faulty primary could otherwise trickle replies, unnoticed by the backups.
 */
const QUEUED_FACTOR_MAX = 10
/**
 * The share of its timeout for which an earlier broadcast delays a request's own. The rest has to
 * exceed the 3 s for which the backups tolerate a working primary. Otherwise:
 * 1. A faulty primary orders each request just under 3 s after its broadcast, so no backup votes.
 * 2. An earlier broadcast is always in flight, so each request is broadcast late.
 * 3. Every request times out, until the primary's trial ends.
 */
export const BEHIND_BROADCAST_SHARE_MAX: number = 1 / 4
/** Under overload, the share of its timeout that an operation may spend in the client's queue. */
const QUEUED_SHARE_MAX = 1 / 4
/** Missed deadlines belong to one overload if they are less than this far apart. */
const MISS_GAP_MS = 1_000
/** Bounds the wait for Q matching replies on a slow link, as a multiple of `primaryMs`. */
const UNORDERED_FACTOR_MAX = 4
/**
 * Unordered replies seldom match during concurrent writes. So each consecutive mismatch doubles the
 * number of queries that skip the unordered attempt, up to this limit.
 */
const ORDERED_MAX = 63

export function stepPbftClient(c: PbftClientState, input: PbftClientInput): PbftClientEffect[] {
  const out: PbftClientEffect[] = []
  switch (input.type) {
    case 'Command':
    case 'Enable':
    case 'Query':
      start(c, input, out)
      break
    case 'Reply':
      onReply(c, input, out)
      break
    case 'Refused':
      onRefused(c, input)
      break
    case 'Epoch':
      onEpoch(c, input)
      break
    case 'GiveUp':
      giveUpAll(c, out)
      break
    case 'Abort':
      abort(c, input.id, out)
      break
    case 'Tick':
      assert(input.now >= c.now, 'the clock is monotonic')
      c.now = input.now
      c.roundTripMs = input.roundTripMs ?? 0
      expire(c, out)
      break
    default:
      unreachable(input)
  }
  advance(c, out)
  return out
}

/** Broadcasts a rejected request soon, because the rejecting replica may be faulty. */
function onRefused(c: PbftClientState, input: PbftClientInput & { type: 'Refused' }): void {
  const operation = c.byNumber.get(operationKey(input))
  if (operation === undefined) return
  operation.told = input.told
  operation.queuedUntilMax = 0
  operation.askAllAt = Math.min(operation.askAllAt, c.now + c.options.againMsMin)
  const { replica, isLost } = input
  // Only the disconnected primary had the request. Broadcast it now, so that the backups pass it to
  // the next primary.
  if (isLost === true && operation.sends === 1 && replica === believedPrimary(c))
    operation.askAllAt = c.now
  if (replica === undefined || operation.reads?.has(replica) !== false) return
  if (!c.replicas.includes(replica)) return
  operation.reads.set(replica, null)
  orderIfHopeless(c, operation)
}

/** Switches to the new replicas, and rebroadcasts: a request may be stuck at a removed one. */
function onEpoch(c: PbftClientState, input: PbftClientInput & { type: 'Epoch' }): void {
  if (input.epoch <= c.epoch) return
  c.epoch = input.epoch
  c.replicas = [...input.replicas].sort(compareNodeIds)
  c.faultyMax = faultsMax(c.replicas.length)
  c.view = Math.max(c.view, firstView(c.epoch))
  for (const replica of input.changed) c.views.delete(replica)
  for (const operation of c.byNumber.values()) {
    for (const replica of input.changed) operation.answers.delete(replica)
    operation.reads?.clear()
    operation.askAllAt = c.now
    operation.queuedUntilMax = 0
  }
}

function hearOfView(c: PbftClientState, replica: NodeId, view: number): void {
  if (view <= (c.views.get(replica) ?? 0)) return
  c.views.set(replica, view)
  const views = c.replicas.map((id) => c.views.get(id) ?? 0).sort((a, b) => b - a)
  const before = c.view
  c.view = Math.max(views[c.faultyMax] ?? 0, firstView(c.epoch))
  if (c.view > before) for (const operation of c.underWay.values()) operation.queuedUntilMax = 0
}

export function believedPrimary(c: PbftClientState): NodeId {
  const id = c.replicas[c.view % c.replicas.length]
  assert(id !== undefined, 'a cluster has replicas')
  return id
}

const KINDS = { Command: 'command', Enable: 'enable', Query: 'query' } as const

function start(
  c: PbftClientState,
  input: PbftClientInput & { type: keyof typeof KINDS },
  out: PbftClientEffect[],
): void {
  const { id, payload, deadline } = input
  assert(id !== OPENING, 'ids of operations are above 0')
  if (c.queue.length >= c.options.queuedMax) {
    const outcome = { type: 'Failed', reason: QUEUE_FULL } as const
    out.push({ type: 'Done', id, outcome })
    return
  }
  const operation = newOperation({ id, kind: KINDS[input.type], payload, deadline })
  operation.staleAt = c.now + QUEUED_SHARE_MAX * (deadline - c.now)
  operation.isPaced = input.type === 'Command' && input.isUrgent !== true
  operation.acknowledges = input.acknowledges ?? 0
  const at = placeInQueue(c, operation)
  if (at < 0) c.queue.push(operation)
  else c.queue.splice(at, 0, operation)
}

/**
 * Returns where to insert an operation in the queue, or -1 for the end. Reads overtake commands
 * only while the send window is full, so they cannot starve commands.
 */
function placeInQueue(c: PbftClientState, operation: PbftOperation): number {
  if (operation.isPaced) return -1
  if (isUrgent(operation) && c.underWay.size >= c.options.inflightMax)
    return c.queue.findIndex((one) => !isUrgent(one))
  return isFull(c.window, c.now) ? c.queue.findIndex(({ isPaced }) => isPaced) : -1
}

function isUrgent({ kind, isPaced }: PbftOperation): boolean {
  return kind === 'command' && !isPaced
}

function newOperation(
  of: Pick<PbftOperation, 'id' | 'kind' | 'payload' | 'deadline'>,
): PbftOperation {
  // Keep the spread last: in Node 20 each field after it costs 1 µs.
  return {
    request: null,
    acknowledges: 0,
    staleAt: 0,
    isPaced: false,
    mark: null,
    sends: 0,
    sentAt: 0,
    askAllAt: 0,
    queuedUntil: 0,
    queuedUntilMax: 0,
    told: false,
    answers: new Map(),
    reads: null,
    ...of,
  }
}

/** Sends first attempts up to the limit, and requests that are due for a broadcast. */
function advance(c: PbftClientState, out: PbftClientEffect[]): void {
  let started = 0
  for (const operation of c.queue) {
    if (needsNewSession(c, c.now, c.options.session)) c.session = 0
    if (c.session === 0) {
      openSession(c)
      break
    }
    if (c.underWay.size >= c.options.inflightMax) break
    if (operation.isPaced) {
      if (isFull(c.window, c.now)) break
      operation.mark = commandSent(c.window, operation.payload.length, c.now)
    }
    started++
    c.underWay.set(operation.id, operation)
    number(c, operation)
    if (operation.kind === 'query') sendUnordered(c, operation, out)
  }
  if (started > 0) c.queue = c.queue.slice(started)
  if (c.opening !== null) send(c, c.opening, 0, out)
  let queuedBytes = 0
  let isBehindBroadcast = false
  for (const operation of c.underWay.values()) {
    queuedBytes += operation.payload.length
    // Hold back further broadcasts: one already starts the backups' timers, and more would only add
    // to an overload.
    if (isBehindBroadcast && mayDelayBroadcast(operation, c.now)) continue
    send(c, operation, queuedBytes, out)
    isBehindBroadcast ||= operation.sends > 1
  }
}

function mayDelayBroadcast(operation: PbftOperation, now: number): boolean {
  const { sends, sentAt, deadline, queuedUntilMax } = operation
  if (sends !== 1 || now >= queuedUntilMax) return false
  return now - sentAt < BEHIND_BROADCAST_SHARE_MAX * (deadline - sentAt)
}

function number(c: PbftClientState, operation: PbftOperation): void {
  const { payload: command, kind, acknowledges } = operation
  if (kind === 'enable')
    operation.request = {
      ...{ session: 0, seq: nonce(c.random), ackedThrough: 0, command },
      enables: true,
    }
  else if (acknowledges !== 0 && acknowledges !== c.session)
    operation.request = {
      session: acknowledges,
      seq: FINAL_SEQ,
      ackedThrough: FINAL_SEQ - 1,
      command,
    }
  else {
    const seq = ++c.lastSeq
    const request = { session: c.session, seq, ackedThrough: c.ackedThrough, command }
    operation.request = kind === 'query' ? { ...request, readOnly: true } : request
  }
  c.byNumber.set(operationKey(operation.request), operation)
}

/**
 * Updates `ackedThrough` in a rejected request, which would otherwise be rejected indefinitely.
 * Both versions may be ordered, but each seq is executed only once.
 */
function acknowledging(c: PbftClientState, request: Request, out: PbftClientEffect[]): Request {
  const { session } = request
  if (session === 0) return request
  const ackedThrough =
    session === c.session
      ? c.ackedThrough
      : endedThrough(
          request,
          [...c.underWay.values()].flatMap((one) => one.request ?? []),
        )
  if (request.ackedThrough >= ackedThrough) return request
  assert(ackedThrough < request.seq, 'what waits for an answer is not acknowledged')
  out.push({ type: 'Forget', session, seq: request.seq })
  return { ...request, ackedThrough }
}

function openSession(c: PbftClientState): void {
  if (c.opening !== null) return
  const { openCommand: payload } = c.options.session
  const opening = newOperation({ id: OPENING, kind: 'open', payload, deadline: Infinity })
  // One key and nonce open only one session, however often the request is ordered.
  const seq = nonce(c.random)
  opening.request = { session: 0, seq, ackedThrough: 0, command: payload }
  c.opening = opening
  c.byNumber.set(operationKey(opening.request), opening)
}

/** Broadcasts a query for unordered replies. `send` submits it for ordering after a timeout. */
function sendUnordered(
  c: PbftClientState,
  operation: PbftOperation,
  out: PbftClientEffect[],
): void {
  const { unorderedMs, primaryMs } = c.options
  const { request } = operation
  if (unorderedMs === undefined || request === null) return
  if (request.command.length > UNORDERED_QUERY_BYTES_MAX) return
  if (c.orderedLeft > 0) {
    c.orderedLeft--
    return
  }
  operation.reads = new Map()
  const distantMs = Math.min(2 * c.roundTripMs, UNORDERED_FACTOR_MAX * primaryMs)
  operation.askAllAt = c.now + primaryTimeout(Math.max(unorderedMs, distantMs), operation, c.now)
  out.push({ type: 'Send', to: null, request, unordered: true })
}

function onRead(
  c: PbftClientState,
  operation: PbftOperation,
  { replica, answer, readEpoch }: PbftClientInput & { type: 'Reply' },
  out: PbftClientEffect[],
): void {
  const { reads } = operation
  if (reads === null) return
  // Ignore a reply from another epoch, because quorums of two epochs need not share a replica.
  reads.set(replica, readEpoch === c.epoch ? answer : null)
  if (countOf(reads, answer) < quorum(c.replicas.length)) return orderIfHopeless(c, operation)
  c.orderedLeft = 0
  c.orderedNext = 0
  finish(c, operation, { type: 'Answer', bytes: answer }, out)
}

/** Orders a query now if the replicas that have not replied cannot complete a quorum. */
function orderIfHopeless(c: PbftClientState, operation: PbftOperation): void {
  const { reads, sends } = operation
  if (reads === null || sends > 0) return
  const n = c.replicas.length
  let most = 0
  for (const answer of reads.values())
    if (answer !== null) most = Math.max(most, countOf(reads, answer))
  if (most + n - reads.size < quorum(n)) operation.askAllAt = c.now
}

function countOf(answers: ReadonlyMap<NodeId, Uint8Array | null>, answer: Uint8Array): number {
  let same = 0
  for (const other of answers.values()) if (other !== null && equalBytes(other, answer)) same++
  return same
}

/** Sends a request if it is due. `queuedBytes` includes the in-flight requests ahead of it. */
function send(
  c: PbftClientState,
  operation: PbftOperation,
  queuedBytes: number,
  out: PbftClientEffect[],
): void {
  if (operation.request === null || c.now < operation.askAllAt) return
  if (c.now < Math.min(operation.queuedUntil, operation.queuedUntilMax)) return
  const { primaryMs, againMsMin, againMsMax } = c.options
  const first = operation.sends === 0
  const request = first ? acknowledging(c, operation.request, out) : operation.request
  operation.request = request
  // Broadcast a request to open a session, so that the replies reveal the current view.
  const to = first && operation.kind !== 'open' ? believedPrimary(c) : null
  out.push({ type: 'Send', to, request })
  const onItsWayMs = transferMs(request.command.length)
  operation.askAllAt =
    c.now +
    (first
      ? primaryTimeout(primaryMs + onItsWayMs, operation, c.now)
      : backoffMs(againMsMin, againMsMax, operation.sends - 1) + onItsWayMs)
  operation.queuedUntil = first ? c.now + primaryMs + transferMs(queuedBytes) : 0
  operation.queuedUntilMax = c.now + primaryTimeout(QUEUED_FACTOR_MAX * primaryMs, operation, c.now)
  if (first) operation.sentAt = c.now
  operation.sends++
  operation.told = true
}

/**
 * Caps the wait for the primary at half of the operation's remaining time. Otherwise:
 * 1. The replica that the client considers the primary is the only one to have left its view.
 * 2. Each operation reaches its deadline before it is broadcast.
 * 3. The client keeps trying that replica, although the cluster works.
 */
function primaryTimeout(primaryMs: number, { deadline }: PbftOperation, now: number): number {
  return Math.min(primaryMs, Math.ceil((deadline - now) / 2))
}

function onReply(
  c: PbftClientState,
  reply: PbftClientInput & { type: 'Reply' },
  out: PbftClientEffect[],
): void {
  const { replica, view, answer } = reply
  if (!c.replicas.includes(replica)) return
  hearOfView(c, replica, view)
  const operation = c.byNumber.get(operationKey(reply))
  if (operation === undefined) return
  if (reply.readEpoch !== undefined) return onRead(c, operation, reply, out)
  operation.answers.set(replica, answer)
  if (countOf(operation.answers, answer) <= c.faultyMax) return
  if (operation.reads !== null) {
    c.orderedLeft = c.orderedNext
    c.orderedNext = Math.min(2 * c.orderedNext + 1, ORDERED_MAX)
  }
  if (operation.kind === 'open') onOpened(c, operation, answer, out)
  else onAccepted(c, operation, answer, out)
}

/** Handles a result on which f+1 replicas agree, of which at least one is correct. */
function onAccepted(
  c: PbftClientState,
  operation: PbftOperation,
  bytes: Uint8Array,
  out: PbftClientEffect[],
): void {
  const refused = c.options.session.refused(bytes)
  if (refused === 'overloaded') {
    // Retry via the primary, which is not at fault. The request was not executed, but may be once
    // the session has space for its response.
    operation.answers.clear()
    operation.sends = 0
    operation.queuedUntilMax = 0
    operation.askAllAt = c.now + c.options.againMsMin
    return
  }
  if (refused === 'expired') {
    if (operation.request?.session === c.session) c.session = 0
    // The request may have been ordered twice, and executed before the session expired.
    finish(c, operation, { type: 'Indeterminate', reason: SESSION_EXPIRED }, out)
    return
  }
  postponeLater(c, operation)
  c.succeededAt = c.now
  // A query leaves no trace in the session and does not keep it alive.
  if (operation.kind !== 'query' && operation.request?.session === c.session)
    c.sessionAliveAt = Math.max(c.sessionAliveAt, operation.sentAt)
  finish(c, operation, { type: 'Answer', bytes }, out)
}

/** Restarts the timers of the requests sent after a completed one, but not of earlier ones. */
function postponeLater(c: PbftClientState, completed: PbftOperation): void {
  // This request completed only after a broadcast, so do not delay the others' broadcasts.
  if (completed.sends === 2) return
  // A fast completion means that there is no backlog, so the timers have enough time left.
  if (c.now - completed.sentAt < c.options.primaryMs / 4) return
  let isLater = false
  let queuedBytes = 0
  for (const operation of c.underWay.values()) {
    if (isLater) {
      queuedBytes += operation.payload.length
      operation.queuedUntil = c.now + c.options.primaryMs + transferMs(queuedBytes)
    }
    isLater ||= operation === completed
  }
}

function onOpened(
  c: PbftClientState,
  opening: PbftOperation,
  answer: Uint8Array,
  out: PbftClientEffect[],
): void {
  forget(c, opening, out)
  c.opening = null
  const session = c.options.session.opened(answer)
  if (session !== null) beginSession(c, session, opening.sentAt)
}

function giveUpAll(c: PbftClientState, out: PbftClientEffect[]): void {
  for (const operation of c.underWay.values()) giveUp(c, operation, out)
  for (const operation of c.queue.splice(0)) giveUp(c, operation, out)
}

function expire(c: PbftClientState, out: PbftClientEffect[]): void {
  // A Map allows the deletion of entries during the iteration.
  for (const operation of c.underWay.values()) {
    if (operation.deadline > c.now) continue
    giveUp(c, operation, out)
    // Count a timeout as overload only if others succeed. After an outage the queue may still
    // drain.
    if (c.now - c.succeededAt < c.options.primaryMs) missed(c, c.now + (c.now - operation.sentAt))
  }
  if (c.queue.length === 0) return
  for (const operation of c.queue) if (operation.deadline <= c.now) giveUp(c, operation, out)
  c.queue = c.queue.filter((operation) => operation.deadline > c.now)
  if (c.session !== 0) shedStale(c, out)
}

function missed(c: PbftClientState, overloadedUntil: number): void {
  if (c.now >= Math.max(c.overloadedUntil, c.missedAt + MISS_GAP_MS)) c.firstMissedAt = c.now
  c.missedAt = c.now
  c.overloadedUntil = overloadedUntil
}

/**
 * Rejects queued operations that have waited too long. Otherwise each would leave the queue just
 * before its deadline, and none would succeed.
 */
function shedStale(c: PbftClientState, out: PbftClientEffect[]): void {
  const [dueAt, isOverloaded] = [
    c.now + minimumLatencyMs(c.window, c.now),
    c.now < c.overloadedUntil && isLasting(c),
  ]
  const isStale = ({ deadline, staleAt }: PbftOperation): boolean =>
    deadline < dueAt || (isOverloaded && staleAt <= c.now)
  const stale = c.queue.filter(isStale)
  if (stale.length === 0) return
  // Only a stale head of the queue shows overload. Others may just have short timeouts.
  if (stale[0] === c.queue[0]) missed(c, Math.max(c.overloadedUntil, dueAt))
  for (const operation of stale) finish(c, operation, { type: 'Failed', reason: QUEUE_FULL }, out)
  c.queue = c.queue.filter((operation) => !isStale(operation))
}

/**
 * Fails an operation. A command that any replica may have received is indeterminate, even if one
 * replica has rejected it.
 */
function giveUp(c: PbftClientState, operation: PbftOperation, out: PbftClientEffect[]): void {
  const unknown = operation.kind !== 'query' && operation.told
  const type = unknown ? 'Indeterminate' : 'Failed'
  finish(c, operation, { type, reason: DEADLINE_PASSED }, out)
}

function abort(c: PbftClientState, id: number, out: PbftClientEffect[]): void {
  const at = c.queue.findLastIndex((operation) => operation.id === id)
  const operation = at < 0 ? c.underWay.get(id) : c.queue.splice(at, 1)[0]
  if (operation !== undefined) giveUp(c, operation, out)
}

function finish(
  c: PbftClientState,
  operation: PbftOperation,
  outcome: ClientOutcome,
  out: PbftClientEffect[],
): void {
  c.underWay.delete(operation.id)
  const { request, mark, payload } = operation
  // The session does not store responses to reads.
  const bytes = outcome.type === 'Answer' && operation.kind === 'command' ? outcome.bytes.length : 0
  responseStored(c.large, request?.session ?? 0, bytes)
  const unacknowledged = c.large.size > 0 ? takeUnacknowledged(c.large, (id) => uses(c, id)) : 0
  const done = { type: 'Done', id: operation.id, outcome } as const
  out.push(unacknowledged === 0 ? done : { ...done, unacknowledged })
  if (mark !== null)
    commandEnded(c.window, mark, payload.length, outcome.type === 'Answer' ? c.now : null)
  if (request === null) return
  forget(c, operation, out)
  if (request.session === c.session) seqEnded(c, request.seq, bytes)
}

/** Whether a request in flight is in this session, or a waiting command will be. */
function uses(c: PbftClientState, session: number): boolean {
  for (const { request } of c.underWay.values()) if (request?.session === session) return true
  return session === c.session && c.queue.some(({ kind }) => kind === 'command')
}

function forget(c: PbftClientState, operation: PbftOperation, out: PbftClientEffect[]): void {
  const { request } = operation
  if (request === null || !c.byNumber.delete(operationKey(request))) return
  out.push({ type: 'Forget', session: request.session, seq: request.seq })
}
