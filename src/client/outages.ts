/**
 * Handles endpoints that accept connections but cannot serve. They are tried last and redialled,
 * since a load balancer leaves old connections open but routes new ones to a healthy member.
 */
import { Code, RpcError } from '../rpc/status.js'
import type { Channel } from '../rpc/types.js'
import { PROBE } from './liveness.js'
import type { Verdict } from './verdict.js'

/**
 * The minimum duration of an outage before a redial. During an election every member reports that
 * it has no leader, and new handshakes by all clients would delay the failover.
 */
const REDIAL_MS_MIN = 1_000
/** The interval of redials doubles during an outage, up to this time. */
const REDIAL_MS_MAX = 3_000
/** Failures that are further apart belong to different outages. */
const OUTAGE_GAP_MS = 5_000
/** The interval of probes to an endpoint that is tried last, while the client makes calls. */
const PROBE_INTERVAL_MS = 2_000
/** A connection that receives bytes is redialled once requests that need the leader wait this long. */
const UNSERVED_MS = 3_000
/** The pause after the first such redial, and after later ones: the cause may be an overload. */
const UNSERVED_PAUSE_MS = { first: 9_000, later: 30_000 } as const
/** The cap on the time that a member gets to respond after it has proved to be merely slow. */
const SLOW_MS_MAX = 10_000
const NEVER = Number.NEGATIVE_INFINITY

class Outage {
  since = NEVER
  failedAt = NEVER
  redialledAt = NEVER
  /** When the latest request that needs the leader was sent. */
  requestedAt = NEVER
  /** When the first such request was sent since one last succeeded. Null if none was sent. */
  unservedSince: number | null = null
  /**
   * The end of the pause after a redial for unserved requests. During the pause, a timeout causes a
   * redial only if the connection receives no bytes at all.
   */
  pausedUntil = NEVER
  /** How long requests may go unserved without any redial, because the member is slow. */
  slowMs = 0
  /** When the next probe is due. Null unless the endpoint is tried last. */
  probeAt: number | null = null
  readonly onRedial = new Set<() => void>()
}

export class Outages {
  readonly #outages = new WeakMap<Channel, Outage>()

  /** Records the result of a failed call or stream, and redials in an outage. */
  note(channel: Channel, verdict: Verdict): void {
    const hasNoLeader = isLeaderless(verdict)
    const isUnavailable = verdict.type === 'Indeterminate' && verdict.code === Code.UNAVAILABLE
    // Only an open connection needs a redial. A lost connection is replaced anyway.
    if (!(hasNoLeader || isUnavailable) || channel.state !== 'ready') return
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    if (now - outage.failedAt > OUTAGE_GAP_MS) outage.since = now
    outage.failedAt = now
    const isLasting = now - outage.since >= REDIAL_MS_MIN
    // Try the endpoint last from now on. UNAVAILABLE counts at once, because it leaves the outcome
    // of a write unknown, whereas "no leader" only costs a retry.
    if (isLasting || isUnavailable) outage.probeAt = now + PROBE_INTERVAL_MS
    const intervalMs = Math.min(outage.redialledAt - outage.since, REDIAL_MS_MAX)
    if (isLasting && now - outage.redialledAt >= intervalMs) this.redial(channel)
  }

  /** Replaces the connection. Returns false if there is none, or it was replaced a moment ago. */
  redial(channel: Channel): boolean {
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    if (channel.redial === undefined || channel.state !== 'ready') return false
    if (now - outage.redialledAt < REDIAL_MS_MIN) return false
    outage.redialledAt = now
    channel.redial()
    for (const listener of [...outage.onRedial]) listener()
    return true
  }

  /** Calls `listener` after each redial of the channel, until the returned function is called. */
  onRedial(channel: Channel, listener: () => void): () => void {
    const { onRedial } = this.#outageOf(channel)
    onRedial.add(listener)
    return () => onRedial.delete(listener)
  }

  /** Records that a request which needs the leader is sent now. Returns the time. */
  requested(channel: Channel): number {
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    if (outage.unservedSince === null || now - outage.requestedAt > UNSERVED_PAUSE_MS.later)
      outage.unservedSince = now
    outage.requestedAt = now
    return now
  }

  /** Records that a request which needs the leader has succeeded. */
  served(channel: Channel, sentAt: number): void {
    const outage = this.#outageOf(channel)
    outage.unservedSince = null
    // A response on a replaced connection shows that the redial was needless. Allow for that
    // latency until responses are fast again, or each slow call would cause a redial.
    if (sentAt < outage.redialledAt || outage.slowMs >= REDIAL_MS_MIN)
      outage.slowMs = Math.min(2 * (performance.now() - sentAt), SLOW_MS_MAX)
  }

  /**
   * Handles a timeout. Replaces the connection if it receives no byte, or no response that needs the
   * leader. Received bytes alone prove no service:
   * 1. A member hears the leader, but cannot send to it. The balancer drops that member.
   * 2. The member still delivers watch events, and responds to pings and serializable reads.
   * 3. Every write on the connection times out.
   */
  redialIfQuiet(channel: Channel): void {
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    const { unservedSince, redialledAt, pausedUntil } = outage
    if (unservedSince !== null && now - unservedSince < outage.slowMs) return
    if (now - (channel.heardAt ?? now) >= REDIAL_MS_MIN) return void this.redial(channel)
    const unservedMs = now - Math.max(unservedSince ?? now, redialledAt)
    if (unservedMs < UNSERVED_MS || now < pausedUntil || !this.redial(channel)) return
    const { first, later } = UNSERVED_PAUSE_MS
    outage.pausedUntil = now + (now - pausedUntil > later ? first : later)
  }

  /** Whether the endpoint is tried last. This lasts until it responds to a probe. */
  isUsedLast(channel: Channel): boolean {
    const outage = this.#outages.get(channel)
    if (outage === undefined || outage.probeAt === null) return false
    if (performance.now() >= outage.probeAt) void this.#probe(channel, outage)
    return true
  }

  async #probe(channel: Channel, outage: Outage): Promise<void> {
    const probeAt = performance.now() + PROBE_INTERVAL_MS
    outage.probeAt = probeAt
    try {
      await channel.unary(PROBE, null, { timeoutMs: PROBE_INTERVAL_MS, isBackground: true })
    } catch (error) {
      // Other codes count as healthy, because a proxy may not offer the health service.
      const code = error instanceof RpcError ? error.code : Code.UNAVAILABLE
      if (code === Code.DEADLINE_EXCEEDED) return
      if (code === Code.UNAVAILABLE) return void this.redial(channel)
    }
    if (outage.probeAt === probeAt) outage.probeAt = null
  }

  #outageOf(channel: Channel): Outage {
    const outage = this.#outages.get(channel) ?? new Outage()
    this.#outages.set(channel, outage)
    return outage
  }
}

/** Whether the member knows no leader, or serves no requests at all. */
export function isLeaderless(verdict: Verdict): boolean {
  return verdict.type === 'NotLeader' && verdict.leader === null && verdict.isLeaderHidden !== true
}
