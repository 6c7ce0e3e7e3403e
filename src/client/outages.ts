/**
 * Handles endpoints that accept connections but cannot serve. They are tried last and redialled,
 * since a load balancer leaves old connections open but routes new ones to a healthy member.
 */
import { Code, RpcError } from '../rpc/status.js'
import type { Channel } from '../rpc/types.js'
import { PROBE } from './liveness.js'
import type { Verdict } from './verdict.js'

/**
 * A shorter outage causes no redial. In an election every member reports that it has no leader, and
 * the handshakes of all clients would delay the failover.
 */
const REDIAL_MS_MIN = 1_000
/** The interval of redials doubles during an outage, up to this time. */
const REDIAL_MS_MAX = 3_000
/** Failures that are further apart belong to different outages. */
const OUTAGE_GAP_MS = 5_000
/** An endpoint that is used last gets a probe at this interval, while the client has calls. */
const PROBE_INTERVAL_MS = 2_000
const NEVER = Number.NEGATIVE_INFINITY

class Outage {
  since = NEVER
  failedAt = NEVER
  redialledAt = NEVER
  /** Null unless the endpoint is used last. */
  probeAt: number | null = null
}

export class Outages {
  readonly #outages = new WeakMap<Channel, Outage>()

  /** Records the result of a failed call or stream. Returns whether the endpoint is redialled. */
  note(channel: Channel, verdict: Verdict): boolean {
    const hasNoLeader = isLeaderless(verdict)
    const isUnavailable = verdict.type === 'Indeterminate' && verdict.code === Code.UNAVAILABLE
    // A lost connection is replaced in any case.
    if (!(hasNoLeader || isUnavailable) || channel.state !== 'ready') return false
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    if (now - outage.failedAt > OUTAGE_GAP_MS) outage.since = now
    outage.failedAt = now
    const isLasting = now - outage.since >= REDIAL_MS_MIN
    // "No leader" costs a call only a retry, but UNAVAILABLE leaves the outcome of a write unknown.
    if (isLasting || isUnavailable) outage.probeAt = now + PROBE_INTERVAL_MS
    const intervalMs = Math.min(outage.redialledAt - outage.since, REDIAL_MS_MAX)
    return isLasting && now - outage.redialledAt >= intervalMs && this.redial(channel)
  }

  /** Returns false if the endpoint was redialled a moment ago, or has no connection. */
  redial(channel: Channel): boolean {
    const [outage, now] = [this.#outageOf(channel), performance.now()]
    if (channel.redial === undefined || channel.state !== 'ready') return false
    if (now - outage.redialledAt < REDIAL_MS_MIN) return false
    outage.redialledAt = now
    channel.redial()
    return true
  }

  /** As `redial`, unless the connection has just received a byte. */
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
      // A proxy without this service rejects it with another code.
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
