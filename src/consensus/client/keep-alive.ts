/**
 * Decides when to renew a lease, and when its holder must consider it lost. Pure: the caller
 * provides the clock (ms). The holder counts from when it sent the answered request, the server
 * from when it received it. That is later, and the holder stops a little before its time is over,
 * because clocks differ and a busy process notices late.
 */
import { TIMER_MS_MAX } from '../../base/timers.js'

export interface KeepAlive {
  readonly ttlMs: number
  /** When the holder must consider the lease lost. */
  readonly deadline: number
  readonly nextAt: number
}

/**
 * The lease is renewed after a third of its time. After two failed attempts there is time for two
 * more.
 */
const SHARE = 3
/** The longest attempt is a quarter of the time, so that there is time for another member. */
const ATTEMPT_SHARE = 4
/**
 * The holder of a lease that is renewed for it stops when a twentieth of the time is left. A
 * caller that renews its lease itself can do so until the end.
 */
const RESERVE_SHARE = 20
/** Pause between attempts: a tenth of the time, up to a maximum. */
const RETRY_SHARE = 10
const RETRY_MS_MAX = 1_000

/** `ttl` in seconds, as reported by the server. `byHand`: the caller renews the lease itself. */
export function kept(ttl: number, sentAt: number, byHand = false): KeepAlive {
  const ttlMs = ttl * 1_000
  const deadline = sentAt + ttlMs - (byHand ? 0 : ttlMs / RESERVE_SHARE)
  return { ttlMs, deadline, nextAt: sentAt + ttlMs / SHARE }
}

/** Returns null if the server does not know the lease any more. */
export function answered(ttl: number, sentAt: number): KeepAlive | null {
  return ttl > 0 ? kept(ttl, sentAt) : null
}

export function failed(state: KeepAlive, now: number): KeepAlive {
  return { ...state, nextAt: now + Math.min(RETRY_MS_MAX, state.ttlMs / RETRY_SHARE) }
}

/** Returns the timeout of an attempt, at most `most`. */
export function attemptMs({ ttlMs }: KeepAlive, most: number): number {
  return Math.min(most, ttlMs / ATTEMPT_SHARE)
}

export function isLost(state: KeepAlive, now: number): boolean {
  return now >= state.deadline
}

/**
 * Returns the time until the next renewal. Leases of months are renewed more often than necessary.
 */
export function waitMs(state: KeepAlive, now: number): number {
  return Math.max(0, Math.min(state.nextAt - now, leftMs(state, now)))
}

/** Returns the time until the lease must be considered lost, limited to what a timer supports. */
export function leftMs({ deadline }: KeepAlive, now: number): number {
  return Math.min(deadline - now, TIMER_MS_MAX)
}
