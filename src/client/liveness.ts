/**
 * The clients' failure detector. A lost machine does not close its connections, so a connection
 * that is quiet while a call waits gets a probe. The endpoint is declared silent if still no byte
 * arrives, although another endpoint has responded to a later probe. Nothing is closed here, so a
 * false verdict lasts only until the probe's response arrives.
 */
import { EMPTY } from '../base/bytes.js'
import { ShortLivedMap } from '../base/short-lived-map.js'
import { Code, RpcError } from '../rpc/status.js'
import type { Channel, UnaryMethod } from '../rpc/types.js'
import { publish } from './diagnostics.js'
import { ResponseHistory } from './response-history.js'

/** The reason given for an unresponsive endpoint, in errors and in the `failure` event. */
export const UNRESPONSIVE_REASON = 'no response, although another endpoint responds'

const IGNORED = { encode: () => EMPTY, decode: () => null }
/**
 * The liveness probe: a gRPC health check, which needs no leader or login. HTTP/2 PING is
 * unsuitable, because etcd disconnects clients that ping often.
 */
export const PROBE: UnaryMethod<null, null> = {
  kind: 'unary',
  path: '/grpc.health.v1.Health/Check',
  request: IGNORED,
  response: IGNORED,
}

/**
 * An endpoint that has sent nothing for this time is probed. The other endpoints are probed after
 * twice this time, and the verdict follows after 2.5 times. Idle streams are probed constantly, so
 * their interval is long enough for three TCP retransmissions.
 */
const QUIET_MS = { call: 200, stream: 1_000 } as const
type Kind = keyof typeof QUIET_MS

const PROBE_TIMEOUT_MS = 5_000
/** 2 Mbit/s: the upload rate assumed for a large request that a probe is queued behind. */
export const UPLOAD_BYTES_PER_MS = 250
/** The cap on a probe's measured round trip, which bounds the time to detect a failure. */
const ROUND_TRIP_MS_MAX = 1_500
/** How long a member is tried last if it responds to probes but let a request time out. */
const SLOW_MS = 10_000
/** 0.5 Mbit/s: the upload rate assumed for the backlog of commands to a leader. */
const BACKLOG_BYTES_PER_MS = 64
/**
 * The interval of polling for a leader change while a probe waits behind queued commands. Commands
 * that upload faster than this do not extend the wait.
 */
const LOSS_CHECK_MS = 20
const NEVER = Number.NEGATIVE_INFINITY

export interface LivenessWaiter {
  readonly requestBytes?: number
  /** When the call last transferred bytes, possibly on a connection that was replaced since. */
  readonly progressAt?: number
  /** Creates a function that polls the other members and returns whether the leader changed. */
  readonly lossCheck?: (() => () => boolean) | undefined
  /** Called at most once, when the endpoint is declared unresponsive. */
  onSilent(): void
}

/** The calls, or the streams, that wait for a response on one channel. */
class Waiting {
  readonly waiters = new ShortLivedMap<LivenessWaiter>()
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
  /** The estimated time at which the messages written to streams finish uploading. */
  uploadedAt = NEVER
  isSilent = false
  slowUntil = NEVER
  probedAt = NEVER
  /** The probe in flight, at most one per channel. Resolves with whether it got a response. */
  probe: Promise<boolean> | null = null
}

export class Liveness {
  endpoints: () => readonly string[] = () => []
  readonly #channelTo: (endpoint: string) => Channel
  readonly #health = new WeakMap<Channel, Health>()
  #lastWaiter = 0

  constructor(channelTo: (endpoint: string) => Channel) {
    this.#channelTo = channelTo
  }

  /** Notifies `waiter` if the channel becomes unresponsive. Returns a function to cancel this. */
  wait(channel: Channel, kind: Kind, waiter: LivenessWaiter): () => void {
    const { waiters } = this.#healthOf(channel)[kind]
    const key = ++this.#lastWaiter
    if (waiters.size === 0) this.expect(channel, kind)
    waiters.set(key, waiter)
    return () => waiters.delete(key)
  }

  /** Monitors the channel for unresponsiveness until it receives its next byte. */
  expect(channel: Channel, kind: Kind = 'call', since = performance.now()): void {
    const { heardAt } = channel
    if (heardAt === undefined) return
    const waiting = this.#healthOf(channel)[kind]
    if (!waiting.isObserved || heardAt > waiting.since) waiting.since = since
    if (!waiting.isObserved) void this.#observe(channel, kind)
  }

  /** Records that a message was written to a stream, because a probe has to wait for its upload. */
  uploads(channel: Channel, bytes: number): void {
    const health = this.#healthOf(channel)
    // Count from the last sign of life, so that new messages cannot keep postponing the verdict.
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

  /** Returns when the endpoint last responded to a call that was sent no later than `sentAt`. */
  progressAt(channel: Channel, sentAt: number): number {
    const { isSilent, responses } = this.#healthOf(channel)
    return isSilent ? NEVER : responses.progressAt(sentAt)
  }

  /** Whether calls should skip this unresponsive channel for another. Also probes it again. */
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

  /**
   * Monitors the channel until it responds or is declared unresponsive. This continues after the
   * last call has ended, because calls with short timeouts would otherwise never allow a verdict.
   */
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
      // Also monitor the other endpoints, which a retry would use: this member may only be waiting
      // for a failed leader.
      if (kind === 'call' && waiters.size > 0)
        for (const other of this.#others(channel))
          if (other.state === 'ready') this.expect(other, kind, since)
      const probedAt = performance.now()
      if (await this.#staysSilent(channel, kind)) this.#declareSilent(channel, waiting, probedAt)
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
    // Probe the other endpoints, to measure the current delay of the network and of this process.
    const askedAt = performance.now()
    if (!(await isAnyTrue(this.#others(channel).map((other) => this.probe(other))))) return false
    const roundTripMs = performance.now() - askedAt
    const health = this.#healthOf(channel)
    let bytes = 0
    let backlogBytes = 0
    let lossCheck: LivenessWaiter['lossCheck']
    for (const waiter of health.call.waiters.values()) {
      bytes = Math.max(bytes, waiter.requestBytes ?? 0)
      backlogBytes += waiter.requestBytes ?? 0
      lossCheck ??= waiter.lossCheck
    }
    // Allow extra time, because the probe may be queued behind all pending requests. End that time
    // as soon as the other members report a leader change, so that it delays no failover.
    let backlogMs = Math.min(backlogBytes / BACKLOG_BYTES_PER_MS, PROBE_TIMEOUT_MS)
    const isLost = backlogMs > LOSS_CHECK_MS && isOpen() ? lossCheck?.() : undefined
    // Also allow for this endpoint's own round trip, which may be much longer than the others'.
    const dueAt = Math.max(probedAt, health.uploadedAt) + 2 * health.roundTripMs
    const waitMs = Math.max(stepMs / 2, 2 * roundTripMs, dueAt - performance.now())
    let leftMs = waitMs + bytes / UPLOAD_BYTES_PER_MS
    for (; leftMs > 0 && isOpen(); leftMs -= stepMs) {
      // Start polling for a leader change early, so that the result is ready when the wait ends.
      if (leftMs <= stepMs + roundTripMs) isLost?.()
      await pause(Math.min(leftMs, stepMs))
    }
    for (; backlogMs > 0 && isOpen() && isLost?.() === false; backlogMs -= LOSS_CHECK_MS)
      await pause(LOSS_CHECK_MS)
    return isOpen()
  }

  /**
   * Notifies the waiters, except those that have made progress since the probe. Otherwise:
   * 1. An upload fills a slow link. A read behind it times out, and causes a redial.
   * 2. The handshake of the new connection waits behind the upload, so the channel is silent.
   * 3. The upload is cancelled, although it still moves on the old connection.
   */
  #declareSilent(channel: Channel, { waiters }: Waiting, probedAt: number): void {
    const health = this.#healthOf(channel)
    if (!health.isSilent)
      publish('failure', { endpoint: channel.endpoint, reason: UNRESPONSIVE_REASON })
    health.isSilent = true
    for (const [key, waiter] of waiters) {
      if ((waiter.progressAt ?? NEVER) > probedAt) continue
      waiters.delete(key)
      waiter.onSilent()
    }
  }

  /** Sends a health check, unless one is in flight. Resolves with whether it got a response. */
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
    // If the round trip has jumped, measure again to tell a distant member from a paused one.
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
