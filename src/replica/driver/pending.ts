/**
 * The client requests that are pending on this node, indexed by client, session and seq.
 *
 * The rules for outcomes (PROTOCOL 2):
 * 1. NotLeader and Overloaded mean that the request was never appended here. Once appended, it
 * never
 *    gets either outcome, even if a later proposal of it is rejected.
 * 2. An appended request finishes when it is applied, at a Restore, at its deadline, or one
 * election
 *    timeout after this node lost leadership. Log truncation does not finish it, as other nodes may
 *    still have the entry and commit it.
 * 3. All callers of one request get the same outcome, that of the first payload executed.
 * 4. A forwardable request waits while there is no leader. It is forwarded again to a new leader,
 * or
 *    if it was lost. It finishes only with its response, a Restore or its deadline.
 */

import { ShortLivedMap } from '../../base/short-lived-map.js'
import { type RequestIdentity, sessionKey } from '../../consensus/auth.js'
import { PROBE_BYTES_MAX } from '../../consensus/client/retry.js'
import type { Entry, Request } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'
import { AdmissionControl, type AdmissionRequest, isInBacklog } from './admission.js'
import type { DeliveryStatus } from './deliveries.js'
import { ForwardingAttempts, type ForwardingContext } from './forwarding.js'
import type { Limits } from './limits.js'
import type { SubmitDone, SubmitOutcome } from './outcomes.js'

interface Waiter {
  readonly deadline: number
  readonly done: SubmitDone
}

interface PendingRequest extends AdmissionRequest {
  readonly number: number
  deadline: number
  /** The time of the last tick before the request was submitted (ms). */
  readonly since: number
  /** The first caller is stored outside the array, because most requests have only one. */
  first: Waiter
  more: Waiter[] | null
  queued: boolean
  /**
   * The last term or view in which this node appended the request. NEVER if it has not been
   * proposed yet, and ELSEWHERE if another node may have it.
   */
  appendedTerm: number
  ended: boolean
  /** True for a PBFT broadcast that another backup forwards, so this node can wait. */
  readonly isShared: boolean
  /** The attempts to forward the request to the leader. Null if it may not be forwarded. */
  forwarding: ForwardingAttempts | null
}

type PendingLimits = Pick<
  Limits,
  'queuedRequestsMax' | 'queuedBytesMax' | 'pendingRequestsMax' | 'waitersMax' | 'electionTimeoutMs'
>

const NEVER = -1
const ELSEWHERE = Number.MAX_SAFE_INTEGER
/** The target queueing delay of admitted requests, unless the election timeout is shorter. */
export const QUEUE_MS_MAX = 1_000
/**
 * A request whose callers have all timed out still occupies the admission window for this long, if
 * more than LINGER_BYTES_MIN are in flight.
 */
const LINGER_MS = 5_000
const LINGER_BYTES_MIN = 4 * 1024
const UNPROPOSED = 'the deadline passed before it was proposed'
const RESTORED: SubmitOutcome = {
  type: 'Indeterminate',
  reason: 'a snapshot replaced the log that contained it',
  restored: true,
}

export class PendingRequests {
  readonly #limits: PendingLimits
  readonly #leads: () => boolean
  readonly #sessions = new Map<number | string, ShortLivedMap<PendingRequest>>()
  size = 0
  #submitted = 0
  readonly #admission: AdmissionControl<PendingRequest>
  /** Requests that may be forwarded, by their numbers. */
  readonly #forwarded = new ShortLivedMap<PendingRequest>()
  #queue: PendingRequest[] = []
  #queuedBytes = 0
  #proposed: readonly PendingRequest[] = []
  /** Entries that the core has committed, and the machine has yet to apply, by index. */
  readonly #unapplied = new ShortLivedMap<Entry>()
  /** A lower bound of all pending deadlines, so that most ticks need not scan the requests. */
  #earliestDeadline = Number.POSITIVE_INFINITY
  /** The time of the last tick (ms). Infinite before the first tick, so that no age is reported. */
  #now = Number.POSITIVE_INFINITY
  readonly #onWaited: (ms: number) => void

  /**
   * `leads` returns whether this node leads, as last observed. `waited` receives the age of each
   * finished request that was pending for at least one tick.
   */
  constructor(
    limits: PendingLimits,
    leads: () => boolean = () => false,
    waited: (ms: number) => void = () => {},
  ) {
    this.#onWaited = waited
    this.#limits = limits
    this.#leads = leads
    this.#admission = new AdmissionControl({
      queueMs: Math.min(QUEUE_MS_MAX, limits.electionTimeoutMs),
      // The backlog gets twice the proposal queue's limits, because it also holds the requests that
      // would otherwise wait inside the core.
      backlogMax: { pieces: 2 * limits.queuedRequestsMax, bytes: 2 * limits.queuedBytesMax },
      leads,
      admit: (pending) => this.#enqueue(pending),
      reject: (pending, reason) => this.#end(pending, { type: 'Overloaded', reason }),
    })
  }

  get backlog(): number {
    return this.#admission.waiting
  }

  /** Called when a lost connection to the leader works again. */
  reconnected(): void {
    this.#admission.reconnected()
  }

  /** Moves requests from the backlog to the queue, as far as the admission window allows. */
  admit(): void {
    this.#admission.advance()
  }

  get queued(): number {
    return this.#queue.length
  }

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** Number of requests that wait for a leader. */
  get parked(): number {
    let parked = 0
    for (const { queued, appendedTerm } of this.#forwarded.values())
      if (!queued && appendedTerm === NEVER) parked++
    return parked
  }

  /**
   * Adds a request, or another caller of a pending request. `term` is null unless this node leads.
   * At a limit, calls `waiter.done` immediately.
   */
  submit(
    request: Request,
    term: number | null,
    waiter: Waiter,
    mayForward = false,
    { isCopy = false, isShared = false, isUrgent = false } = {},
  ): void {
    const key = keyOf(request)
    const known = this.#sessions.get(key)?.get(request.seq)
    if (known !== undefined) {
      this.#earliestDeadline = Math.min(this.#earliestDeadline, waiter.deadline)
      known.deadline = Math.max(known.deadline, waiter.deadline)
      if (known.more === null) known.more = [waiter]
      else known.more.push(waiter)
      if (known.more.length > this.#limits.waitersMax)
        known.more
          .shift()
          ?.done({ type: 'Indeterminate', reason: 'too many callers wait for this request' })
      if (isInBacklog(known)) return
      // Propose the request again if it was appended in an earlier term, because that entry may
      // have been truncated. The state machine still executes the request only once.
      if (!known.queued && known.appendedTerm !== term) this.#enqueue(known)
      return
    }
    const full = this.#overloadReason(request)
    if (full !== null) {
      waiter.done({ type: 'Overloaded', reason: full })
      return
    }
    this.#earliestDeadline = Math.min(this.#earliestDeadline, waiter.deadline)
    const pending: PendingRequest = {
      number: ++this.#submitted,
      request,
      since: this.#now,
      deadline: waiter.deadline,
      admission: null,
      first: waiter,
      more: null,
      queued: false,
      appendedTerm: NEVER,
      ended: false,
      isCopy,
      isShared,
      forwarding: mayForward ? new ForwardingAttempts() : null,
    }
    let session = this.#sessions.get(key)
    if (session === undefined) {
      session = new ShortLivedMap()
      this.#sessions.set(key, session)
    }
    session.set(request.seq, pending)
    this.size++
    // Skip admission if a follower will just reject the request, or if it has no session: such
    // commands are few, and other requests wait for them.
    const isExempt = (term === null && !mayForward) || request.session === 0
    if (isExempt || isUrgent) this.#enqueue(pending)
    else this.#admission.offer(pending)
  }

  /** Dequeues the oldest requests, up to both limits. Call `proposed` once the core has them. */
  take(max: number, bytesMax: number): { readonly own: Request[]; readonly toForward: Request[] } {
    const batchBytesMax = Math.min(bytesMax, this.#admission.batchBytesMax)
    let count = 0
    for (let bytes = 0; count < Math.min(max, this.#queue.length) && bytes < batchBytesMax; count++)
      bytes += this.#queue[count]?.request.command.length ?? 0
    const taken = this.#queue.splice(0, count)
    const own: Request[] = []
    const toForward: Request[] = []
    const proposed: PendingRequest[] = []
    for (const pending of taken) {
      this.#queuedBytes -= pending.request.command.length
      pending.queued = false
      if (pending.ended) continue
      // Do not propose a broadcast request that is already committed. The core would treat it as
      // new, and order it a second time.
      if (this.#isCommittedCopy(pending)) {
        this.#forwarded.delete(pending.number)
        pending.appendedTerm = ELSEWHERE
        continue
      }
      proposed.push(pending)
      if (pending.forwarding === null || pending.isShared) own.push(pending.request)
      else toForward.push(pending.request)
    }
    this.#proposed = proposed
    return { own, toForward }
  }

  /**
   * Called after the core has handled the proposal. Requests that it did not reject were appended
   * here if `leading` is a term, and forwarded otherwise.
   */
  proposed(leading: number | null, now: ForwardingContext): void {
    for (const pending of this.#proposed) {
      const { forwarding } = pending
      if (pending.ended) continue
      if (forwarding === null) pending.appendedTerm = leading ?? ELSEWHERE
      else if (forwarding.attempted(now)) pending.appendedTerm = ELSEWHERE
    }
    this.#proposed = []
  }

  /** Requeues the forwarded requests that went to an earlier leader, or that were lost. */
  forwardAgain(
    now: ForwardingContext,
    timeoutMs: number,
    probe: (position: number) => DeliveryStatus = () => 'unknown',
  ): void {
    for (const pending of this.#forwarded.values()) {
      const { forwarding, queued, request } = pending
      if (forwarding === null || queued || !forwarding.isDue(now, timeoutMs, probe)) continue
      if (pending.deadline <= now.ms) this.#end(pending, indeterminate('the deadline passed'))
      else if (this.#overloadReason(request, this.size - 1) === null) this.#enqueue(pending)
    }
  }

  /** Handles the core's rejection of a request, which then fails or waits to be forwarded. */
  refuse(id: RequestIdentity, outcome: SubmitOutcome): void {
    const pending = this.#sessions.get(keyOf(id))?.get(id.seq)
    if (pending === undefined) return
    const isNamed = outcome.type === 'NotLeader' && outcome.leader !== null
    // During a leadership transfer, forward instead of redirecting. The successor cannot accept
    // requests yet, and would redirect the client back.
    if (pending.forwarding === null && isNamed && this.#leads()) {
      pending.forwarding = new ForwardingAttempts()
      this.#forwarded.set(pending.number, pending)
    }
    if (
      pending.forwarding !== null &&
      (outcome.type === 'NotLeader' || pending.appendedTerm !== NEVER)
    )
      pending.forwarding.refuse()
    else if (pending.appendedTerm === NEVER) this.#end(pending, outcome)
    else this.#end(pending, indeterminate('appended here earlier, and rejected now'))
  }

  /** Records a committed entry until the state machine has applied it. */
  committed(entry: Entry): void {
    this.#unapplied.set(entry.index, entry)
  }

  applied(index: Index): void {
    this.#unapplied.delete(index)
  }

  answer(id: RequestIdentity, bytes: Uint8Array): void {
    const pending = this.#sessions.get(keyOf(id))?.get(id.seq)
    if (pending !== undefined) this.#end(pending, { type: 'Answer', bytes })
  }

  /**
   * Called after a snapshot has replaced the state. Appended requests get their responses from the
   * snapshot if it has them. Otherwise they fail as Indeterminate.
   */
  restored(storedAnswer: (request: Request) => Uint8Array | null): void {
    for (const pending of this.#all()) {
      if (pending.appendedTerm === NEVER || pending.ended) continue
      const bytes = storedAnswer(pending.request)
      this.#end(pending, bytes === null ? RESTORED : { type: 'Answer', bytes })
    }
  }

  /** Fails the requests appended up to `term`, an election timeout after this node stepped down. */
  leadershipEnded(term: number): void {
    for (const pending of this.#all()) {
      const { appendedTerm, ended } = pending
      if (!ended && appendedTerm !== NEVER && appendedTerm <= term)
        this.#end(pending, indeterminate('its leader stepped down'))
    }
  }

  expire(now: number): void {
    this.#now = now
    this.#admission.tick(now)
    if (now < this.#earliestDeadline) return
    this.#earliestDeadline = Number.POSITIVE_INFINITY
    for (const pending of this.#all()) {
      if (pending.ended) continue
      const waiters = waitersOf(pending)
      const late = waiters.filter((waiter) => waiter.deadline <= now)
      const left = waiters.filter((waiter) => waiter.deadline > now)
      for (const waiter of left)
        this.#earliestDeadline = Math.min(this.#earliestDeadline, waiter.deadline)
      if (late.length === 0) continue
      const outcome: SubmitOutcome =
        pending.appendedTerm === NEVER
          ? { type: 'Overloaded', reason: UNPROPOSED, timedOut: true }
          : indeterminate('the deadline passed')
      const [first = this.#placeholderWaiter(pending), ...more] = left
      if (first === undefined) {
        this.#end(pending, outcome)
        continue
      }
      pending.first = first
      pending.more = more.length > 0 ? more : null
      for (const waiter of late) waiter.done(outcome)
    }
  }

  /**
   * Returns a dummy waiter that keeps an abandoned request in the admission window for a while. The
   * request still occupies the links, which clients with short timeouts could otherwise flood.
   */
  #placeholderWaiter(pending: PendingRequest): Waiter | undefined {
    const deadline = pending.deadline + LINGER_MS
    const isLoad =
      pending.appendedTerm !== NEVER && this.#admission.inFlightBytes > LINGER_BYTES_MIN
    if (!isLoad || deadline <= this.#now) return undefined
    this.#earliestDeadline = Math.min(this.#earliestDeadline, deadline)
    return { deadline, done: () => {} }
  }

  /** Fails all requests at shutdown. Other nodes may still execute those that were appended. */
  endAll(): void {
    for (const pending of this.#all()) {
      if (pending.ended) continue
      this.#end(
        pending,
        pending.appendedTerm === NEVER
          ? { type: 'Overloaded', reason: 'the node stops' }
          : indeterminate('the node stops'),
      )
    }
  }

  /**
   * True if a broadcast request is already committed but not yet applied. Always false for small
   * requests, which are cheaper to order twice than to search for.
   */
  #isCommittedCopy({ isCopy, request }: PendingRequest): boolean {
    if (!isCopy || request.command.length <= PROBE_BYTES_MAX) return false
    const isSame = (one: Request): boolean =>
      one.seq === request.seq && one.session === request.session && keyOf(one) === keyOf(request)
    return this.#unapplied.some(({ requests }) => requests.some(isSame))
  }

  #overloadReason(request: Request, size = this.size): string | null {
    if (size >= this.#limits.pendingRequestsMax) return 'too many pending requests'
    if (this.#queue.length >= this.#limits.queuedRequestsMax) return 'too many queued proposals'
    const bytes = this.#queuedBytes + request.command.length
    if (this.#queue.length > 0 && bytes > this.#limits.queuedBytesMax)
      return 'too many bytes of queued proposals'
    return null
  }

  #enqueue(pending: PendingRequest): void {
    if (pending.forwarding !== null) this.#forwarded.set(pending.number, pending)
    pending.queued = true
    this.#queue.push(pending)
    this.#queuedBytes += pending.request.command.length
  }

  /** Returns all pending requests in a new array, since a caller's callback may add more. */
  #all(): PendingRequest[] {
    const all: PendingRequest[] = []
    for (const session of this.#sessions.values())
      for (const pending of session.values()) all.push(pending)
    return all
  }

  #end(pending: PendingRequest, outcome: SubmitOutcome): void {
    pending.ended = true
    this.#admission.ended(pending, outcome.type === 'Answer')
    this.#forwarded.delete(pending.number)
    const key = keyOf(pending.request)
    const ofSession = this.#sessions.get(key)
    ofSession?.delete(pending.request.seq)
    if (ofSession?.size === 0) this.#sessions.delete(key)
    this.size--
    if (this.#now > pending.since) this.#onWaited(this.#now - pending.since)
    pending.first.done(outcome)
    if (pending.more !== null) for (const waiter of pending.more) waiter.done(outcome)
  }
}

/**
 * Returns the map key of a request's session. The key includes the caller's identity, so that a
 * caller cannot get another's responses by naming its session. A member's own requests, and those
 * without a user, have faster numeric keys.
 */
function keyOf(id: RequestIdentity): number | string {
  if (id.auth !== undefined) return sessionKey(id)
  if (id.user === undefined) return id.session
  return id.user === '' ? -1 - id.session : `${id.session} ${id.user}`
}

function waitersOf(pending: PendingRequest): Waiter[] {
  return pending.more === null ? [pending.first] : [pending.first, ...pending.more]
}

function indeterminate(reason: string): SubmitOutcome {
  return { type: 'Indeterminate', reason }
}
