/**
 * Keeps many clients that each wait for one request in one batch. Their next requests come one by
 * one, and would be spread over several indices, each of which costs every replica signatures and
 * syncs. So the primary waits for them briefly. It waits ever more rarely while that does not work.
 */
import type { Request } from '../../contract.js'
import type { Primary, State } from '../state.js'
import { clientOf } from './quota.js'

/** From the execution of a batch until the first of its clients has to be back. */
const REPLY_TICKS = 4
/**
 * The primary does not wait for the last share of the clients. One share has to return in each whole
 * tick from the first on, or slow clients would set the pace of the fast ones.
 */
const SHARE = 1 / 4
/** Batches that are not waited for: four times as many after a failure, half after a success. */
const SKIPPED_MAX = 255

export interface Lockstep {
  /** The clients of the last batch without a new request. Empty if the primary does not wait. */
  readonly awaited: Set<string>
  /** The number of its clients, and the ticks since it was executed. */
  clients: number
  ticks: number
  /** The size of `awaited` at the last tick. */
  awaitedBefore: number
  /** Batches that are not waited for, now and after the next failure. */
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

/** Returns whether the wait has ended now. */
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
