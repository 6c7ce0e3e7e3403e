/** Takes and releases locks. */

import { abortable, anySignal, onAbort, throwIfAborted } from '../abort.js'
import { invalid } from '../arguments.js'
import type { CallTimeout } from '../client.js'
import { checkOptions } from '../known-options.js'
import { type Bytes, toBytes } from '../kv.js'
import type { Calls } from './calls.js'
import { grantLease, Lease } from './lease.js'
import type { LockTurn } from './lock-queue.js'
import {
  awaitTurn,
  joinQueue,
  type LockContender,
  leaveQueue,
  predecessor,
  type QueuePosition,
  takeTicket,
  waitForKeyDeletion,
} from './wait-queue.js'

const TTL_S = 10
/** A holder starts to watch its key after this time, so that a brief hold needs no watch. */
const WATCH_DELAY_MS = 100

/** The options of a lock or a campaign. */
export interface HoldOptions {
  /** Seconds until others can take the lock after this process has failed. Default 10. */
  readonly ttl?: number
  /** The lease to attach the lock to. It outlives the lock. Default: a new lease. */
  readonly lease?: Lease
  /** Aborts the wait for the lock. */
  readonly signal?: AbortSignal
}

/** A position in a lock's wait queue, with its lease and a function that releases it. */
export interface HeldLock {
  readonly place: QueuePosition
  readonly lease: Lease
  /** Aborted when the lease is lost or the key is deleted. Default: the lease's signal. */
  readonly lost?: AbortSignal
  giveBack(): Promise<void>
}

/** Waits until the lock is held. */
export async function acquireLock(
  calls: Calls,
  name: string,
  value: Bytes,
  options: HoldOptions,
): Promise<HeldLock> {
  return (await enter(calls, { name, value: toBytes(value), waits: true }, options)).held
}

/** Acquires the lock if it is free. Returns null instead of waiting. */
export async function tryAcquireLock(
  calls: Calls,
  name: string,
  options: HoldOptions,
): Promise<HeldLock | null> {
  throwIfAborted(options.signal)
  if (options.lease?.turns?.isTaken(name) === true) return null
  const { held, isFirst } = await enter(calls, { name, value: '', waits: false }, options)
  if (isFirst) return held
  await held.giveBack()
  return null
}

/** Joins the lock's wait queue, and leaves it again if anything fails. */
async function enter(
  calls: Calls,
  { name, value, waits }: Pick<LockContender, 'name' | 'value'> & { readonly waits: boolean },
  { ttl = TTL_S, lease: given, signal }: HoldOptions,
): Promise<{ readonly held: HeldLock; readonly isFirst: boolean }> {
  throwIfAborted(signal)
  // Reject objects and null: they convert to the same few strings, and so would share a lock.
  if (name == null || String(name) === '[object Object]') throw invalid('a name', 'a string', name)
  if (given !== undefined && given?.lost === undefined)
    throw invalid('lease', 'what client.lease() returns', given)
  const lease = given ?? (await grantLease(calls, ttl, { signal }))
  let turn: LockTurn | null = null
  let line: LockContender | null = null
  let place: QueuePosition | null = null
  const giveBack = async () => {
    if (given === undefined) return lease.revoke()
    if (turn === null || turn.isPassedOn()) return
    try {
      // Join again to find our position: an attempt whose response was lost may have created it.
      if (line !== null) {
        place ??= await joinQueue(calls, line)
        await leaveQueue(calls, place, turn.isPassedOn)
      }
      turn.close()
    } finally {
      // After a failure the key may still exist. The next local acquisition reuses it.
      turn.end()
    }
  }
  const { signal: waiting, detach } = anySignal(signal, lease.lost)
  try {
    if (given !== undefined) turn = await given.turns.take(name, waiting)
    const ticket = given === undefined ? null : await takeTicket(calls, { name, lease }, waiting)
    line = { name, lease, value, ticket }
    place = await joinQueue(calls, line, waiting)
    if (waits) await awaitTurn(calls, place, waiting)
    const isFirst = waits || (await predecessor(calls, place, waiting)) === null
    waiting.throwIfAborted()
    const held = { place, lease, giveBack }
    return { held: isFirst ? watched(calls, held, given === undefined) : held, isFirst }
  } catch (error) {
    // Stop renewing only a lease that was granted here, since the caller's may hold other keys. The
    // lock's key is deleted below, or expires with the lease.
    if (given === undefined) lease.release()
    await giveBack().catch(() => {})
    throw error
  } finally {
    detach()
  }
}

/** Watches the holder's key. Any client may delete it, which hands the lock to the next waiter. */
function watched(calls: Calls, held: HeldLock, ownsLease: boolean): HeldLock {
  const { place, lease } = held
  const { released, isRenewed } = Lease.lifeOf(lease)
  if (released.aborted) return held
  const [deleted, watching] = [new AbortController(), new AbortController()]
  const watch = async (): Promise<void> => {
    const error = await waitForKeyDeletion(calls, place, {
      signal: watching.signal,
      isBackground: !isRenewed,
    })
    if (watching.signal.aborted) return
    stop()
    if (ownsLease) lease.release()
    deleted.abort(error)
  }
  // If the cluster rejects the watch, only the loss of the lease is reported.
  const timer = setTimeout(() => watch().catch(stop), WATCH_DELAY_MS).unref()
  const stop = (): void => {
    clearTimeout(timer)
    forget()
    watching.abort('stopped')
  }
  const forget = onAbort(released, stop)
  const { signal: lost, detach } = anySignal(lease.lost, deleted.signal)
  const giveBack = (): Promise<void> => {
    stop()
    return held.giveBack().finally(detach)
  }
  return { place, lease, giveBack, lost }
}

/**
 * Releases the lock, and stops waiting for the result when the signal is aborted. The release is
 * sent even if the signal is already aborted, or the lease would be renewed forever.
 */
export function releaseLock(held: HeldLock, signal: AbortSignal | undefined): Promise<void> {
  const given = held.giveBack()
  given.catch(() => {})
  return abortable(signal, () => given)
}

/**
 * A lock with a fencing token. It excludes other holders of the same name, including those of
 * etcdctl's `lock`.
 */
export class Lock {
  readonly #held: HeldLock

  constructor(held: HeldLock) {
    this.#held = held
  }

  /**
   * The fencing token: the revision that created the lock's key. It grows with each new holder. A
   * store that remembers the greatest token it has seen can reject writes of earlier holders.
   */
  get token(): number {
    return this.#held.place.revision
  }

  /** The holder's key. It is deleted when the lock is released or its lease expires. */
  get key(): string {
    return this.#held.place.key
  }

  /** Aborted when the lock is or may be lost, e.g. its key is deleted. Stop all work at once. */
  get lost(): AbortSignal {
    return this.#held.lost ?? this.#held.lease.lost
  }

  /**
   * Releases the lock. If the outcome is unknown, the key stays until the lease expires or is used
   * to lock this name again. `signal` cancels only the wait, not the request.
   */
  release(options?: Pick<CallTimeout, 'signal'>): Promise<void> {
    checkOptions('release', options, 'signal')
    return releaseLock(this.#held, options?.signal)
  }

  /** Releases the lock at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }
}
