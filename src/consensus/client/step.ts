/**
 * The Raft client's protocol. A command keeps its session and seq in all attempts that can be
 * executed, so it is executed once, whichever nodes receive it. An attempt without a definite
 * rejection may have been appended. Its outcome is then Indeterminate, not Failed (PROTOCOL 2).
 */
import { assert, unreachable } from '../../base/assert.js'
import { nextInt } from '../../base/random.js'
import type { Request } from '../contract.js'
import type { NodeId } from '../ids.js'
import { FINAL_SEQ, responseStored, takeUnacknowledged } from './large-responses.js'
import { isPacing, isShedding, isStale, sendWindow, succeeded, timedOut } from './pacing.js'
import { backoffMs, transferMs } from './retry.js'
import { beginSession, endedThrough, needsNewSession, nonce, seqEnded } from './session.js'
import {
  type Attempt,
  type ClientEffect,
  type ClientInput,
  type ClientOutcome,
  type ClientState,
  DEADLINE_PASSED,
  OPENING,
  type Operation,
  QUEUE_FULL,
  type ReplyOutcome,
  SESSION_EXPIRED,
} from './state.js'

/**
 * Caps an attempt's timeout, as a multiple of the first attempt's, so that a client still reaches a
 * responsive node in time.
 */
const ATTEMPT_FACTOR_MAX = 4
/**
 * Up to this many failures are retried without backoff. A failover can cause four: the leader
 * fails, a follower still redirects to it, it is unreachable, a follower redirects to the new one.
 */
const PROMPT_FAILURES_MAX = 4

export function stepClient(c: ClientState, input: ClientInput): ClientEffect[] {
  const out: ClientEffect[] = []
  switch (input.type) {
    case 'Command': {
      const operation = newOperation(c, input.id, 'command', input.command, input.deadline)
      operation.acknowledges = input.acknowledges ?? 0
      start(c, operation, out)
      break
    }
    case 'Enable':
      start(c, newOperation(c, input.id, 'enable', input.command, input.deadline), out)
      break
    case 'Query':
      start(c, newOperation(c, input.id, 'query', input.query, input.deadline), out)
      break
    case 'Reply':
      if (input.id === OPENING) onOpened(c, input.attempt, input.outcome)
      else onReply(c, input, out)
      break
    case 'Abort':
      abort(c, input.id, out)
      break
    case 'NodesChanged':
      if (c.leader !== null && !c.options.nodes.includes(c.leader)) c.leader = null
      break
    case 'Tick':
      assert(input.now >= c.now, 'the clock is monotonic')
      c.now = input.now
      expire(c, input.inFlight, out)
      if (isShedding(c.pacing, c.now)) shed(c, out)
      break
    default:
      unreachable(input)
  }
  advance(c, out)
  return out
}

function newOperation(
  c: ClientState,
  id: number,
  kind: Operation['kind'],
  payload: Uint8Array,
  deadline: number,
): Operation {
  assert(id !== OPENING, 'ids of operations are above 0')
  return {
    id,
    kind,
    payload,
    deadline,
    timeoutMs: deadline - c.now,
    acknowledges: 0,
    session: 0,
    seq: 0,
    blockedAttempt: 0,
    attempt: null,
    unknown: [],
    failures: 0,
    unanswered: 0,
    retryAt: 0,
  }
}

function start(c: ClientState, operation: Operation, out: ClientEffect[]): void {
  if (c.queue.length >= c.options.queuedMax) {
    const outcome = { type: 'Failed', reason: QUEUE_FULL } as const
    out.push({ type: 'Done', id: operation.id, outcome })
    return
  }
  c.queue.push(operation)
}

/** Sends what may be sent now: first attempts up to the limit, and retries that are due. */
function advance(c: ClientState, out: ClientEffect[]): void {
  let started = 0
  for (const operation of c.queue) {
    if (c.underWay.size >= c.options.inflightMax) break
    started++
    c.underWay.set(operation.id, operation)
  }
  if (started > 0) c.queue = c.queue.slice(started)
  const fits = isPacing(c.pacing, c.now) ? sendWindow(c.pacing, c.underWay.values()) : null
  for (const operation of c.underWay.values()) {
    if (operation.attempt !== null || operation.retryAt > c.now) continue
    if (operation.kind === 'query') sendQuery(c, operation, out)
    else if (fits === null || fits(operation)) sendCommand(c, operation, out)
  }
}

function sendQuery(c: ClientState, operation: Operation, out: ClientEffect[]): void {
  const attempt = newAttempt(c, operation.unanswered)
  operation.attempt = attempt
  const { to, number, timeoutMs } = attempt
  const { id, payload: query, deadline } = operation
  out.push({ type: 'SendQuery', to, attempt: number, id, query, deadline, timeoutMs })
}

function sendCommand(c: ClientState, operation: Operation, out: ClientEffect[]): void {
  if (operation.seq === 0 && operation.kind === 'enable') operation.seq = nonce(c.random)
  if (operation.seq === 0 && operation.acknowledges !== 0 && operation.acknowledges !== c.session) {
    operation.session = operation.acknowledges
    operation.seq = FINAL_SEQ
  }
  if (operation.seq === 0) {
    if (needsNewSession(c, c.now, c.options.session)) c.session = 0
    if (c.session === 0) {
      openSession(c, out)
      return
    }
    operation.session = c.session
    operation.seq = ++c.lastSeq
  }
  const attempt = newAttempt(c, operation.unanswered)
  operation.attempt = attempt
  const { to, number, timeoutMs } = attempt
  const { id, session, seq, payload: command, deadline } = operation
  const isOurs = session !== 0 && session === c.session
  const ackedThrough = isOurs
    ? Math.min(c.ackedThrough, seq - 1)
    : endedThrough(operation, c.underWay.values())
  const inSession = { session, seq, ackedThrough, command }
  const request: Request = operation.kind === 'enable' ? { ...inSession, enables: true } : inSession
  out.push({ type: 'SendCommand', to, attempt: number, id, request, deadline, timeoutMs })
}

function openSession(c: ClientState, out: ClientEffect[]): void {
  c.opening ??= { attempt: null, retryAt: 0, failures: 0, unanswered: 0, after: c.lastAttempt }
  if (c.opening.attempt !== null || c.opening.retryAt > c.now) return
  const attempt = newAttempt(c, c.opening.unanswered)
  c.opening.attempt = attempt
  const { to, number, timeoutMs } = attempt
  // Use a new nonce for each attempt. If two sessions are opened, the unused one expires.
  const seq = nonce(c.random)
  const request = { session: 0, seq, ackedThrough: 0, command: c.options.session.openCommand }
  const deadline = c.now + timeoutMs
  out.push({
    type: 'SendCommand',
    to,
    attempt: number,
    id: OPENING,
    request,
    deadline,
    timeoutMs,
  })
}

function onOpened(c: ClientState, number: number, outcome: ReplyOutcome): void {
  const { opening } = c
  // Accept a response to any attempt to open this session, but not an earlier session. Otherwise:
  // 1. A session is opened and its seqs are used.
  // 2. The client considers it expired, and requests a new one.
  // 3. The response to the first opening arrives again. If it counted, its seqs would be reused,
  //    and the client would get the responses to other requests.
  if (opening === null || number <= opening.after) return
  if (outcome.type === 'Answer') {
    const session = c.options.session.opened(outcome.bytes)
    if (session !== null) {
      // Use the current attempt's send time, which is slightly late if an earlier attempt
      // succeeded.
      beginSession(c, session, opening.attempt?.sentAt ?? c.now)
      c.opening = null
      return
    }
  }
  if (opening.attempt?.number !== number) return
  const { attempt } = opening
  opening.attempt = null
  opening.failures++
  if (outcome.type === 'Indeterminate') opening.unanswered++
  opening.retryAt = retryAt(c, attempt, opening.failures, outcome)
}

function onReply(
  c: ClientState,
  reply: { readonly attempt: number; readonly id: number; readonly outcome: ReplyOutcome },
  out: ClientEffect[],
): void {
  const operation = c.underWay.get(reply.id)
  if (operation === undefined) return
  const { outcome } = reply
  const current = operation.attempt?.number === reply.attempt ? operation.attempt : null
  if (outcome.type === 'Answer') {
    // A copy with a blocked seq is rejected as expired once that seq is acknowledged.
    const isObsolete = reply.attempt <= operation.blockedAttempt
    if (isObsolete && c.options.session.refused(outcome.bytes) !== null) return
    if (onAnswer(c, operation, outcome.bytes, current, out)) return
    if (outcome.isBlocked === true && current !== null) releaseSeq(c, operation, current)
  }
  // `definite`: this attempt was certainly not appended, even if its response arrives late. A
  // rejection by the state machine does not prove that, as this can happen:
  // 1. A node forwards the request twice, as the first copy seems to be lost.
  // 2. The second copy is rejected, because the session is full.
  // 3. The first copy arrives when there is space again, and is executed.
  const definite = outcome.type !== 'Indeterminate' && outcome.type !== 'Answer'
  if (current === null) {
    if (definite) operation.unknown = operation.unknown.filter((one) => one !== reply.attempt)
    return
  }
  operation.attempt = null
  if (!definite) operation.unknown.push(reply.attempt)
  if (outcome.type === 'Indeterminate') operation.unanswered++
  operation.failures++
  operation.retryAt = retryAt(c, current, operation.failures, outcome)
  if (outcome.type !== 'Overloaded') return
  // Back off by size, or rejected payloads would fill the link that accepted ones need.
  const copyMs = transferMs(operation.payload.length)
  operation.retryAt += backoffMs(copyMs, c.options.attemptTimeoutMs, operation.failures)
  // Skip a retry that has no time to commit. It would waste the link, with an unknown outcome.
  if (operation.deadline - operation.retryAt < Math.min(copyMs, c.options.attemptTimeoutMs))
    operation.retryAt = operation.deadline
}

/**
 * Ends a blocked seq, so that the next attempt takes a new one. Otherwise:
 * 1. Seq 1 is redirected or lost. Seq 2 overtakes it, and its response fills the session.
 * 2. Seq 1 is rejected until seq 2 is acknowledged, which has to wait until seq 1 has ended.
 * 3. All commands of the session wait for the deadline of seq 1.
 */
function releaseSeq(c: ClientState, operation: Operation, attempt: Attempt): void {
  if (operation.session === c.session) seqEnded(c, operation.seq, 0)
  operation.session = 0
  operation.seq = 0
  operation.blockedAttempt = attempt.number
}

/** Handles the state machine's response. Returns whether it ended the operation. */
function onAnswer(
  c: ClientState,
  operation: Operation,
  bytes: Uint8Array,
  current: Attempt | null,
  out: ClientEffect[],
): boolean {
  if (current !== null) c.leader = current.to
  if (operation.kind === 'query') {
    finish(c, operation, { type: 'Answer', bytes }, out)
    return true
  }
  const refused = c.options.session.refused(bytes)
  if (refused === 'overloaded') return false
  if (refused === 'expired') {
    if (operation.session === c.session) c.session = 0
    // Even a request that was sent once may have been executed, for example:
    // 1. A proxy sends it twice.
    // 2. The first copy is executed.
    // 3. The clocks jump, and the session expires.
    // 4. The second copy is rejected, and that rejection arrives first.
    finish(c, operation, { type: 'Indeterminate', reason: SESSION_EXPIRED }, out)
    return true
  }
  if (current !== null && operation.session === c.session)
    c.sessionAliveAt = Math.max(c.sessionAliveAt, current.sentAt)
  if (current !== null) succeeded(c.pacing, operation.payload.length, c.now)
  finish(c, operation, { type: 'Answer', bytes }, out)
  return true
}

/** Decides when to try again, and with which node. */
function retryAt(
  c: ClientState,
  attempt: Attempt,
  failures: number,
  outcome: ReplyOutcome,
): number {
  const { to: asked, sentAt, timeoutMs } = attempt
  if (outcome.type === 'NotLeader') {
    const hint = outcome.leader
    if (hint !== null && hint !== asked && c.options.nodes.includes(hint)) {
      c.leader = hint
      // Follow a leader hint without backoff, unless nodes keep redirecting to each other.
      if (failures <= PROMPT_FAILURES_MAX) return c.now
    } else {
      lookElsewhere(c, asked)
    }
  } else if (outcome.type === 'Indeterminate' || outcome.type === 'Unreachable') {
    lookElsewhere(c, asked)
    // Retry at once after a lost connection, but back off after a timeout, which may mean overload.
    const isEarly = c.now - sentAt < timeoutMs / 2
    if (isEarly && failures <= PROMPT_FAILURES_MAX && c.options.nodes.length > 1) return c.now
  }
  const { backoffMsMin, backoffMsMax } = c.options
  const most = backoffMs(backoffMsMin, backoffMsMax, failures)
  return c.now + nextInt(c.random, Math.ceil(most / 2), most)
}

function lookElsewhere(c: ClientState, asked: NodeId): void {
  if (c.leader !== null && c.leader !== asked) return
  c.leader = null
  const { nodes } = c.options
  if (nodes[c.rotation % nodes.length] === asked) c.rotation = (c.rotation + 1) % nodes.length
}

/**
 * Creates the next attempt, with a longer timeout after each unanswered one. Every attempt may be
 * ordered again, so retries would keep a slow cluster overloaded even after the load has ended.
 */
function newAttempt(c: ClientState, unanswered: number): Attempt {
  const { nodes, attemptTimeoutMs } = c.options
  const to = c.leader ?? nodes[c.rotation % nodes.length]
  assert(to !== undefined, 'a client knows a node')
  const timeoutMs = backoffMs(attemptTimeoutMs, ATTEMPT_FACTOR_MAX * attemptTimeoutMs, unanswered)
  return { number: ++c.lastAttempt, to, sentAt: c.now, timeoutMs }
}

/** Times out overdue attempts, and fails operations whose deadline has passed. */
function expire(
  c: ClientState,
  inFlight: ReadonlySet<number> | undefined,
  out: ClientEffect[],
): void {
  const opening = c.opening?.attempt
  if (opening != null && isOverdue(opening, c.now))
    onOpened(c, opening.number, { type: 'Indeterminate', reason: 'no answer' })
  // A Map allows the deletion of entries during the iteration.
  for (const operation of c.underWay.values()) {
    const { attempt } = operation
    if (operation.deadline <= c.now) {
      if (operation.kind !== 'query') timedOut(c, operation)
      giveUp(c, operation, out)
      continue
    }
    if (attempt === null || !isOverdue(attempt, c.now) || inFlight?.has(operation.id)) continue
    const outcome = { type: 'Indeterminate', reason: 'no answer' } as const
    onReply(c, { attempt: attempt.number, id: operation.id, outcome }, out)
  }
  if (c.queue.length === 0) return
  for (const operation of c.queue) if (operation.deadline <= c.now) giveUp(c, operation, out)
  c.queue = c.queue.filter((operation) => operation.deadline > c.now)
}

/** Fails the waiting commands that have little time left, and were certainly not executed. */
function shed(c: ClientState, out: ClientEffect[]): void {
  const isKept = (one: Operation): boolean =>
    one.kind === 'query' || mayBeAppended(one) || !isStale(c.pacing, one, c.now)
  for (const operation of [...c.underWay.values(), ...c.queue]) {
    if (isKept(operation)) continue
    c.pacing.missedAt = c.now
    finish(c, operation, { type: 'Failed', reason: QUEUE_FULL }, out)
  }
  c.queue = c.queue.filter(isKept)
}

function mayBeAppended({ unknown, attempt }: Operation): boolean {
  return unknown.length > 0 || attempt !== null
}

export function isOverdue({ sentAt, timeoutMs }: Attempt, now: number): boolean {
  return sentAt + timeoutMs <= now
}

function giveUp(c: ClientState, operation: Operation, out: ClientEffect[]): void {
  const known = operation.kind === 'query' || !mayBeAppended(operation)
  const type = known ? 'Failed' : 'Indeterminate'
  finish(c, operation, { type, reason: DEADLINE_PASSED }, out)
}

function abort(c: ClientState, id: number, out: ClientEffect[]): void {
  const at = c.queue.findLastIndex((operation) => operation.id === id)
  const operation = at < 0 ? c.underWay.get(id) : c.queue.splice(at, 1)[0]
  if (operation !== undefined) giveUp(c, operation, out)
}

function finish(
  c: ClientState,
  operation: Operation,
  outcome: ClientOutcome,
  out: ClientEffect[],
): void {
  c.underWay.delete(operation.id)
  const bytes = outcome.type === 'Answer' ? outcome.bytes.length : 0
  if (operation.session !== 0 && operation.session === c.session) seqEnded(c, operation.seq, bytes)
  responseStored(c.large, operation.session, bytes)
  const unacknowledged = c.large.size > 0 ? takeUnacknowledged(c.large, (id) => uses(c, id)) : 0
  const done = { type: 'Done', id: operation.id, outcome } as const
  out.push(unacknowledged === 0 ? done : { ...done, unacknowledged })
}

/** Whether a pending command is in this session, or will be. */
function uses(c: ClientState, session: number): boolean {
  const isIn = (one: Operation): boolean =>
    one.kind === 'command' && (one.session || c.session) === session
  for (const one of c.underWay.values()) if (isIn(one)) return true
  return session === c.session && c.queue.some(isIn)
}

export function isIdle(c: ClientState): boolean {
  return c.underWay.size === 0 && c.queue.length === 0
}
