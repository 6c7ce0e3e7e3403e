/**
 * Drives the pure client (`consensus/client`) with real connections and time. Its effects become
 * RPCs, their results become its inputs, and its outcomes settle the callers' promises.
 */

import { randomInt } from 'node:crypto'
import { EMPTY } from '../base/bytes.js'
import { TIMER_MS_MAX } from '../base/timers.js'
import { PROBE_BYTES_MAX } from '../consensus/client/retry.js'
import {
  type ClientEffect,
  type ClientInput,
  type ClientState,
  type Done,
  type NoResponseReason,
  newClient,
  OPENING,
  type Operation,
  QUEUE_FULL,
} from '../consensus/client/state.js'
import { isOverdue, stepClient } from '../consensus/client/step.js'
import type { NodeId } from '../consensus/ids.js'
import { encodeOk } from '../machine/answers.js'
import { isDialTimeout } from '../rpc/link.js'
import { Code } from '../rpc/status.js'
import { onAbort } from './abort.js'
import { deliverAfter, LIST_ALARMS } from './acknowledge.js'
import type { Attempts } from './attempts.js'
import { publish } from './diagnostics.js'
import { mayFollowHint } from './endpoints.js'
import { ClientError } from './errors.js'
import { keyValueFlagOf } from './key-value-mark.js'
import { LeaderProbe } from './leader-probe.js'
import { UNRESPONSIVE_REASON } from './liveness.js'
import { NO_ANSWER_YET, OPEN_ATTEMPTS_MAX, OpenAttempt } from './open-attempt.js'
import { HINTED_ENDPOINTS_MAX, type Settings } from './options.js'
import { Rejections } from './rejections.js'
import { now, Runner } from './runner.js'
import { SESSION_CODEC } from './sessions.js'
import type { Verdict } from './verdict.js'

/** Interval for checking deadlines and retries while there are operations. */
const TICK_MS = 10
const BACKOFF_MS_MIN = 10
const BACKOFF_MS_MAX = 100
/** How long to use a forwarding follower before asking it again who the leader is. */
const FORWARD_MS = 2_000
const FORWARD = { 'quorate-forward': 'true' }

interface PendingCall {
  readonly resolve: (bytes: Uint8Array) => void
  readonly reject: (error: ClientError) => void
  readonly deadline: number
  /** The last attempt's failure, if there was one. */
  last: Verdict | null
  /** Created at the first failure, because most calls have none. */
  rejections: Rejections<Verdict> | null
  /** Number of attempts that may have been executed: those pending or with an unknown outcome. */
  unknown: number
  /** The error for the caller, set once it is certain that the operation was not executed. */
  refusal: ClientError | null
  /** Pending attempts. `latest` is the number of the core's newest attempt that awaits this one. */
  readonly open: { readonly observer: OpenAttempt; readonly isForwarded: boolean; latest: number }[]
}

/** A dummy result that completes an operation in the core. The caller gets `refusal` instead. */
const FINISH = encodeOk(EMPTY)

export class Engine {
  readonly #core: ClientState
  readonly #nodes: NodeId[]
  /** The number of configured endpoints in `#nodes`. Learned ones follow them, oldest first. */
  #given: number
  readonly #settings: Settings
  readonly #attempts: Attempts
  readonly #calls = new Map<number, PendingCall>()
  readonly #runner: Runner<ClientInput>
  /** Nodes whose last attempt could not connect, and why. */
  readonly #unreachable = new Map<NodeId, string>()
  /** Followers asked to forward to a leader that this client cannot reach, and until when. */
  readonly #forwardUntil = new Map<NodeId, number>()
  /** For each endpoint with overdue commands, the probe that checks whether it still leads. */
  #probes = new Map<NodeId, LeaderProbe>()
  #opening: Verdict | null = null
  /** The rejections of the attempts to open the next session, each with the newest call's id. */
  #openingRejections = new Rejections<{ readonly verdict: Verdict; readonly lastId: number }>()
  #lastId = OPENING
  /** Whether a key-value request was made, which shows that the machine is the store. */
  #usesStore = false
  #closed = false

  constructor(endpoints: readonly NodeId[], settings: Settings, attempts: Attempts) {
    this.#nodes = [...endpoints]
    this.#given = endpoints.length
    this.#settings = settings
    this.#attempts = attempts
    this.#core = newClient({
      nodes: this.#nodes,
      seed: randomInt(2 ** 47),
      inflightMax: settings.inflightMax,
      queuedMax: settings.queuedMax,
      attemptTimeoutMs: settings.attemptTimeoutMs,
      backoffMsMin: BACKOFF_MS_MIN,
      backoffMsMax: BACKOFF_MS_MAX,
      session: SESSION_CODEC,
    })
    this.#runner = new Runner({
      step: (input) => {
        for (const effect of stepClient(this.#core, input)) this.#perform(effect)
      },
      tick: () => this.#tick(now()),
      idle: () => this.#calls.size === 0,
      tickMs: TICK_MS,
    })
  }

  get nodes(): readonly NodeId[] {
    return this.#nodes
  }

  /** Replaces the endpoints. Attempts in flight continue. */
  use(endpoints: readonly NodeId[]): void {
    this.#nodes.splice(0, this.#nodes.length, ...endpoints)
    this.#given = endpoints.length
    for (const node of this.#unreachable.keys())
      if (!endpoints.includes(node)) this.#unreachable.delete(node)
    this.#forwardUntil.clear()
    this.#runner.feed({ type: 'NodesChanged' })
  }

  /** Executes a command once and returns its result, or runs a linearizable query. */
  run(
    kind: Operation['kind'],
    payload: Uint8Array,
    timeoutMs: number,
    signal?: AbortSignal,
    acknowledges = 0,
  ): Promise<Uint8Array> {
    const id = ++this.#lastId
    this.#usesStore ||= keyValueFlagOf(payload) === true
    const answer = new Promise<Uint8Array>((resolve, reject) => {
      if (this.#closed) {
        reject(new ClientError('Closed', 'the client is closed'))
        return
      }
      const deadline = now() + timeoutMs
      this.#calls.set(id, {
        resolve,
        reject,
        deadline,
        last: null,
        rejections: null,
        unknown: 0,
        refusal: null,
        open: [],
      })
      this.#runner.startClock()
      if (kind === 'query') this.#runner.feed({ type: 'Query', id, query: payload, deadline })
      else {
        const type = kind === 'command' ? 'Command' : 'Enable'
        this.#runner.feed({ type, id, command: payload, deadline, acknowledges })
      }
    })
    if (signal === undefined) return answer
    return answer.finally(onAbort(signal, () => this.#runner.feed({ type: 'Abort', id })))
  }

  close(): void {
    this.#closed = true
    this.#runner.stopClock()
    for (const call of this.#calls.values()) {
      const kind = call.unknown > 0 ? 'Indeterminate' : 'Closed'
      call.reject(new ClientError(kind, 'the client was closed before the response arrived'))
    }
    this.#calls.clear()
  }

  /**
   * Passes the time to the core, with the operations that are overdue but still making progress.
   * The core does not retry those, because a retry would slow them further.
   */
  #tick(at: number): void {
    const inFlight = new Set<number>()
    const probes = new Map<NodeId, LeaderProbe>()
    let commandBytes = 0
    for (const { kind, payload } of this.#core.underWay.values())
      if (kind !== 'query') commandBytes += payload.length
    for (const { id, kind, attempt } of this.#core.underWay.values()) {
      if (attempt === null || !isOverdue(attempt, at)) continue
      const sent = this.#calls.get(id)?.open.find(({ latest }) => latest === attempt.number)
      if (sent === undefined || !sent.observer.hasBegun) continue
      if (sent.observer.hasProgress(this.#settings.attemptTimeoutMs)) inFlight.add(id)
      else if (kind !== 'query' && commandBytes > PROBE_BYTES_MAX) {
        const { to } = attempt
        const probe =
          probes.get(to) ?? this.#probes.get(to) ?? new LeaderProbe(to, this.#attempts.channels)
        probes.set(to, probe)
        if (!probe.suspectsLoss(sent.isForwarded)) inFlight.add(id)
      }
    }
    this.#probes = probes
    for (const probe of probes.values()) probe.poll(this.#nodes, at)
    this.#runner.feed({ type: 'Tick', now: at, inFlight })
  }

  #perform(effect: ClientEffect): void {
    switch (effect.type) {
      case 'SendCommand':
      case 'SendQuery':
        return this.#send(effect)
      case 'Done':
        this.#settle(effect)
    }
  }

  /**
   * Sends one attempt. The core retries when an attempt gets no response, but still accepts a late
   * one, so each attempt gets all of the operation's remaining time.
   */
  #send(effect: Exclude<ClientEffect, { type: 'Done' }>): void {
    const { to, id } = effect
    const call = this.#calls.get(id)
    const { channels } = this.#attempts
    if (channels.avoids(to)) {
      const outcome = { type: 'Unreachable', reason: `${to}: ${UNRESPONSIVE_REASON}` } as const
      if (call === undefined) this.#opening = outcome
      else if (!saysWhy(call.last)) call.last = outcome
      return this.#runner.feed({ type: 'Reply', attempt: effect.attempt, id, outcome })
    }
    const isQuery = effect.type === 'SendQuery'
    const overdue = call?.open.at(-1)?.observer.endpoint
    if (overdue !== undefined) channels.timedOut(overdue)
    if (call !== undefined && isQuery && this.#waitsForOpen(call, to, effect.attempt)) return
    const timeoutMs = Math.max(1, Math.min(Math.ceil(effect.deadline - now()), TIMER_MS_MAX))
    const isForwarded = !isQuery && this.#core.now < (this.#forwardUntil.get(to) ?? 0)
    const sent = { observer: new OpenAttempt(to), isForwarded, latest: effect.attempt }
    if (call !== undefined) {
      if (overdue !== undefined) publish('failure', { endpoint: overdue, reason: NO_ANSWER_YET })
      if (call.open.length >= OPEN_ATTEMPTS_MAX) call.open.splice(1, 1)[0]?.observer.cancel()
      call.open.push(sent)
      if (!isQuery) call.unknown++
    }
    if (!isQuery) sent.observer.requestBytes = effect.request.command.length
    if (!isQuery && !isForwarded) sent.observer.lossCheck = () => this.#lossCheck(to)
    sent.observer.waitAt(channels, () => {
      const outcome = { type: 'Indeterminate', reason: UNRESPONSIVE_REASON } as const
      this.#runner.feed({ type: 'Reply', attempt: sent.latest, id, outcome })
    })
    const settle = (said: Verdict) => {
      sent.observer.end()
      if (said.type === 'Answer') sent.observer.received()
      const verdict = this.#followed(said)
      if (call !== undefined) {
        const at = call.open.indexOf(sent)
        if (at >= 0) call.open.splice(at, 1)
        else if (sent.observer.isCancelled && verdict.type !== 'Answer') return
        // Keep a node's earlier rejection, which explains more than the operation's final timeout.
        const saysLess = ranOut(verdict) && saysWhy(call.last)
        if (verdict.type !== 'Answer' && !saysLess) call.last = verdict
      }
      if (
        !isQuery &&
        !isForwarded &&
        this.#isCurrent(effect) &&
        this.#startsForwarding(to, verdict)
      ) {
        if (call !== undefined) call.unknown--
        return this.#send(effect)
      }
      this.#onVerdict(to, verdict.type === 'Answer' ? effect.attempt : sent.latest, id, verdict)
    }
    const options = { timeoutMs, observer: sent.observer }
    if (isQuery) this.#attempts.query(to, effect.query, options, settle)
    else
      this.#attempts.command(
        to,
        effect.request,
        isForwarded ? { ...options, metadata: FORWARD } : options,
        settle,
      )
  }

  #lossCheck(leader: NodeId): () => boolean {
    const probe = new LeaderProbe(leader, this.#attempts.channels)
    return () => {
      probe.poll(this.#nodes, now())
      return probe.suspectsLoss(false)
    }
  }

  #isCurrent({ id, attempt }: { readonly id: number; readonly attempt: number }): boolean {
    const operation = id === OPENING ? this.#core.opening : this.#core.underWay.get(id)
    return !this.#closed && operation?.attempt?.number === attempt
  }

  /**
   * Returns whether to send commands through this follower for a while. That is needed if the
   * leader that it names is unreachable from this client.
   */
  #startsForwarding(follower: NodeId, verdict: Verdict): boolean {
    if (verdict.type !== 'NotLeader') return false
    const { leader, isLeaderHidden } = verdict
    // A follower may name its own address as the leader's, if all containers advertise the same.
    if (isLeaderHidden !== true && leader !== follower) {
      const { channels } = this.#attempts
      if (leader === null || !(this.#unreachable.has(leader) || channels.avoids(leader)))
        return false
      void channels.liveness.probe(channels.to(leader)).then((isReachable) => {
        if (!isReachable) return
        this.#unreachable.delete(leader)
        this.#forwardUntil.delete(follower)
      })
    }
    this.#unreachable.delete(follower)
    this.#forwardUntil.set(follower, now() + FORWARD_MS)
    return true
  }

  /**
   * Returns true if a query should wait for a pending attempt instead of being sent again: the node
   * already has the query, or a response is arriving. If there is only one endpoint, it gets the
   * query twice, because it may be a proxy with a frozen node behind it.
   */
  #waitsForOpen(call: PendingCall, to: NodeId, attempt: number): boolean {
    const { attemptTimeoutMs } = this.#settings
    const mayRepeat = this.#nodes.length === 1 && call.open.length === 1
    const awaited = call.open.find(
      ({ observer }) =>
        (observer.endpoint === to && !mayRepeat) || observer.hasProgress(attemptTimeoutMs),
    )
    if (awaited !== undefined) awaited.latest = attempt
    return awaited !== undefined
  }

  #followed(verdict: Verdict): Verdict {
    if (verdict.type !== 'NotLeader' || verdict.leader === null) return verdict
    const given = this.#nodes.slice(0, this.#given)
    return mayFollowHint(given, verdict.leader)
      ? verdict
      : { ...verdict, leader: null, isLeaderHidden: true }
  }

  #onVerdict(from: NodeId, attempt: number, id: number, verdict: Verdict): void {
    if (this.#closed) return
    if (verdict.type !== 'Answer') {
      const reason = verdict.type === 'Rejected' ? verdict.error.message : verdict.reason
      publish('failure', { endpoint: from, reason: reason ?? 'not leader' })
    }
    if (verdict.type === 'Unreachable') this.#unreachable.set(from, verdict.reason)
    else this.#unreachable.delete(from)
    const call = this.#calls.get(id)
    this.#noteRejection(from, id, verdict)
    if (id === OPENING) this.#opening = verdict
    else if (call !== undefined && verdict.type !== 'Indeterminate')
      call.unknown = Math.max(0, call.unknown - 1)
    if (verdict.type === 'Rejected') this.#refuse(attempt, id, verdict.error)
    else {
      if (verdict.type === 'NotLeader' && verdict.leader !== null) this.#learn(verdict.leader)
      this.#runner.feed({ type: 'Reply', attempt, id, outcome: verdict })
    }
    if (this.#settings.failFast && verdict.type === 'Unreachable') this.#failFast()
  }

  #noteRejection(from: NodeId, id: number, verdict: Verdict): void {
    if (verdict.type === 'Answer') {
      if (id === OPENING) this.#openingRejections = new Rejections()
      return
    }
    if (ranOut(verdict) || (verdict.type === 'Unreachable' && isDialTimeout(verdict.reason))) return
    const rejection = saysWhy(verdict) ? verdict : null
    const call = this.#calls.get(id)
    if (id === OPENING)
      this.#openingRejections.note(from, rejection && { verdict, lastId: this.#lastId })
    if (call === undefined) return
    call.rejections ??= new Rejections()
    call.rejections.note(from, rejection)
  }

  /**
   * Fails an operation that every node would reject. If the rejected request was to open the
   * session, fails all operations that wait for the session.
   */
  #refuse(attempt: number, id: number, error: ClientError): void {
    const refused = id === OPENING ? [...this.#calls.keys()] : [id]
    for (const one of refused) this.#finish(one, error)
    // Keep retrying an operation that was not failed above: an earlier attempt may have executed.
    this.#runner.feed({ type: 'Reply', attempt, id, outcome: { type: 'Unreachable' } })
  }

  #failFast(): void {
    if (!this.#nodes.every((node) => this.#unreachable.has(node))) return
    const reasons = this.#nodes.map((node) => `${node}: ${this.#unreachable.get(node)}`)
    const error = new ClientError('Unavailable', `no endpoint answers (${reasons.join('; ')})`)
    for (const id of [...this.#calls.keys()]) this.#finish(id, error)
  }

  #finish(id: number, error: ClientError): void {
    const call = this.#calls.get(id)
    if (call === undefined || call.unknown > 0) return
    call.refusal = error
    this.#runner.feed({ type: 'Reply', attempt: 0, id, outcome: { type: 'Answer', bytes: FINISH } })
    // Clear the error. The core ignores the result of a queued operation, and may yet execute it.
    call.refusal = null
  }

  #learn(endpoint: NodeId): void {
    if (this.#nodes.includes(endpoint)) return
    this.#nodes.push(endpoint)
    if (this.#nodes.length <= this.#given + HINTED_ENDPOINTS_MAX) return
    // Evict the oldest learned endpoint: if nodes restart at new addresses, the newest is valid.
    for (const oldest of this.#nodes.splice(this.#given, 1)) {
      this.#unreachable.delete(oldest)
      this.#forwardUntil.delete(oldest)
      this.#attempts.forget(oldest)
    }
  }

  /** Sends the acknowledgement that the core asks for, or returns null. It never rejects. */
  #acknowledge(session: number | undefined): Promise<unknown> | null {
    if (session === undefined || !this.#usesStore) return null
    const { commandTimeoutMs } = this.#settings
    return this.run('command', LIST_ALARMS, commandTimeoutMs, undefined, session).catch(() => {})
  }

  #settle({ id, outcome, unacknowledged }: Done): void {
    const acknowledgement = this.#acknowledge(unacknowledged)
    const call = this.#calls.get(id)
    if (call === undefined) return
    this.#calls.delete(id)
    for (const { observer } of call.open.splice(0)) observer.cancel()
    if (call.refusal !== null) call.reject(call.refusal)
    else if (outcome.type === 'Answer' && acknowledgement !== null)
      deliverAfter(acknowledgement, call.deadline, () => call.resolve(outcome.bytes))
    else if (outcome.type === 'Answer') call.resolve(outcome.bytes)
    else if (outcome.type === 'Indeterminate') call.reject(indeterminate(outcome.reason, call.last))
    else call.reject(failed(outcome.reason, this.#causeOf(id, call)))
  }

  /** Returns the verdict that best explains why a call was not executed. */
  #causeOf(id: number, call: PendingCall): Verdict | null {
    const last = call.last ?? this.#opening
    if (last === null || (last.type !== 'Unreachable' && !ranOut(last))) return last
    if (call.last !== null) return call.rejections?.newest ?? last
    // Ignore a rejection from before this call: its node may have been silent ever since.
    const { newest } = this.#openingRejections
    return newest !== null && newest.lastId >= id ? newest.verdict : last
  }
}

function ranOut(verdict: Verdict): boolean {
  return verdict.type === 'Indeterminate' && verdict.code === Code.DEADLINE_EXCEEDED
}

/**
 * Whether a node reported that it has no leader or no capacity, which is more useful to the caller
 * than a timeout.
 */
function saysWhy(last: Verdict | null): boolean {
  if (last?.type === 'NotLeader') return last.leader === null
  return last?.type === 'Overloaded'
}

function indeterminate(reason: string, last: Verdict | null): ClientError {
  const why = last !== null && 'reason' in last ? `${reason}; last: ${last.reason}` : reason
  return new ClientError('Indeterminate', why)
}

/** Builds the error for a failed operation from the verdict of its last attempt. */
function failed(reason: NoResponseReason, last: Verdict | null): ClientError {
  if (reason === QUEUE_FULL) return new ClientError('Overloaded', reason)
  switch (last?.type) {
    case 'NotLeader':
      return last.reason === undefined
        ? new ClientError('NoLeader', 'no leader was found in time')
        : new ClientError('Unavailable', last.reason)
    case 'Overloaded':
      return new ClientError('Overloaded', last.reason)
    case 'Unreachable':
      return new ClientError('Unavailable', last.reason)
    case 'Indeterminate':
      return new ClientError('Unavailable', last.reason, last.code)
    default:
      return new ClientError('Unavailable', `${reason} before any node responded`)
  }
}
