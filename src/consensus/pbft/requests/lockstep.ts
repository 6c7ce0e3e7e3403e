/**
 * Keeps closed-loop clients (one request in flight each) together in one batch. Their next requests
 * arrive one by one, and would be spread over several indices, each of which costs every replica
 * signatures and syncs. So the primary waits briefly for them, and backs off if that fails.
 */
import type { Request } from '../../contract.js'
import type { Primary, State } from '../state.js'
import { clientOf } from './quota.js'

/** After a batch is executed, the primary waits this long for its first client's next request. */
const REPLY_TICKS = 4
/**
 * The primary does not wait for this last fraction of a batch's clients. After the first client has
 * sent again, this fraction must follow in each tick, or slow clients would set the pace.
 */
const SHARE = 1 / 4
/**
 * The most batches proposed without waiting for clients. It is a backoff: the count quadruples when
 * a wait times out, and halves when a wait succeeds.
 */
const SKIPPED_MAX = 255

export interface Lockstep {
  /** The last batch's clients that have not sent again. Empty if the primary is not waiting. */
  readonly awaited: Set<string>
  /** The number of clients in the last batch, and the ticks since it was executed. */
  clients: number
  ticks: number
  /** The size of `awaited` at the last tick. */
  awaitedBefore: number
  /** How many more batches skip waiting for clients: now, and after the next timed-out wait. */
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

export function isAwaitingClients({ awaited, clients }: Lockstep): boolean {
  return awaited.size > SHARE * clients
}

/** Starts waiting for the next requests of the clients whose requests were just proposed. */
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
  // Do not wait for pipelining clients: they send regardless of replies, so they never line up.
  if (awaited.size < (1 - SHARE) * requests.length) giveUp(lockstep)
}

/** Called when a request enters the primary's queue, whose client is then no longer awaited. */
export function onQueued({ lockstep }: Primary, request: Request): void {
  if (!isAwaitingClients(lockstep)) return
  lockstep.awaited.delete(clientOf(request) ?? '')
  if (!isAwaitingClients(lockstep)) lockstep.skippedNext >>= 1
}

/** Returns true if the primary's wait for the last batch's clients has just timed out. */
export function tickLockstep(s: State): boolean {
  const p = s.primary
  if (p === null || !isAwaitingClients(p.lockstep) || s.lastExecuted < p.lastProposed) return false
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
