/**
 * Client requests until they are executed. Each replica that knows a request watches whether it is
 * executed in time; the primary gives it an index. A request can be large and the network the very
 * reason why it waits, so it is forwarded in steps:
 * 1. The replica that a client asked forwards the request to the primary, once per view.
 * 2. After half of its request timeout without a proposal it sends the request to all replicas, so
 *    that all watch it: one replica alone cannot change the view. These forward it to the primary
 *    after a quarter of their own timeout, so that the first replica does not time out before.
 * 3. It repeats step 2 after twice the time, then four times, as messages may be lost and replicas
 *    restart. A proposed request is not forwarded: the primary sends it to all, and each replica
 *    watches its slot. If the primary sends the proposal to a few only, those leave the view, and
 *    then forward the request.
 *
 * A large request that a client sends to several replicas counts as received from a peer. A client
 * that signs its requests asks all replicas if it is not answered in time, and each of them would
 * forward what the others have already:
 * 1. Four clients put 1 MB each, on a machine that takes half a second for it.
 * 2. They ask all replicas, and each replica forwards to each: 50 MB.
 * 3. Votes queue behind that data or are dropped, the view changes, and the next primary receives
 *    all of it again.
 */

import { keepNewest } from '../../../base/oldest.js'
import { requestKey } from '../../auth.js'
import type { Input, Request } from '../../contract.js'
import type { NodeId } from '../../ids.js'
import { FORWARD_BYTES_MAX, RequestSize, sizeOf } from '../../request-size.js'
import { knownPrimary } from '../connectivity.js'
import type { Message } from '../messages.js'
import type { Options } from '../options.js'
import { proposeQueued } from '../ordering.js'
import { batchAt } from '../slot.js'
import {
  isPrimary,
  isReplica,
  others,
  type PbftOut,
  primary,
  type State,
  unexecuted,
  type Waiting,
} from '../state.js'
import { allowanceOf } from './allowance.js'
import { onQueued } from './lockstep.js'
import { chargeQuota, fitsQuota, isUnanswered, recordAnswered, releaseQuota } from './quota.js'
import { fitsBatch, isCheapToCopy, isLarge } from './size.js'

/** The time between two broadcasts of a request doubles up to three times. */
const BROADCAST_DOUBLINGS_MAX = 3
/**
 * Timers send copies only of the oldest unproposed requests, up to so many bytes. One is enough to
 * replace a primary, and the next follow when these are proposed. Otherwise:
 * 1. A backlog outlasts its timers, and each replica sends all of it to all others.
 * 2. Votes wait behind these copies, so the timers expire again, in every view.
 */
const COPIED_BYTES_MAX = 128 * 1024

/**
 * Takes requests of this replica's clients. With `forward` no other replica is known to have them.
 */
export function onPropose(
  s: State,
  { requests, forward: isOnlyHere = false }: Input<Message> & { readonly type: 'Propose' },
  out: PbftOut,
): void {
  if (!isReplica(s)) {
    for (const id of requests) out.answer(id, { type: 'NotLeader', leader: null })
    return
  }
  const news: Request[] = []
  for (const request of requests) {
    const own = isOnlyHere || isCheapToCopy(sizeOf(request), s.options)
    const verdict = take(s, request, own, true)
    // `forwardToPrimary` sends the others to the primary later.
    if (verdict === 'new' && (own || isPrimary(s))) news.push(request)
    if (verdict === 'new' || verdict === 'known') continue
    const reason = verdict === 'full' ? 'too many requests wait' : 'request is too large'
    out.answer(request, { type: 'Overloaded', reason })
    out.note({ rule: 'PROTOCOL 2', event: 'proposal-refused' })
  }
  const leader = knownPrimary(s)
  if (leader === null || news.length === 0) return
  if (leader === s.id) return enqueue(s, news, out)
  // What is sent to the primary of a view that this replica has left is sent again to the next one.
  if (s.active) for (const request of news) markForwarded(s, request)
  forward(s, [leader], news, out)
}

/**
 * Takes requests that another replica forwards. Clients sign them, so no replica can change them.
 */
export function onForward(s: State, requests: readonly Request[], out: PbftOut): void {
  const news: Request[] = []
  for (const request of requests) {
    // A late copy of an executed request is ignored once. If it comes again it is proposed: its
    // sender may have restarted and would otherwise suspect each primary. The machine does not
    // execute it twice.
    if (s.justExecuted.delete(requestKey(request))) continue
    if (take(s, request, false) === 'new') news.push(request)
  }
  // A backup forwards them later: a replica that withholds them from the primary must not make
  // others suspect it.
  if (s.active && isPrimary(s)) enqueue(s, news, out)
}

function take(
  s: State,
  request: Request,
  own: boolean,
  isFromClient = false,
): 'new' | 'known' | 'full' | 'oversized' {
  const key = requestKey(request)
  const known = s.waiting.get(key)
  if (known !== undefined) {
    known.own ||= own
    return 'known'
  }
  // Each primary in turn would propose it, and be replaced for that.
  if (!fitsBatch([request], s.options)) return 'oversized'
  if (!fitsQuota(s, request)) return 'full'
  const payer = chargeQuota(s, request)
  s.waiting.set(key, {
    request,
    payer,
    own,
    isFromClient,
    elapsed: 0,
    since: s.largeBytes,
    allSince: s.allBytes ?? 0,
    toldElapsed: 0,
    told: 0,
    handedIn: null,
    insistedIn: null,
    isOwed: false,
    proposedIn:
      !isCheapToCopy(sizeOf(request), s.options) && !isPrimary(s) && isProposedAlready(s, request)
        ? s.view
        : null,
  })
  return 'new'
}

/**
 * Whether the request was proposed before its client sent it here. For small ones a second copy
 * costs less than this search.
 */
function isProposedAlready(s: State, request: Request): boolean {
  const key = requestKey(request)
  // Goes by existing slots, as the stable checkpoint may be millions of indices ahead.
  for (const slot of unexecuted(s)) {
    if (slot.proposed?.view !== s.view) continue
    const requests = batchAt(slot, slot.proposed.digest)?.requests ?? []
    if (requests.some((one) => one.seq === request.seq && requestKey(one) === key)) return true
  }
  return false
}

function markForwarded(s: State, request: Request): void {
  const waiting = s.waiting.get(requestKey(request))
  if (waiting !== undefined) waiting.handedIn = s.view
}

/** Sends requests in as many messages as their limits require. */
function forward(
  s: State,
  to: readonly NodeId[],
  requests: readonly Request[],
  out: PbftOut,
): void {
  const { forwardRequestsMax, forwardBytesMax } = s.options
  const bytesMax = Math.min(forwardBytesMax, FORWARD_BYTES_MAX)
  let message: Request[] = []
  let size = new RequestSize()
  const send = (): void => {
    for (const id of to) out.send(id, { type: 'Forward', requests: message })
    message = []
    size = new RequestSize()
  }
  for (const request of requests) {
    const full = message.length >= forwardRequestsMax || size.with(request) > bytesMax
    if (full && message.length > 0) send()
    message.push(request)
    size.add(request)
  }
  if (message.length > 0) send()
}

/** Adds requests to the primary's queue, each once. */
export function enqueue(s: State, requests: readonly Request[], out: PbftOut): void {
  const p = s.primary
  if (p === null) return
  for (const request of requests) {
    const key = requestKey(request)
    if (p.proposed.has(key)) continue
    p.proposed.add(key)
    p.queue.push(request)
    onQueued(p, request)
  }
  proposeQueued(s, out)
}

/** Sends requests that have waited for too long to all replicas. */
export function tickForward(s: State, out: PbftOut): void {
  forwardToPrimary(s, out)
  const due = new DueRequests(s.options)
  const { requestTicks } = s.options
  let sparesPrimary = true
  let delay: ReturnType<typeof delayOf> | null = null
  let olderBytes = 0
  for (const waiting of s.waiting.values()) {
    const isOldest = olderBytes < COPIED_BYTES_MAX
    olderBytes += unproposedBytes(s, waiting)
    // The replica that the client asked is first. The others follow if that did not help, for large
    // requests only when the client must have given up.
    const timeouts = waiting.own ? 1 / 2 : isLarge(waiting.request, s.options) ? 8 : 2
    const first = Math.ceil(timeouts * requestTicks)
    // Also when this replica has left the view and the others have not.
    if (++waiting.toldElapsed < first * 2 ** waiting.told || isProposed(s, waiting)) continue
    if (!isOldest) continue
    delay ??= delayOf(s)
    if (waiting.toldElapsed < first * 2 ** waiting.told + delay(waiting)) continue
    // The rest follows in the next tick: too many at once would crowd votes out of the send queues.
    if (due.isFull) break
    due.add(waiting.request)
    waiting.isOwed = isBehindBacklog(s, waiting)
    sparesPrimary &&= waiting.isOwed
    waiting.toldElapsed = 0
    waiting.told = Math.min(waiting.told + 1, BROADCAST_DOUBLINGS_MAX)
    waiting.handedIn = s.view
  }
  const to = sparesPrimary ? others(s).filter((id) => id !== primary(s)) : others(s)
  forward(s, to, due.requests, out)
  if (s.active && isPrimary(s)) enqueue(s, due.requests, out)
}

/**
 * Whether a backlog at the primary explains the wait of a large request that was sent to it. No other
 * request may wait for its broadcast, as that one's timeout can be shorter.
 */
function isBehindBacklog(s: State, waiting: Waiting): boolean {
  const { request, own, told, handedIn, since } = waiting
  const wasSentOnce = s.active && own && told === 0 && handedIn === s.view
  if (!wasSentOnce || !isLarge(request, s.options)) return false
  if (s.largeBytes - since < COPIED_BYTES_MAX) return false
  return [...s.waiting.values()].every((one) => one === waiting || !one.own || isProposed(s, one))
}

/**
 * The request may have been lost after all, and the other backups may have older ones to forward.
 * The primary therefore gets its copy while half a request timeout is left.
 */
function isOwedNow(s: State, waiting: Waiting): boolean {
  if (waiting.isOwed !== true || isProposed(s, waiting)) return false
  return waiting.elapsed >= s.options.requestTicks / 2 + allowanceOf(s)(waiting)
}

/**
 * Forwards waiting requests that the primary may not have: those of this replica's clients at once,
 * others after a while.
 */
export function forwardToPrimary(s: State, out: PbftOut): void {
  if (!s.active || isPrimary(s)) return
  const due = new DueRequests(s.options)
  const quarter = Math.ceil(s.requestTicks / 4)
  let delay: ReturnType<typeof delayOf> | null = null
  let olderBytes = 0
  for (const waiting of s.waiting.values()) {
    const isOldest = olderBytes < COPIED_BYTES_MAX
    olderBytes += unproposedBytes(s, waiting)
    // Those of other replicas are sent twice, as the primary ignores the first copy of what it just
    // executed (`onForward`).
    const isAgain = waiting.handedIn === s.view && !isOwedNow(s, waiting)
    if (isAgain && (waiting.own || waiting.insistedIn === s.view)) continue
    if (isProposed(s, waiting)) continue
    if (!waiting.own) {
      const first = isAgain ? 2 * quarter : quarter
      if (waiting.elapsed < first || !isOldest) continue
      delay ??= delayOf(s)
      if (waiting.elapsed < first + delay(waiting)) continue
    }
    if (due.isFull) break
    due.add(waiting.request)
    waiting.handedIn = s.view
    waiting.isOwed = false
    if (isAgain) waiting.insistedIn = s.view
  }
  forward(s, [primary(s)], due.requests, out)
}

/**
 * Returns a function that gives the ticks by which a step is put off while the primary's links are
 * busy. A replica that a client asked takes most of the request's allowance, and leaves the rest to the
 * others.
 */
function delayOf(s: State): (waiting: Waiting) => number {
  const allowance = allowanceOf(s)
  // A primary that is silent or orders nothing is not busy, and the others have to see that in time.
  const isStalled = ({ elapsed }: Waiting): boolean =>
    s.primaryElapsed >= s.requestTicks || Math.min(s.movedElapsed, elapsed) >= 2 * s.requestTicks
  return (waiting) => {
    if (isStalled(waiting)) return 0
    const share = waiting.own || waiting.isFromClient ? 3 / 4 : 1 / 4
    const ticks = Math.floor(share * allowance(waiting))
    // The primary may lack such a request, so that waiting longer would not help.
    return waiting.own ? ticks : Math.min(ticks, 2 * s.requestTicks)
  }
}

/**
 * Forwards all waiting requests again, from the first step on. After an interruption they may have
 * reached no other replica, and this one would leave a primary that never received them. Their
 * timers continue, or an unstable network could renew them indefinitely.
 */
export function resendAll(s: State): void {
  for (const waiting of s.waiting.values()) {
    waiting.handedIn = null
    waiting.insistedIn = null
    waiting.told = 0
    waiting.toldElapsed = 0
  }
}

/** A primary may ignore a request that was answered already, so that one must not hold up others. */
function unproposedBytes(s: State, waiting: Waiting): number {
  return isProposed(s, waiting) || !isUnanswered(waiting) ? 0 : sizeOf(waiting.request)
}

function isProposed(s: State, waiting: Waiting): boolean {
  return s.active && waiting.proposedIn === s.view
}

/** Requests to be forwarded in one tick, up to the limits of a message. */
class DueRequests {
  readonly requests: Request[] = []
  readonly #size = new RequestSize()
  readonly #options: Options

  constructor(options: Options) {
    this.#options = options
  }

  get isFull(): boolean {
    const { forwardRequestsMax, forwardBytesMax } = this.#options
    return this.requests.length >= forwardRequestsMax || this.#size.bytes >= forwardBytesMax
  }

  add(request: Request): void {
    this.requests.push(request)
    this.#size.add(request)
  }
}

/**
 * Stops watching an executed request. The last ones are remembered, to ignore copies that are still
 * on their way.
 */
export function executed(s: State, request: Request): void {
  const key = requestKey(request)
  const waiting = s.waiting.get(key)
  if (waiting !== undefined) {
    releaseQuota(s, waiting)
    s.waiting.delete(key)
  }
  recordAnswered(s, request)
  s.primary?.proposed.delete(key)
  s.justExecuted.add(key)
  keepNewest(s.justExecuted, s.options.waitingRequestsMax)
}
