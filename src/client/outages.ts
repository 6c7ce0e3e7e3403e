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
const NEVER = Number.NEGATIVE_INFINITY

class Outage {
  since = NEVER
  failedAt = NEVER
  redialledAt = NEVER
  /** When the next probe is due. Null unless the endpoint is tried last. */
  probeAt: number | null = null
}

export class Outages {
  readonly #outages = new WeakMap<Channel, Outage>()

  /** Records the result of a failed call or stream. Returns whether the endpoint is redialled. */
  note(channel: Channel, verdict: Verdict): boolean {
    const hasNoLeader = isLeaderless(verdict)
    const isUnavailable = verdict.type === 'Indeterminate' && verdict.code === Code.UNAVAILABLE
    // Only an open connection needs a redial. A lost connection is replaced anyway.
    if (!(hasNoLeader || isUnavailable) || channel.state !== 'ready') return false
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    if (now - outage.failedAt > OUTAGE_GAP_MS) outage.since = now
    outage.failedAt = now
    const isLasting = now - outage.since >= REDIAL_MS_MIN
    // Try the endpoint last from now on. UNAVAILABLE counts at once, because it leaves the outcome
    // of a write unknown, whereas "no leader" only costs a retry.
    if (isLasting || isUnavailable) outage.probeAt = now + PROBE_INTERVAL_MS
    const intervalMs = Math.min(outage.redialledAt - outage.since, REDIAL_MS_MAX)
    return isLasting && now - outage.redialledAt >= intervalMs && this.redial(channel)
  }

  /** Replaces the connection. Returns false if there is none, or it was replaced a moment ago. */
  redial(channel: Channel): boolean {
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    if (channel.redial === undefined || channel.state !== 'ready') return false
    if (now - outage.redialledAt < REDIAL_MS_MIN) return false
    outage.redialledAt = now
    channel.redial()
    return true
  }

  /** Replaces the connection, unless it has recently received a byte. Returns whether it did. */
  redialIfQuiet(channel: Channel): boolean {
    const now = performance.now()
    return now - (channel.heardAt ?? now) >= REDIAL_MS_MIN && this.redial(channel)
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
