/**
 * Limits the requests that wait for their execution, with a fair quota for each client
 * (base/fair-quota.ts). Requests that were answered already are charged to one common quota instead
 * of their client's:
 * 1. A faulty replica keeps old requests of a client and forwards them again, faster than they are
 *    executed.
 * 2. Charged to the client, they would use up its quota.
 * 3. All new requests of that client would be rejected for as long as the faulty replica continues.
 */

import { addUsage, fitsFairQuota, NO_USAGE, removeUsage } from '../../../base/fair-quota.js'
import { latin1Decode } from '../../../base/latin1.js'
import { keepNewest } from '../../../base/oldest.js'
import { PRINCIPAL_BYTES, sessionKey } from '../../auth.js'
import type { Request } from '../../contract.js'
import { sizeOf } from '../../request-size.js'
import type { State, Waiting } from '../state.js'

/** The payer of requests that were answered already. No client's key is this short. */
const ANSWERED = ''

export function fitsQuota(s: State, request: Request): boolean {
  const { waitingRequestsMax, waitingBytesMax } = s.options
  return fitsFairQuota(sizeOf(request), {
    max: { pieces: waitingRequestsMax, bytes: waitingBytesMax },
    all: { pieces: s.waiting.size, bytes: s.waitingBytes },
    own: () => {
      const payer = payerOf(s, request)
      return payer === null ? null : (s.waitingOf.get(payer) ?? NO_USAGE)
    },
  })
}

/**
 * Counts a request that begins to wait. Returns whose quota it uses, or null if the client is
 * unknown.
 */
export function chargeQuota(s: State, request: Request): string | null {
  const bytes = sizeOf(request)
  s.waitingBytes += bytes
  const payer = payerOf(s, request)
  if (payer !== null) addUsage(s.waitingOf, payer, bytes)
  return payer
}

/** Counts down a request that no longer waits. */
export function releaseQuota(s: State, { request, payer }: Waiting): void {
  const bytes = sizeOf(request)
  s.waitingBytes -= bytes
  if (payer !== null) removeUsage(s.waitingOf, payer, bytes)
}

function payerOf(s: State, request: Request): string | null {
  const client = clientOf(request)
  return client !== null && isAnswered(s, request) ? ANSWERED : client
}

/** Whether its client has acknowledged the answer, in a request that it signed. */
function isAnswered(s: State, request: Request): boolean {
  return request.seq <= (s.answered.get(sessionKey(request)) ?? 0)
}

/**
 * Returns the requests whose clients wait for an answer. The others may all come from a faulty
 * replica, so the primary need not execute them in time.
 */
export function unanswered(s: State): Waiting[] {
  return [...s.waiting.values()].filter(isUnanswered)
}

export function isUnanswered({ payer }: Waiting): boolean {
  return payer !== ANSWERED
}

/**
 * Remembers up to which request a client has acknowledged its answers, as stated in an executed
 * request.
 */
export function recordAnswered(s: State, request: Request): void {
  const { session, ackedThrough } = request
  // Requests that open a session belong to none, and each has a number of its own.
  if (session === 0 || ackedThrough === 0) return
  const key = sessionKey(request)
  if (ackedThrough <= (s.answered.get(key) ?? 0)) return
  s.answered.set(key, ackedThrough)
  keepNewest(s.answered, s.options.sessionsMax)
}

/** Drops all waiting requests. */
export function clearWaiting(s: State): void {
  s.waiting.clear()
  s.waitingOf.clear()
  s.waitingBytes = 0
}

/** Returns the client's key, or null if requests are not signed. */
export function clientOf({ auth }: Request): string | null {
  if (auth === undefined || auth.length < PRINCIPAL_BYTES) return null
  return latin1Decode(auth, 0, PRINCIPAL_BYTES)
}
