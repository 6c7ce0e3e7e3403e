/**
 * The Raft client's protection against its own backlog (docs/internals/overload.md#clients).
 * Without it:
 * 1. The application starts commands faster than they complete, and they queue in the transport.
 * 2. Each command reaches the leader just before its deadline.
 * 3. The link and the cluster stay busy, but no command succeeds.
 */
import { PROBE_BYTES_MAX } from './retry.js'

/** The throughput is measured over this time. Without a result in it, the cluster has an outage. */
const PERIOD_MS = 1_000
/** The send window holds the throughput of this many periods: more than a node's window of one. */
const WINDOW_PERIODS = 1.5
/** The minimum send window, which is large enough not to slow a new client's first burst. */
const WINDOW_BYTES_MIN = 4 * 1024 * 1024
/** While shedding, a command waits for at most this fraction of its timeout. */
const TIMEOUT_SHARE = 1 / 2

export interface Pacing {
  /** The bytes of the commands that succeeded since `periodAt`, and in the period before it. */
  bytes: number
  previousBytes: number
  periodAt: number
  succeededAt: number
  /** When a command last timed out or was shed, while others succeeded. */
  missedAt: number
  /** The timeout of the last command that timed out. Commands with longer ones can wait longer. */
  missedTimeoutMs: number
}

interface Timed {
  readonly timeoutMs: number
  readonly deadline: number
}

export function newPacing(): Pacing {
  const never = -PERIOD_MS
  return {
    bytes: 0,
    previousBytes: 0,
    periodAt: never,
    succeededAt: never,
    missedAt: never,
    missedTimeoutMs: 0,
  }
}

export function succeeded(p: Pacing, bytes: number, now: number): void {
  if (now - p.periodAt >= PERIOD_MS) {
    p.previousBytes = now - p.succeededAt < PERIOD_MS ? p.bytes : 0
    p.bytes = 0
    p.periodAt = now
  }
  p.bytes += bytes
  p.succeededAt = now
}

/** Whether a command needs space in the send window. Small ones, such as keep-alives, do not. */
export function isPaced(command: Uint8Array): boolean {
  return command.length > PROBE_BYTES_MAX
}

export function windowBytes(p: Pacing): number {
  return Math.max(WINDOW_BYTES_MIN, WINDOW_PERIODS * Math.max(p.bytes, p.previousBytes))
}

/** Starts shedding, unless the cluster has an outage, which says nothing about its capacity. */
export function timedOut(p: Pacing, { timeoutMs }: Timed, now: number): void {
  if (now - p.succeededAt >= PERIOD_MS) return
  p.missedAt = now
  p.missedTimeoutMs = timeoutMs
}

export function isShedding(p: Pacing, now: number): boolean {
  return now - Math.min(p.missedAt, p.succeededAt) < PERIOD_MS
}

/** Whether a waiting command has too little time left to be worth sending during an overload. */
export function isStale(p: Pacing, { timeoutMs, deadline }: Timed, now: number): boolean {
  return deadline - now < TIMEOUT_SHARE * Math.min(timeoutMs, p.missedTimeoutMs)
}
