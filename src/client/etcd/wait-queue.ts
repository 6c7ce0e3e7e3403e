/**
 * The wait queue of a lock or an election. It follows etcd's own recipes, so both kinds of client
 * exclude each other. Each waiter creates a key, attached to its lease, under a common prefix. The
 * key with the lowest create revision holds the lock.
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import type { RangeResponse, TxnResponse } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { ClientError, CompactedError } from '../errors.js'
import type { Bytes } from '../kv.js'
import { toBytes } from '../kv.js'
import type { Calls } from './calls.js'
import { type Lease, leaseIdInHex } from './lease.js'
import { TXN } from './methods.js'
import { compare, op, Txn } from './txn.js'
import { type InternalWatchOptions, Watch } from './watch.js'

/** How long to wait after a failed read of the lock holder's key, before reading it again. */
const RECHECK_MS = 1_000

export interface QueuePosition {
  /** The lock's or election's name, followed by a slash. */
  readonly prefix: string
  readonly key: string
  /** The create revision of the key. It grows with each new holder of the lock. */
  readonly revision: number
  /**
   * The key's last known mod revision. Writes are conditional on it, so a delayed request, which
   * carries an older revision, has no effect.
   */
  written: number
  readonly ticket: Ticket | null
}

/** A guard key that stops a delayed request from rejoining a lock's queue. See `takeTicket`. */
export interface Ticket {
  readonly key: string
  readonly revision: number
}

export interface LockContender {
  readonly name: string
  readonly lease: Lease
  readonly value: Bytes
  /** Null if the lease is revoked on leaving the queue, which makes a guard key unnecessary. */
  readonly ticket: Ticket | null
}

/**
 * Creates a guard key (ticket) for one acquisition of a lock whose lease outlives the acquisition.
 * A delayed request to join the queue could execute after the client has left, and would hold the
 * lock unnoticed. So that request is conditional on the ticket, which is deleted on leaving.
 */
export async function takeTicket(
  calls: Calls,
  { name, lease }: Pick<LockContender, 'name' | 'lease'>,
  signal?: AbortSignal,
): Promise<Ticket> {
  // The key lies outside the queue's prefix, but in a range that the lock's users may write.
  const key = `${name}.tickets/${leaseIdInHex(lease.id)}/${randomUUID()}`
  const create = txn(calls, signal)
    .if(compare.createRevision(key, '=', 0))
    .success(op.put(key, '', { lease: lease.id }))
    .failure(op.get(key))
  const response = await create.commit().catch(async (error: unknown) => {
    // Delete the ticket: it may have been created anyway, and would last as long as the lease.
    const remove = txn(calls).success(op.delete(key))
    await remove.commit().catch(() => {})
    throw error
  })
  const [kv] = rangeOf(response)?.kvs ?? []
  return { key, revision: kv?.createRevision ?? response.header?.revision ?? 0 }
}

/** Joins the end of the queue. A retry after an unknown outcome finds the existing position. */
export async function joinQueue(
  calls: Calls,
  line: LockContender,
  signal?: AbortSignal,
): Promise<QueuePosition> {
  const { ticket } = line
  const prefix = `${line.name}/`
  const key = prefix + leaseIdInHex(line.lease.id)
  const valid = ticket === null ? [] : [compare.createRevision(ticket.key, '=', ticket.revision)]
  const create = txn(calls, signal)
    .if(compare.createRevision(key, '=', 0), ...valid)
    .success(op.put(key, line.value, { lease: line.lease.id }))
    .failure(op.get(key))
  const response = await create.commit()
  const revision = response.header?.revision ?? 0
  if (response.succeeded) return { prefix, key, revision, written: revision, ticket }
  const [kv] = rangeOf(response)?.kvs ?? []
  if (kv === undefined) throw gone({ key })
  const place = { prefix, key, revision: kv.createRevision, written: kv.modRevision, ticket }
  // Rewrite the key, so that a delayed request to delete it has no effect.
  if (ticket !== null || !isSame(line.value, kv.value))
    await writeQueueKey(calls, place, line.lease, line)
  return place
}

/** Changes the value of a waiter's key. Throws `LeaseLost` if the key was deleted. */
export async function writeQueueKey(
  calls: Calls,
  place: QueuePosition,
  lease: Lease,
  { value, signal }: { readonly value: Bytes; readonly signal?: AbortSignal | undefined },
): Promise<void> {
  for (;;) {
    const write = txn(calls, signal)
      .if(compare.modRevision(place.key, '=', place.written))
      .success(op.put(place.key, value, { lease: lease.id }))
      .failure(op.get(place.key))
    const response = await write.commit()
    const [kv] = rangeOf(response)?.kvs ?? []
    if (!response.succeeded && kv?.createRevision !== place.revision) throw gone(place)
    place.written = kv?.modRevision ?? response.header?.revision ?? 0
    // Also done if the key has the value: an earlier attempt's response may have been lost.
    if (response.succeeded || (kv !== undefined && isSame(value, kv.value))) return
  }
}

/**
 * Deletes a waiter's key and its guard key. A key that was re-created since is left alone. So is one
 * that was rewritten, once `isPassedOn` reports a later acquisition with the same lease. Otherwise:
 * 1. A release fails. The caller retries it, and that request is delayed.
 * 2. The next acquisition rewrites the key, and holds the lock.
 * 3. The release finds the new mod revision, and deletes the key.
 */
export async function leaveQueue(
  calls: Calls,
  place: QueuePosition,
  isPassedOn: () => boolean,
): Promise<void> {
  const ticket = place.ticket === null ? [] : [op.delete(place.ticket.key)]
  for (;;) {
    const response = await txn(calls)
      .if(compare.modRevision(place.key, '=', place.written))
      .success(op.delete(place.key), ...ticket)
      .failure(op.get(place.key), ...ticket)
      .commit()
    const [kv] = response.succeeded ? [] : (rangeOf(response)?.kvs ?? [])
    if (kv?.createRevision !== place.revision || isPassedOn()) return
    place.written = kv.modRevision
  }
}

/**
 * Resolves when this waiter is first in the queue. Throws the signal's reason, or `LeaseLost` if
 * the waiter's key was deleted.
 */
export async function awaitTurn(
  calls: Calls,
  place: QueuePosition,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    const before = await predecessor(calls, place, signal)
    if (before === null) return
    await deletionOf(calls, before.key, { startRevision: before.seenAt + 1, signal })
  }
}

/** Returns the key of the preceding waiter and the revision of the read. Null if there is none. */
export async function predecessor(
  calls: Calls,
  place: QueuePosition,
  signal: AbortSignal,
): Promise<{ readonly key: Uint8Array; readonly seenAt: number } | null> {
  const ahead = await txn(calls, signal)
    .if(compare.createRevision(place.key, '=', place.revision))
    .success(
      op.get(place.prefix, {
        prefix: true,
        sortTarget: 'create',
        sortOrder: 'descend',
        maxCreateRevision: place.revision - 1,
        limit: 1,
        keysOnly: true,
      }),
    )
    .commit()
  if (!ahead.succeeded) throw gone(place)
  const [before] = rangeOf(ahead)?.kvs ?? []
  // A waiter without a predecessor stays first, because later keys have greater revisions.
  if (before === undefined || place.revision <= 1) return null
  return { key: before.key, seenAt: ahead.header?.revision ?? 0 }
}

/** Resolves with `LeaseLost` when the key is deleted. Throws watch errors and abort reasons. */
export async function waitForKeyDeletion(
  calls: Calls,
  { key, revision }: QueuePosition,
  scope: Pick<InternalWatchOptions, 'isBackground'> & { readonly signal: AbortSignal },
): Promise<ClientError> {
  const { signal } = scope
  for (let seenAt = revision; ;) {
    if (await deletionOf(calls, key, { ...scope, startRevision: seenAt + 1 })) break
    let response: TxnResponse | null = null
    // Retry the read instead of watching again. A new watch may not report a restore again.
    while (response === null) {
      signal.throwIfAborted()
      const exists = txn(calls, signal).if(compare.createRevision(key, '=', revision))
      response = await exists.commit().catch(() => sleep(RECHECK_MS, null, { ref: false }))
    }
    if (!response.succeeded) break
    seenAt = response.header?.revision ?? seenAt
  }
  return new ClientError('LeaseLost', `${key} is lost: the key was deleted`)
}

/** Waits for the key's deletion. After a compaction or restore, returns false: read again. */
async function deletionOf(
  calls: Calls,
  key: Bytes,
  options: InternalWatchOptions & { readonly signal: AbortSignal },
): Promise<boolean> {
  const scope: InternalWatchOptions = { ...options, only: 'delete', followsRead: true }
  const watch = new Watch(calls, key, scope)
  let isDeleted = false
  try {
    isDeleted = (await watch.next()).done !== true
  } catch (error) {
    if (!(error instanceof CompactedError)) throw error
  } finally {
    watch.close()
  }
  options.signal.throwIfAborted()
  if (calls.closed) throw new ClientError('Closed', 'the client is closed')
  return isDeleted
}

/** Starts a transaction that is safe to retry, because it is conditional on a revision. */
function txn(calls: Calls, signal?: AbortSignal): Txn {
  const call = { repeat: 'repeatable', signal, finishesAttempt: true } as const
  return new Txn((request) => calls.unary(TXN, request, call))
}

function rangeOf(response: TxnResponse): RangeResponse | null {
  const first = response.responses[0]?.response
  return first?.$case === 'responseRange' ? first.value : null
}

function isSame(value: Bytes, found: Uint8Array): boolean {
  return Buffer.from(toBytes(value)).equals(found)
}

function gone(place: Pick<QueuePosition, 'key'>): ClientError {
  return new ClientError(
    'LeaseLost',
    `${place.key} was deleted: its lease has expired or was revoked`,
  )
}
