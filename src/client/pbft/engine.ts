/**
 * Drives the pure PBFT client (`consensus/client/pbft-step.ts`) over real streams. It signs all
 * requests of an event loop turn together, and accepts only replies that a replica has signed.
 */

import { randomBytes } from 'node:crypto'
import { equalBytes } from '../../base/bytes.js'
import { KEY_REMOVED } from '../../consensus/auth.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import { readDigest } from '../../consensus/authentication/sealed.js'
import type { Signer } from '../../consensus/authentication/suite.js'
import {
  operationKey,
  type PbftClientEffect,
  type PbftClientInput,
} from '../../consensus/client/pbft-state.js'
import { believedPrimary, stepPbftClient } from '../../consensus/client/pbft-step.js'
import {
  type ClientOutcome,
  type Done,
  type Operation,
  QUEUE_FULL,
  SESSION_EXPIRED,
} from '../../consensus/client/state.js'
import type { NodeId, RequestId } from '../../consensus/ids.js'
import { epochOf, quorum } from '../../consensus/pbft/quorum.js'
import { nodeSuite } from '../../crypto/node.js'
import type { Result, VouchedAnswer } from '../../gen/quorate/v1/quorate.js'
import { REFUSED_BY_CHECK } from '../../machine/answers.js'
import { AUTH_ERRORS } from '../../machine/auth/errors.js'
import { onAbort } from '../abort.js'
import { deliverAfter, LIST_ALARMS } from '../acknowledge.js'
import type { Channels } from '../channels.js'
import { publish } from '../diagnostics.js'
import { ClientError, upgradeDenied } from '../errors.js'
import { keyValueFlagOf } from '../key-value-mark.js'
import type { Settings } from '../options.js'
import { now, Runner } from '../runner.js'
import { type ConnectedCluster, connectCluster, type PbftTrust } from './connect-cluster.js'
import { type InFlightRequest, InFlightRequests } from './in-flight-requests.js'
import type { ReplicaLink, StreamLoss } from './link.js'
import type { SignedReplyBatch } from './signed-reply-batch.js'
import { ProcessSigner, SigningBatcher } from './signing.js'

/** The maximum delay in detecting deadlines and lost replies. A tick takes 4 µs per client. */
const TICK_MS = 25

const TYPES = { command: 'Command', enable: 'Enable', query: 'Query' } as const

export interface PbftSetup extends PbftTrust {
  readonly channels: Channels
  /** State shared with other clients. Absent: this client signs and verifies alone. */
  readonly connections?: SharedPbftState
  /** Whether a command may overtake a backlog of others. */
  readonly isUrgent?: (command: Uint8Array) => boolean
}

/** What the clients of a process share in addition to their connections. */
export interface SharedPbftState {
  signing: SigningBatcher | null
  /** One keyring per trusted cluster, so that a signature is verified once for all clients. */
  readonly keyrings: Map<string, Keyring>
}

interface PendingCall {
  readonly resolve: (bytes: Uint8Array) => void
  readonly reject: (error: ClientError) => void
  readonly deadline: number
}

export class PbftEngine {
  readonly nodes: readonly string[]
  readonly #settings: Settings
  readonly #channels: Channels
  readonly #trust: PbftSetup
  readonly #signer: Signer
  readonly #signing: SigningBatcher
  readonly #runner: Runner<PbftClientInput>
  readonly #calls = new Map<number, PendingCall>()
  readonly #unreachable = new Map<string, string>()
  /** Endpoints that reject this client's key. If more than f do, one of them is correct. */
  readonly #denied = new Set<string>()
  #connecting: Promise<void> | null = null
  /** Null until the cluster's keys are known. */
  #cluster: ConnectedCluster | null = null
  #inFlight: InFlightRequests | null = null
  #lastId = 0
  /** Whether a key-value request was made, which shows that the machine is the store. */
  #usesStore = false
  #closed = false

  constructor(endpoints: readonly string[], settings: Settings, of: PbftSetup) {
    this.nodes = endpoints
    this.#settings = settings
    this.#channels = of.channels
    this.#trust = of
    this.#signing = signingOf(of)
    this.#signer = of.signer ?? nodeSuite.signer(new Uint8Array(randomBytes(32)))
    this.#runner = new Runner({
      step: (input) => this.#step(input),
      tick: () => {
        this.#follow()
        const at = now()
        for (const link of this.#cluster?.links ?? []) {
          link.open(at)
          link.flush()
        }
        this.#runner.feed({ type: 'Tick', now: at, roundTripMs: this.#quorumLatencyMs() })
        if (this.#settings.failFast) this.#failIfTooFew()
      },
      idle: () => this.#calls.size === 0,
      tickMs: TICK_MS,
    })
  }

  /** The cluster's view and primary as known to this client; null before the first request. */
  get knownView(): { readonly view: number; readonly primary: NodeId } | null {
    const core = this.#cluster?.core
    return core === undefined ? null : { view: core.view, primary: believedPrimary(core) }
  }

  get unreachable(): ReadonlyMap<string, string> {
    return this.#unreachable
  }

  /** Runs an operation and returns the result that f+1 replicas agree on. */
  async run(
    kind: Operation['kind'],
    payload: Uint8Array,
    timeoutMs: number,
    signal?: AbortSignal,
    acknowledges = 0,
  ): Promise<Uint8Array> {
    const deadline = now() + timeoutMs
    if (this.#cluster === null) await this.#connectOnce()
    signal?.throwIfAborted()
    const id = ++this.#lastId
    this.#usesStore ||= keyValueFlagOf(payload) === true
    const isUrgent =
      acknowledges !== 0 || (kind === 'command' && this.#trust.isUrgent?.(payload) === true)
    const answer = new Promise<Uint8Array>((resolve, reject) => {
      if (this.#closed) {
        reject(new ClientError('Closed', 'the client is closed'))
        return
      }
      this.#calls.set(id, { resolve, reject, deadline })
      this.#runner.startClock()
      this.#runner.feed({ type: TYPES[kind], id, payload, deadline, isUrgent, acknowledges })
    })
    if (signal === undefined) return answer
    return answer.finally(onAbort(signal, () => this.#runner.feed({ type: 'Abort', id })))
  }

  close(): void {
    this.#closed = true
    this.#runner.stopClock()
    this.#inFlight?.close()
    for (const link of this.#cluster?.links ?? []) link.close()
    this.#rejectAll(new ClientError('Closed', 'the client was closed before the response arrived'))
  }

  async #connectOnce(): Promise<void> {
    this.#connecting ??= this.#connect()
    try {
      await this.#connecting
    } catch (error) {
      this.#connecting = null
      throw error
    }
  }

  async #connect(): Promise<void> {
    this.#cluster = await connectCluster({
      endpoints: this.nodes,
      settings: this.#settings,
      channels: this.#channels,
      trust: this.#trust,
      keyrings: this.#trust.connections?.keyrings ?? new Map(),
      signer: this.#signer,
      events: {
        answered: (link, batch, answer) => this.#onAnswered(link, batch, answer),
        refused: (link, result) => this.#onRefused(link, result),
        lost: (link, loss) => this.#onLost(link, loss),
        up: (link) => this.#onUp(link),
        learned: () => this.#follow(),
      },
    })
    this.#inFlight = new InFlightRequests(this.#cluster, this.#signing)
  }

  /** Moves to the keyring's newest epoch, which a client sharing the keyring may have learned. */
  #follow(): void {
    const cluster = this.#cluster
    if (cluster === null || this.#closed) return
    if (cluster.keyring.replicaKeys.epoch <= cluster.core.epoch) return
    const input = cluster.follow()
    for (const endpoint of [...this.#unreachable.keys(), ...this.#denied]) {
      if (cluster.links.some((link) => link.endpoint === endpoint)) continue
      this.#unreachable.delete(endpoint)
      this.#denied.delete(endpoint)
    }
    this.#runner.feed(input)
  }

  get #faultyMax(): number {
    return this.#cluster?.core.faultyMax ?? 0
  }

  /**
   * Returns the read latency of the slowest replica in the fastest quorum, or 0 if unknown. f slow
   * replicas cannot raise it.
   */
  #quorumLatencyMs(): number {
    if (this.#cluster === null) return 0
    const { links, core } = this.#cluster
    const latencies = links.flatMap((link) => link.readLatencyMs ?? []).sort((a, b) => a - b)
    return Math.ceil(latencies[quorum(core.replicas.length) - 1] ?? 0)
  }

  #step(input: PbftClientInput): void {
    if (this.#cluster === null) return
    for (const effect of stepPbftClient(this.#cluster.core, input)) this.#perform(effect)
  }

  #perform(effect: PbftClientEffect): void {
    switch (effect.type) {
      case 'Send':
        // Subscribe to all replicas' replies, because this broadcast is a retry: f+1 replicas did
        // not reply in time. Session opens and unordered queries are always broadcast.
        if (effect.to === null && effect.request.session !== 0 && effect.unordered !== true)
          this.#cluster?.subscriptions.subscribeAll()
        this.#inFlight?.send(effect)
        return
      case 'Forget':
        this.#inFlight?.forget(effect)
        return
      case 'Done':
        this.#settle(effect)
    }
  }

  #onAnswered(link: ReplicaLink, batch: SignedReplyBatch, answered: VouchedAnswer): void {
    this.#follow()
    if (epochOf(batch.view) > (this.#cluster?.core.epoch ?? 0)) link.askForEpochs(now())
    const entry = this.#inFlight?.of(answered)
    if (this.#cluster === null || entry === undefined) return
    const { keyring, voice } = this.#cluster
    const { session, seq, answer, readEpoch } = answered
    if (readEpoch === undefined) entry.outstanding.delete(link)
    const named =
      readEpoch === undefined ? entry.digest : readDigest(voice, entry.digest, readEpoch)
    if (!equalBytes(named, answered.request) || !batch.isAuthentic(keyring, voice)) return
    const { replica, view } = batch
    if (readEpoch === undefined) entry.answers.push({ link, answer })
    this.#runner.feed({ type: 'Reply', replica, view, session, seq, answer, readEpoch })
    if (readEpoch === undefined && this.#inFlight?.of(answered) === undefined)
      this.#agreed(entry, answer)
  }

  #onRefused(link: ReplicaLink, result: Result): void {
    const { session, seq, outcome } = result
    const entry = this.#inFlight?.of(result)
    entry?.outstanding.delete(link)
    // Ignore an unsigned reply.
    if (entry === undefined || outcome?.$case === 'answer') return
    if (outcome?.$case === 'invalid') {
      const copies = 1 + (entry.invalid.get(link.endpoint)?.copies ?? 0)
      entry.invalid.set(link.endpoint, { reason: outcome.value.reason, copies })
      this.#refuseIfInvalid(entry)
    }
    this.#refusedBy(link, { session, seq }, true)
  }

  #refusedBy(link: ReplicaLink, { session, seq }: RequestId, told: boolean): void {
    const isLost = this.#unreachable.has(link.endpoint)
    this.#runner.feed({ type: 'Refused', session, seq, told, replica: link.name ?? '', isLost })
  }

  #agreed({ answers }: InFlightRequest, on: Uint8Array): void {
    if (this.#cluster === null) return
    const { core, links, subscriptions } = this.#cluster
    const believed = believedPrimary(core)
    const primary = links.find(({ name }) => name === believed)
    const by = answers.filter(({ answer }) => equalBytes(answer, on)).map(({ link }) => link)
    if (!subscriptions.isReduced) subscriptions.agreed(new Set(by), primary)
    else if (primary !== undefined) subscriptions.ledBy(primary, by.includes(primary))
  }

  /**
   * Forgets a replica's denial of this client's key when a new stream to it opens. Otherwise:
   * 1. All replicas deny a key. Then three of four add it.
   * 2. The fourth denies each request before the others reply, and their old denials confirm it.
   */
  #onUp({ endpoint }: ReplicaLink): void {
    this.#unreachable.delete(endpoint)
    this.#denied.delete(endpoint)
  }

  #onLost(link: ReplicaLink, { why, denied, unsent }: StreamLoss): void {
    if (this.#closed || this.#cluster?.links.includes(link) === false) return
    this.#cluster?.subscriptions.lost(link)
    this.#unreachable.set(link.endpoint, why)
    publish('failure', { endpoint: link.endpoint, reason: why })
    if (denied) this.#denied.add(link.endpoint)
    else this.#denied.delete(link.endpoint)
    if (this.#denied.size > this.#faultyMax)
      this.#rejectAll(new ClientError('NotPermitted', `this client's key is not accepted: ${why}`))
    for (const { session, seq } of unsent) {
      const entry = this.#inFlight?.of({ session, seq })
      if (entry === undefined) continue
      // Subtract only the unsent copy of the request. An earlier copy may have reached the replica.
      const left = (entry.copies.get(link) ?? 0) - 1
      if (left > 0) entry.copies.set(link, left)
      else entry.copies.delete(link)
      this.#refuseIfInvalid(entry)
      this.#refusedBy(link, { session, seq }, entry.copies.size > 0)
    }
    for (const { signed, copies } of this.#inFlight?.all() ?? [])
      if (copies.has(link)) this.#refusedBy(link, signed, true)
    if (this.#settings.failFast) this.#failFast()
  }

  /** Returns why no result can be accepted even if all endpoints respond, or null. */
  #whyTooFew(): string | null {
    const known = this.#cluster?.links.length ?? this.nodes.length
    if (known > this.#faultyMax) return null
    return `too few endpoints: ${this.#faultyMax + 1} replicas have to agree, and the client knows only ${known}`
  }

  /**
   * Fails all calls if there are too few endpoints. Waits until every known replica has reported
   * its status, because a report may add endpoints.
   */
  #failIfTooFew(): void {
    const why = this.#whyTooFew()
    if (why !== null && this.#cluster?.links.every(({ name }) => name !== null))
      this.#rejectAll(new ClientError('Unavailable', why))
  }

  #failFast(): void {
    const nodes = this.#cluster?.links.map(({ endpoint }) => endpoint) ?? this.nodes
    if (!nodes.every((node) => this.#unreachable.has(node))) return
    const reasons = nodes.map((node) => `${node}: ${this.#unreachable.get(node)}`)
    if (this.#inFlight?.all().some(({ copies }) => copies.size > 0)) return
    this.#rejectAll(new ClientError('Unavailable', `no endpoint answers (${reasons.join('; ')})`))
  }

  /**
   * Fails a request that more than f replicas reject as invalid, since one of them is correct. A
   * rejection by the state machine's check counts only once every copy of the request that was sent
   * is rejected. Otherwise:
   * 1. The primary has applied the entry that raises the version, and accepts a new kind of
   *    command.
   * 2. Two backups have not applied it, and reject the command.
   * 3. The command is executed, although its caller was told that it failed.
   *
   * Accepting an upgrade or a removed key also depends on what each replica knows, so those wait
   * for every copy too. Other rejections do not, since their cause is often a replica that does not
   * respond.
   */
  #refuseIfInvalid({ signed, invalid, copies }: InFlightRequest): void {
    if (invalid.size <= this.#faultyMax) return
    const reasons = [...invalid.values()].map(({ reason }) => reason)
    const isOpen = [...copies].some(
      ([link, sent]) => sent > (invalid.get(link.endpoint)?.copies ?? 0),
    )
    const denials = reasons.filter((one) => one === AUTH_ERRORS.denied.message)
    const isDenied = denials.length > this.#faultyMax
    const isRemoved = reasons.includes(KEY_REMOVED)
    const isChecked = reasons.some((one) => one.startsWith(REFUSED_BY_CHECK))
    if (isOpen && (isDenied || isRemoved || isChecked)) return
    const enables = signed.enables === true
    const rejected = isRemoved ? 'NotPermitted' : 'InvalidRequest'
    const kind = enables && isOpen ? 'Indeterminate' : rejected
    const error = isDenied ? upgradeDenied() : new ClientError(kind, reasons[0] ?? 'refused')
    // The request to open the session was rejected, so no other call can succeed.
    if (signed.session === 0 && !enables) {
      this.#rejectAll(error)
      return
    }
    const operation = this.#cluster?.core.byNumber.get(operationKey(signed))
    const call = this.#calls.get(operation?.id ?? 0)
    if (operation === undefined || call === undefined) return
    this.#calls.delete(operation.id)
    call.reject(error)
    // Abort the operation, or it would be resent until its deadline and might still be accepted.
    this.#runner.feed({ type: 'Abort', id: operation.id })
  }

  /** Rejects all calls with this error, or as Indeterminate if they may have been executed. */
  #rejectAll(error: ClientError): void {
    const calls = [...this.#calls]
    this.#calls.clear()
    for (const [id, call] of calls) {
      const operation = this.#cluster?.core.underWay.get(id)
      const unknown = operation?.kind !== 'query' && operation?.told === true
      call.reject(unknown ? new ClientError('Indeterminate', error.message) : error)
    }
    // Make the core drop the operations, or their requests would still be sent and executed.
    this.#runner.feed({ type: 'GiveUp' })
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
    // After a failure, subscribe to all replicas' replies. The operation may have failed before the
    // retry to all replicas, which would have done so.
    if (outcome.type !== 'Answer') this.#cluster?.subscriptions.subscribeAll()
    if (outcome.type !== 'Answer') call.reject(this.#errorOf(outcome))
    else if (acknowledgement === null) call.resolve(outcome.bytes)
    else deliverAfter(acknowledgement, call.deadline, () => call.resolve(outcome.bytes))
  }

  /** Says how many replicas a request needs. A missing quorum and missing replies look the same. */
  #needed(): string {
    const count = this.#cluster?.core.replicas.length
    if (count === undefined) return ''
    return `: ${quorum(count)} of ${count} must order a request, and ${this.#faultyMax + 1} must reply`
  }

  #errorOf(outcome: Exclude<ClientOutcome, { type: 'Answer' }>): ClientError {
    const { type, reason } = outcome
    if (reason === SESSION_EXPIRED) return new ClientError('Indeterminate', reason)
    if (reason === QUEUE_FULL) return new ClientError('Overloaded', reason)
    const unreachable = [...this.#unreachable].map(([node, why]) => `${node}: ${why}`)
    const why = this.#whyTooFew() ?? `${reason} before enough replicas agreed${this.#needed()}`
    const text = unreachable.length === 0 ? why : `${why} (${unreachable.join('; ')})`
    return new ClientError(type === 'Failed' ? 'Unavailable' : 'Indeterminate', text)
  }
}

function signingOf({ connections }: PbftSetup): SigningBatcher {
  if (connections === undefined) return new SigningBatcher()
  connections.signing ??= new SigningBatcher(new ProcessSigner())
  return connections.signing
}
