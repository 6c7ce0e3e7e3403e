/**
 * The connection to one replica: a stream for commands and for replies to requests under this
 * client's key. It is opened when first needed, and again after it was lost.
 */

import { TIMER_MS_MAX } from '../../base/timers.js'
import type { Request } from '../../consensus/contract.js'
import type { NodeId, RequestId } from '../../consensus/ids.js'
import type { Command, Result, VouchedAnswer } from '../../gen/quorate/v1/quorate.js'
import { Code, RpcError } from '../../rpc/status.js'
import type { Channel } from '../../rpc/types.js'
import { asRpcError } from '../attempts.js'
import { keyValueFlagOf } from '../key-value-mark.js'
import type { Liveness } from '../liveness.js'
import { takeMessage } from '../stream.js'
import {
  type CommandStream,
  commandStream,
  freshReport,
  type ReplicaReport,
  replicaReport,
  SESSIONS_MAX,
} from './command-stream.js'
import type { SignedReplyBatch } from './signed-reply-batch.js'

/** Time before a lost stream is opened again. */
const REOPEN_MS_MIN = 100
/**
 * The minimum interval between fetches of epoch proofs, as a faulty replica can claim a new epoch
 * in every reply.
 */
const ASK_MS_MIN = 250
/** If the request sampled for latency gets no reply in this time, another one is sampled. */
const SAMPLE_MS_MAX = 5_000
/** The share of the measured read latency that remains after a faster read. */
const LATENCY_DECAY = 0.75

export interface LinkEvents {
  readonly liveness: Liveness
  readonly key: Uint8Array
  /** The replica's name in the cluster file; null if the file does not give it. */
  readonly expected: NodeId | null
  /**
   * Returns a signed subscription to the replies for this client's key, valid at one replica only.
   * If it were valid elsewhere, a faulty replica could use it to exhaust the key's subscriptions at
   * other replicas.
   */
  proof(replica: NodeId): Uint8Array
  /** Called with a replica's report, whose membership changes are not verified yet. */
  learn(report: ReplicaReport): void
  answered(link: ReplicaLink, batch: SignedReplyBatch, answer: VouchedAnswer): void
  /** The replica rejected a request or abandoned it. */
  refused(link: ReplicaLink, result: Result): void
  lost(link: ReplicaLink, loss: StreamLoss): void
  up(link: ReplicaLink): void
}

/** `unordered` marks a query that the replica serves from its own state, without ordering it. */
type Outgoing = Request & { readonly unordered?: true; readonly deadline?: number | undefined }

export interface StreamLoss {
  readonly why: string
  /** The replica rejects this client's key. */
  readonly denied: boolean
  /** Requests that were certainly not sent. */
  readonly unsent: readonly Request[]
}

export class ReplicaLink {
  readonly endpoint: string
  /** The name that the replica reports. It is unverified, so it is used only for routing. */
  name: NodeId | null = null
  /** The recent latency of queries that are not ordered. Null: unknown. */
  readLatencyMs: number | null = null
  /** Incremented whenever replies to the requests sent so far may have been lost. */
  generation = 0
  /** The request whose latency is being measured, even after its operation has ended. */
  #timed: (RequestId & { readonly sentAt: number }) | null = null
  readonly #channel: Channel
  readonly #dialTimeoutMs: number
  readonly #events: LinkEvents
  readonly #sessions: number[] = []
  #stream: CommandStream | null = null
  #subscribed = true
  #opening = false
  #reopenAt = 0
  #askAt = 0
  /** The cause of the last stream loss. Requests fail with it until the stream may be reopened. */
  #reason: Pick<StreamLoss, 'why' | 'denied'> = { why: 'connection lost', denied: false }
  #outgoing: Outgoing[] = []
  #held = false
  #closed = false

  constructor(endpoint: string, channel: Channel, dialTimeoutMs: number, events: LinkEvents) {
    this.endpoint = endpoint
    this.#channel = channel
    this.#dialTimeoutMs = dialTimeoutMs
    this.#events = events
  }

  /** Queues a request for the next `flush`. */
  send(request: Outgoing): void {
    this.#outgoing.push(request)
    if (this.#stream === null) this.open(performance.now())
  }

  /** Whether the replica is unresponsive. Requests then stay queued until a probe succeeds. */
  get isSilent(): boolean {
    return this.#events.liveness.avoids(this.#channel)
  }

  flush(): void {
    if (this.#outgoing.length === 0 || this.isSilent) return
    this.#events.liveness.expect(this.#channel)
    while (this.#stream !== null && this.#outgoing.length > 0 && !this.#held) {
      const commands = takeMessage(this.#outgoing).map(toCommand)
      this.#onSent(commands)
      if (!this.#stream.write({ commands, listen: [] })) this.#held = true
    }
  }

  /**
   * Removes a finished request from the send queue. A replica that never reads could otherwise make
   * the queue grow without limit.
   */
  forget({ session, seq }: Request): void {
    if (!this.#held && !this.isSilent) return
    this.#outgoing = this.#outgoing.filter((one) => one.seq !== seq || one.session !== session)
  }

  /** Opens the stream unless it is open or was lost just now. `now`: monotonic ms. */
  open(now: number): void {
    if (this.#closed || this.#stream !== null || this.#opening) return
    if (now < this.#reopenAt || this.isSilent) {
      if (this.#outgoing.length > 0) this.#drop()
      return
    }
    this.#opening = true
    this.#events.liveness.expect(this.#channel)
    replicaReport(this.#channel, this.#dialTimeoutMs).then(
      (report) => this.#onReport(report),
      (error: unknown) => this.#onLost(asRpcError(error)),
    )
  }

  /** The replica's name from the cluster file, or else the name that it reports. */
  get replica(): NodeId | null {
    return this.#events.expected ?? this.name
  }

  /** Fetches the proofs of later epochs. After a failure, the next reply triggers a retry. */
  askForEpochs(now: number): void {
    if (this.#closed || now < this.#askAt) return
    this.#askAt = Number.POSITIVE_INFINITY
    freshReport(this.#channel, this.#dialTimeoutMs)
      .then(
        (report) => this.#closed || this.#events.learn(report),
        () => {},
      )
      .finally(() => {
        this.#askAt = performance.now() + ASK_MS_MIN
      })
  }

  /**
   * Subscribes to the replica's replies to all requests under this client's key. Without a
   * subscription, the replica replies only to the requests that were sent to it.
   */
  subscribe(on: boolean): void {
    if (on === this.#subscribed) return
    this.#subscribed = on
    if (!on) this.generation++
    if (this.name === null) return
    const wish = on ? this.#events.proof(this.name) : this.#events.key
    this.#stream?.write({ commands: [], listen: [wish] })
  }

  /** Routes this session's replies to this client, whichever replica a request was sent to. */
  claim(session: number): void {
    if (session === 0 || this.#sessions.includes(session)) return
    if (this.#sessions.push(session) > SESSIONS_MAX) this.#sessions.shift()
    this.#stream?.claim(session)
  }

  close(): void {
    this.#closed = true
    this.#stream?.cancel()
  }

  #onSent(commands: readonly Command[]): void {
    const bytes = commands.reduce((sum, { command }) => sum + command.length, 0)
    this.#events.liveness.uploads(this.#channel, bytes)
    const sentAt = performance.now()
    if (this.#timed !== null && sentAt - this.#timed.sentAt < SAMPLE_MS_MAX) return
    const timed = commands.find(({ unordered }) => unordered) ?? commands[0]
    if (timed !== undefined) this.#timed = { session: timed.session, seq: timed.seq, sentAt }
  }

  #onResponse({ session, seq }: RequestId, isRead: boolean): void {
    const timed = this.#timed
    if (timed?.seq !== seq || timed.session !== session) return
    this.#timed = null
    const now = performance.now()
    this.#events.liveness.responded(this.#channel, timed.sentAt, now)
    if (isRead)
      this.readLatencyMs = Math.max(now - timed.sentAt, LATENCY_DECAY * (this.readLatencyMs ?? 0))
  }

  #onReport(report: ReplicaReport): void {
    if (this.#closed) return
    this.#events.learn(report)
    // The replica may have reported its own removal, which closes this link.
    if (this.#closed) return
    const { name } = report
    const { expected } = this.#events
    if (expected !== null && name !== expected) {
      this.#onLost(new RpcError(Code.UNAVAILABLE, `it reports the name ${name}, not ${expected}`))
      return
    }
    this.#opening = false
    this.name = name
    const stream = commandStream(this.#channel, {
      answered: (batch, answer) => {
        this.#onResponse(answer, answer.readEpoch !== undefined)
        this.#events.answered(this, batch, answer)
      },
      refused: (result) => {
        this.#onResponse(result, false)
        this.#events.refused(this, result)
      },
      drained: () => {
        this.#held = false
        this.flush()
      },
      closed: (error) => {
        if (this.#stream === stream) this.#onLost(error)
      },
    })
    this.#stream = stream
    for (const session of this.#sessions) stream.claim(session)
    if (this.#subscribed) stream.write({ commands: [], listen: [this.#events.proof(name)] })
    this.#events.up(this)
    this.flush()
  }

  #onLost(error: RpcError | null): void {
    if (this.#closed) return
    this.#opening = false
    this.#stream = null
    this.#held = false
    this.#reopenAt = performance.now() + REOPEN_MS_MIN
    this.#reason = reasonOf(error)
    this.#timed = null
    this.readLatencyMs = null
    this.#drop()
  }

  #drop(): void {
    this.generation++
    const reason = this.#reason
    const unsent = this.#outgoing
    this.#outgoing = []
    // Report the loss asynchronously, after the call that caused it has returned.
    queueMicrotask(() => this.#events.lost(this, { ...reason, unsent }))
  }
}

function reasonOf(error: RpcError | null): Pick<StreamLoss, 'why' | 'denied'> {
  if (error === null) return { why: 'the stream ended', denied: false }
  return { why: error.message, denied: error.code === Code.PERMISSION_DENIED }
}

function toCommand(request: Outgoing): Command {
  const { session, seq, ackedThrough, command, auth, readOnly, manifest, unordered, deadline } =
    request
  return {
    session,
    seq,
    ackedThrough,
    command,
    // Send the remaining time, or a busy replica would commit a request that nobody waits for.
    timeoutMs:
      deadline === undefined
        ? 0
        : Math.min(TIMER_MS_MAX, Math.max(1, Math.ceil(deadline - performance.now()))),
    keyValue: keyValueFlagOf(command),
    ...(auth === undefined ? {} : { auth }),
    ...(readOnly === undefined ? {} : { readOnly }),
    ...(manifest === undefined ? {} : { manifest }),
    ...(unordered === undefined ? {} : { unordered }),
  }
}
