/**
 * Keeps closed-loop clients (one request in flight each) together in one batch. Their next requests
 * arrive one by one, and would be spread over several indices, each of which costs every replica
 * signatures and syncs. So the primary waits briefly for them, and backs off if that fails.
 */
import type { Request } from '../../contract.js'
import type { Primary, State } from '../state.js'
import { clientOf } from './quota.js'

/** The time from a batch's execution until the first of its clients must have sent again. */
const REPLY_TICKS = 4
/**
 * The primary does not wait for this last fraction of the clients. Once the first is back, this
 * fraction must return in each tick, or slow clients would set the pace of the fast ones.
 */
const SHARE = 1 / 4
/** The most batches that skip the wait. The count quadruples on failure, halves on success. */
const SKIPPED_MAX = 255

export interface Lockstep {
  /** The clients of the last batch without a new request. Empty if the primary does not wait. */
  readonly awaited: Set<string>
  /** The number of clients in that batch, and the ticks since it was executed. */
  clients: number
  ticks: number
  /** The size of `awaited` at the last tick. */
  awaitedBefore: number
  /** How many of the next batches skip the wait, now and after the next failure. */
  skippedLeft: number
  skippedNext: number
}

export function newLockstep(): Lockstep {
  return {
    awaited: new Set(),
    clients: 0,
    ticks: 0,
    awaitedBefore: 0,
    skippedLeft: 0,
    skippedNext: 0,
  }
}

export function isAwaiting({ awaited, clients }: Lockstep): boolean {
  return awaited.size > SHARE * clients
}

/** The primary has proposed these requests. */
export function awaitClients(s: State, { lockstep }: Primary, requests: readonly Request[]): void {
  const { awaited } = lockstep
  awaited.clear()
  if (lockstep.skippedLeft > 0) {
    lockstep.skippedLeft--
    return
  }
  if (requests.length < s.options.lockstepClientsMin) return
  for (const request of requests) awaited.add(clientOf(request) ?? '')
  lockstep.clients = awaited.size
  lockstep.ticks = 0
  lockstep.awaitedBefore = awaited.size
  // Clients with several requests do not wait for their replies, and nothing keeps them together.
  if (awaited.size < (1 - SHARE) * requests.length) giveUp(lockstep)
}

/** The request is new in the primary's queue. */
export function onQueued({ lockstep }: Primary, request: Request): void {
  if (!isAwaiting(lockstep)) return
  lockstep.awaited.delete(clientOf(request) ?? '')
  if (!isAwaiting(lockstep)) lockstep.skippedNext >>= 1
}

/** Returns true if the wait has just timed out. */
export function tickLockstep(s: State): boolean {
  const p = s.primary
  if (p === null || !isAwaiting(p.lockstep) || s.lastExecuted < p.lastProposed) return false
  const { lockstep } = p
  const { awaited, awaitedBefore, clients } = lockstep
  lockstep.awaitedBefore = awaited.size
  const isInTime =
    awaitedBefore === clients
      ? awaited.size < clients || ++lockstep.ticks < REPLY_TICKS
      : awaitedBefore - awaited.size >= SHARE * clients
  if (!isInTime) giveUp(lockstep)
  return !isInTime
}

function giveUp(lockstep: Lockstep): void {
  lockstep.awaited.clear()
  lockstep.skippedLeft = lockstep.skippedNext
  lockstep.skippedNext = Math.min(4 * lockstep.skippedNext + 1, SKIPPED_MAX)
}
