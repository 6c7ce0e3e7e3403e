/**
 * Decides when to renew a lease, and when its holder must consider it lost. Pure: the caller
 * provides the clock (ms). The holder counts the TTL from when it sent the request, and the server
 * from when it received the request, which is later. The holder also gives up slightly early,
 * because clocks drift and a busy process reacts late.
 */
import { TIMER_MS_MAX } from '../../base/timers.js'

export interface KeepAlive {
  readonly ttlMs: number
  /** When the holder must consider the lease lost. */
  readonly deadline: number
  readonly nextAt: number
}

/** Renew after a third of the TTL, which leaves time for two more attempts after two failures. */
const SHARE = 3
/** An attempt times out after a quarter of the TTL, to leave time for another member. */
const ATTEMPT_SHARE = 4
/**
 * With automatic renewal, the lease counts as lost when a twentieth of the TTL is left. A caller
 * that renews manually can do so until the end.
 */
const RESERVE_SHARE = 20
/** The pause between renewal attempts: a tenth of the TTL, up to a maximum. */
const RETRY_SHARE = 10
const RETRY_MS_MAX = 1_000

/** Returns the schedule after a renewal. `ttl` is in seconds. `byHand` turns off the margin. */
export function afterRenewal(ttl: number, sentAt: number, byHand = false): KeepAlive {
  const ttlMs = ttl * 1_000
  const deadline = sentAt + ttlMs - (byHand ? 0 : ttlMs / RESERVE_SHARE)
  return { ttlMs, deadline, nextAt: sentAt + ttlMs / SHARE }
}

/** Returns the schedule after a keep-alive response, or null if the lease no longer exists. */
export function afterResponse(ttl: number, sentAt: number): KeepAlive | null {
  return ttl > 0 ? afterRenewal(ttl, sentAt) : null
}

export function afterFailure(state: KeepAlive, now: number): KeepAlive {
  return { ...state, nextAt: now + Math.min(RETRY_MS_MAX, state.ttlMs / RETRY_SHARE) }
}

/** Returns the timeout of one renewal attempt, at most `most` ms. */
export function attemptMs({ ttlMs }: KeepAlive, most: number): number {
  return Math.min(most, ttlMs / ATTEMPT_SHARE)
}

export function isLost(state: KeepAlive, now: number): boolean {
  return now >= state.deadline
}

/** Returns the time until the next renewal. Very long leases renew early, at the timer limit. */
export function waitMs(state: KeepAlive, now: number): number {
  return Math.max(0, Math.min(state.nextAt - now, leftMs(state, now)))
}

/** Returns the time until the lease must be considered lost, limited to what a timer supports. */
export function leftMs({ deadline }: KeepAlive, now: number): number {
  return Math.min(deadline - now, TIMER_MS_MAX)
}
