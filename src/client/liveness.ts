/**
 * The clients' failure detector. A lost machine does not close its connections, so a connection
 * that is quiet while a call waits gets a probe. The endpoint is declared silent if still no byte
 * arrives, although another endpoint has responded to a later probe. Nothing is closed here, so a
 * false verdict lasts only until the probe's response arrives.
 */
import { EMPTY } from '../base/bytes.js'
import { PassingMap } from '../base/passing-map.js'
import { Code, RpcError } from '../rpc/status.js'
import type { Channel, UnaryMethod } from '../rpc/types.js'
import { publish } from './diagnostics.js'
import { ResponseHistory } from './response-history.js'

/** The reason in errors and in the event `failure`. */
export const SILENT = 'it is silent, while another endpoint answers'

const IGNORED = { encode: () => EMPTY, decode: () => null }
/** Needs no leader or login. HTTP/2 PING is unsuitable: etcd disconnects frequent pingers. */
export const PROBE: UnaryMethod<null, null> = {
  kind: 'unary',
  path: '/grpc.health.v1.Health/Check',
  request: IGNORED,
  response: IGNORED,
}

/**
 * A quiet endpoint is probed after this time, the others after 2x, and the verdict follows after
 * 2.5x. Idle streams are probed constantly, so their interval outlasts three TCP retransmissions.
 */
const QUIET_MS = { call: 200, stream: 1_000 } as const
type Kind = keyof typeof QUIET_MS

const PROBE_TIMEOUT_MS = 5_000
/** 2 Mbit/s: the upload rate assumed for a large request that a probe is queued behind. */
export const UPLOAD_BYTES_PER_MS = 250
/** Caps the measured round trip, which bounds the time until a verdict. */
const ROUND_TRIP_MS_MAX = 1_500
/** How long a member is tried last if it responds to probes but let a request time out. */
const SLOW_MS = 10_000
/** 0.5 Mbit/s: the upload rate assumed for the backlog of commands to a leader. */
const BACKLOG_BYTES_PER_MS = 64
/** The interval of `lossCheck`. A backlog that drains faster than this gets no extra time. */
const LOSS_CHECK_MS = 20
const NEVER = Number.NEGATIVE_INFINITY

export interface Waiter {
  readonly requestBytes?: number
  /** Creates a function that polls the other members and returns whether the leader changed. */
  readonly lossCheck?: (() => () => boolean) | undefined
  /** Called at most once. */
  onSilent(): void
}

/** The calls, or the streams, of one channel. */
class Waiting {
  readonly waiters = new PassingMap<Waiter>()
  /** When the wait for the next byte began. */
  since = NEVER
  isObserved = false
}

class Health {
  readonly call = new Waiting()
  readonly stream = new Waiting()
  readonly responses = new ResponseHistory()
  /** The latency of the last probe, or of a later call that was faster. */
  roundTripMs = 0
  /** The estimated time at which stream messages, which have no waiter, finish uploading. */
  uploadedAt = NEVER
  isSilent = false
  slowUntil = NEVER
  probedAt = NEVER
  /** The probe in flight, at most one per channel. Resolves with whether it got a response. */
  probe: Promise<boolean> | null = null
}

export class Liveness {
  /** The endpoints among which the client chooses. */
  endpoints: () => readonly string[] = () => []
  readonly #channelTo: (endpoint: string) => Channel
  readonly #health = new WeakMap<Channel, Health>()
  #lastWaiter = 0

  constructor(channelTo: (endpoint: string) => Channel) {
    this.#channelTo = channelTo
  }

  /** Observes the channel until the returned function is called. */
  wait(channel: Channel, kind: Kind, waiter: Waiter): () => void {
    const { waiters } = this.#healthOf(channel)[kind]
    const key = ++this.#lastWaiter
    if (waiters.size === 0) this.expect(channel, kind)
    waiters.set(key, waiter)
    return () => waiters.delete(key)
  }

  /** Observes the channel until its next byte. */
  expect(channel: Channel, kind: Kind = 'call', since = performance.now()): void {
    const { heardAt } = channel
    if (heardAt === undefined) return
    const waiting = this.#healthOf(channel)[kind]
    if (!waiting.isObserved || heardAt > waiting.since) waiting.since = since
    if (!waiting.isObserved) void this.#observe(channel, kind)
  }

  /** Records a message on a stream, behind which a probe has to wait. */
  uploads(channel: Channel, bytes: number): void {
    const health = this.#healthOf(channel)
    // Further messages must not keep postponing the verdict on a lost machine.
    const endsAt =
      Math.max(health.call.since, channel.heardAt ?? NEVER) + bytes / UPLOAD_BYTES_PER_MS
    health.uploadedAt = Math.max(health.uploadedAt, endsAt)
  }

  /** Records a response, or a part of one. */
  responded(channel: Channel, sentAt: number, receivedAt: number): void {
    const health = this.#healthOf(channel)
    health.responses.record(sentAt, receivedAt)
    health.roundTripMs = Math.min(health.roundTripMs, receivedAt - sentAt)
  }

  /** Returns when the queue ahead of a call last moved. */
  progressAt(channel: Channel, sentAt: number): number {
    const { isSilent, responses } = this.#healthOf(channel)
    return isSilent ? NEVER : responses.progressAt(sentAt)
  }

  /** Whether calls should skip this channel because it is silent. If so, it is probed again. */
  avoids(channel: Channel): boolean {
    const health = this.#health.get(channel)
    if (health?.isSilent !== true) return false
    if (performance.now() - health.probedAt >= QUIET_MS.call) void this.probe(channel)
    return this.#others(channel).some((other) => !isDown(other) && !this.#healthOf(other).isSilent)
  }

  wasSlow(channel: Channel): void {
    this.#healthOf(channel).slowUntil = performance.now() + SLOW_MS
  }

  isSlow(channel: Channel): boolean {
    return performance.now() < this.#healthOf(channel).slowUntil
  }

  /** Keeps monitoring after the last call ends, or short timeouts would never allow a verdict. */
  async #observe(channel: Channel, kind: Kind): Promise<void> {
    const waiting = this.#healthOf(channel)[kind]
    const { waiters } = waiting
    const quietSince = (): number => Math.max(waiting.since, channel.heardAt ?? NEVER)
    waiting.isObserved = true
    for (;;) {
      const since = quietSince()
      await pause(since + QUIET_MS[kind] - performance.now())
      if (channel.state === 'closed') break
      if (waiters.size === 0 && isHeard(channel, waiting.since)) break
      if (quietSince() > since) continue
      // This member may be waiting for a lost leader. Monitor the others, which a retry would use.
      if (kind === 'call' && waiters.size > 0)
        for (const other of this.#others(channel))
          if (other.state === 'ready') this.expect(other, kind, since)
      if (await this.#staysSilent(channel, kind)) this.#declareSilent(channel, waiting)
      if (waiters.size === 0 && waiting.since <= since) break
    }
    waiting.isObserved = false
  }

  async #staysSilent(channel: Channel, kind: Kind): Promise<boolean> {
    const stepMs = QUIET_MS[kind]
    const probedAt = performance.now()
    const isOpen = (): boolean => !isDown(channel) && !isHeard(channel, probedAt)
    if (this.#others(channel).length > 0) void this.probe(channel)
    await pause(stepMs)
    if (!isOpen()) return false
    // The other endpoints' round trip measures the current delay of the network and this process.
    const askedAt = performance.now()
    if (!(await isAnyTrue(this.#others(channel).map((other) => this.probe(other))))) return false
    const roundTripMs = performance.now() - askedAt
    const health = this.#healthOf(channel)
    let bytes = 0
    let backlogBytes = 0
    let lossCheck: Waiter['lossCheck']
    for (const waiter of health.call.waiters.values()) {
      bytes = Math.max(bytes, waiter.requestBytes ?? 0)
      backlogBytes += waiter.requestBytes ?? 0
      lossCheck ??= waiter.lossCheck
    }
    // The probe may wait behind all open requests. Time for that must not delay a failover, so it
    // is granted only while the other members do not confirm the loss.
    let backlogMs = Math.min(backlogBytes / BACKLOG_BYTES_PER_MS, PROBE_TIMEOUT_MS)
    const isLost = backlogMs > LOSS_CHECK_MS && isOpen() ? lossCheck?.() : undefined
    // This endpoint may be much further away than the one that has responded.
    const dueAt = Math.max(probedAt, health.uploadedAt) + 2 * health.roundTripMs
    const waitMs = Math.max(stepMs / 2, 2 * roundTripMs, dueAt - performance.now())
    let leftMs = waitMs + bytes / UPLOAD_BYTES_PER_MS
    for (; leftMs > 0 && isOpen(); leftMs -= stepMs) {
      // Poll early, so that the result is available when the wait ends.
      if (leftMs <= stepMs + roundTripMs) isLost?.()
      await pause(Math.min(leftMs, stepMs))
    }
    for (; backlogMs > 0 && isOpen() && isLost?.() === false; backlogMs -= LOSS_CHECK_MS)
      await pause(LOSS_CHECK_MS)
    return isOpen()
  }

  #declareSilent(channel: Channel, { waiters }: Waiting): void {
    const health = this.#healthOf(channel)
    if (!health.isSilent) publish('failure', { endpoint: channel.endpoint, reason: SILENT })
    health.isSilent = true
    for (const [key, waiter] of waiters) {
      waiters.delete(key)
      waiter.onSilent()
    }
  }

  /** Resolves with whether the endpoint has responded. */
  probe(channel: Channel): Promise<boolean> {
    const health = this.#healthOf(channel)
    if (health.probe !== null) return health.probe
    health.probedAt = performance.now()
    // A rejection also proves liveness, e.g. from an etcd learner or a proxy without this service.
    const isRefusal = (error: unknown): boolean =>
      error instanceof RpcError &&
      error.code !== Code.DEADLINE_EXCEEDED &&
      isHeard(channel, health.probedAt)
    health.probe = channel
      .unary(PROBE, null, { timeoutMs: PROBE_TIMEOUT_MS, isBackground: true })
      .then(() => true, isRefusal)
      .then((isAnswered) => {
        health.probe = null
        if (isAnswered) this.#onProbeResponse(channel, health)
        return isAnswered
      })
    return health.probe
  }

  #onProbeResponse(channel: Channel, health: Health): void {
    const before = health.roundTripMs
    health.isSilent = false
    health.roundTripMs = Math.min(performance.now() - health.probedAt, ROUND_TRIP_MS_MAX)
    // A second measurement distinguishes a distant member from one that was paused.
    if (health.roundTripMs > before + QUIET_MS.call) void this.probe(channel)
  }

  #others({ endpoint, state }: Channel): Channel[] {
    if (state === 'closed') return []
    return this.endpoints().flatMap((other) => (other === endpoint ? [] : this.#channelTo(other)))
  }

  #healthOf(channel: Channel): Health {
    let health = this.#health.get(channel)
    if (health === undefined) {
      health = new Health()
      this.#health.set(channel, health)
    }
    return health
  }
}

const isHeard = ({ heardAt = NEVER }: Channel, since: number): boolean => heardAt > since

/** True if calls on this channel fail immediately. */
const isDown = ({ state }: Channel): boolean => state === 'failed' || state === 'closed'

function isAnyTrue(results: readonly Promise<boolean>[]): Promise<boolean> {
  return new Promise((resolve) => {
    for (const result of results) void result.then((isTrue) => isTrue && resolve(true))
    void Promise.all(results).then(() => resolve(false))
  })
}

/** Sleeps, then lets Node read sockets: after a stall, timers run before pending input is read. */
function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(() => setImmediate(resolve), Math.max(1, ms)).unref())
}
