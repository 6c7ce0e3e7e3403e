/**
 * The Raft client's protection against its own backlog (docs/internals/overload.md#clients).
 * Without it:
 * 1. The application starts commands faster than they complete, and they queue in the transport.
 * 2. Each command reaches the leader just before its deadline.
 * 3. The link and the cluster stay busy, but no command succeeds.
 *
 * It acts only after a timeout. A permanent window would slow bursts, and reorder a stream.
 */
import { PROBE_BYTES_MAX } from './retry.js'
import type { ClientState, Misses, Operation, Pacing } from './state.js'

/** The throughput is measured over this time. Without a success in it, the cluster has an outage. */
export const PERIOD_MS = 1_000
/**
 * The bytes in flight are limited to what succeeds in this many periods. A node admits about one
 * period of work, so a smaller window would leave its capacity unused.
 */
export const WINDOW_PERIODS = 1.5
const WINDOW_BYTES_MIN = 4 * 1024 * 1024
/** An overload lasts if commands have kept missing their deadlines for this long. */
const LASTING_MS = 700
/** While shedding, a command is sent only if this fraction of its timeout is left. */
const TIMEOUT_SHARE = 1 / 2

export function succeeded(p: Pacing, bytes: number, now: number): void {
  if (now - p.periodAt >= PERIOD_MS) {
    p.previousBytes = now - p.succeededAt < PERIOD_MS ? p.bytes : 0
    p.bytes = 0
    p.periodAt = now
  }
  p.bytes += bytes
  p.succeededAt = now
}

/** Starts pacing if there is a backlog. An outage says nothing about the capacity. */
export function timedOut(c: ClientState, { timeoutMs }: Operation): void {
  const { pacing: p, now } = c
  const isFirst = !isPacing(p, now)
  if ((isFirst && now - p.succeededAt >= PERIOD_MS) || !hasBacklog(c)) return
  if (isFirst) p.firstMissedAt = now
  p.missedAt = now
  p.missedTimeoutMs = timeoutMs
}

function hasBacklog({ queue, underWay, pacing }: ClientState): boolean {
  let bytes = 0
  for (const { kind, payload } of underWay.values()) if (kind !== 'query') bytes += payload.length
  return queue.length > 0 || bytes > windowBytes(pacing)
}

/** Successes can pause for up to a timeout, while the transport delivers its stale commands. */
export function isPacing(p: Pacing, now: number): boolean {
  return now - p.missedAt < PERIOD_MS && now - p.succeededAt < p.missedTimeoutMs
}

export function isShedding(p: Pacing, now: number): boolean {
  return isPacing(p, now) && isLasting(p)
}

/**
 * Only a lasting overload justifies shedding. The backlog of an outage or a burst also begins with
 * timeouts, but they end soon, and the commands behind them can still succeed.
 */
export function isLasting({ firstMissedAt, missedAt }: Misses): boolean {
  return missedAt - firstMissedAt >= LASTING_MS
}

/**
 * Whether a waiting command has too little time left to be worth sending. A caller with a longer
 * timeout than the expired one needs no more time than that one did.
 */
export function isStale(p: Pacing, { timeoutMs, deadline }: Operation, now: number): boolean {
  return deadline - now < TIMEOUT_SHARE * Math.min(timeoutMs, p.missedTimeoutMs)
}

/**
 * Returns a function that takes a command's share of the send window, or returns false if that is
 * full. Timeouts within the same power of two share a window. With one window for all, a bulk load
 * with a long timeout would make every other command expire behind it.
 */
export function sendWindow(p: Pacing, underWay: Iterable<Operation>): (one: Operation) => boolean {
  const inFlightBytes = new Map<number, number>()
  const take = ({ timeoutMs, payload }: Operation, bytesMax: number): boolean => {
    const group = Math.clz32(timeoutMs)
    const bytes = inFlightBytes.get(group) ?? 0
    if (bytes >= bytesMax) return false
    inFlightBytes.set(group, bytes + payload.length)
    return true
  }
  const bytesMax = windowBytes(p)
  for (const one of underWay) if (one.kind !== 'query' && one.attempt !== null) take(one, bytesMax)
  return (one) => one.payload.length <= PROBE_BYTES_MAX || take(one, bytesMax)
}

function windowBytes(p: Pacing): number {
  return Math.max(WINDOW_BYTES_MIN, WINDOW_PERIODS * Math.max(p.bytes, p.previousBytes))
}
