/**
 * The order of lock holders, as etcd's clients determine it. Each client creates a key below the
 * lock's name, attached to its lease. The client whose key was created first holds the lock. A
 * waiting client watches the key just before its own.
 *
 * Calls with the same lease share one key, and may run on different members. No call may delete a
 * key that another has returned as held. So each call writes the key, and `leaveQueue` deletes it
 * only on conditions that the store checks.
 */
import { concat, EMPTY } from '../../../base/bytes.js'
import { latin1Decode } from '../../../base/latin1.js'
import { LeaseGrantRequest, LeaseGrantResponse } from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag } from '../../../machine/kv/commands.js'
import type { WatchHub } from '../../../machine/watch/hub.js'
import { Code, callerDisconnected, RpcError } from '../../../rpc/status.js'
import type { CallContext } from '../../../rpc/types.js'
import { isAbandoned } from '../../../rpc/work-queue.js'
import { type CommandCall, type CommandParts, runCommand } from '../commands.js'
import { failAfterWrite } from '../errors.js'
import { randomLeaseId } from '../lease/lease-id.js'
import { waitForAnyDeletion } from './changes.js'
import {
  countOp,
  createdAt,
  deleteOp,
  getOp,
  ifAnyUpToOp,
  Keyspace,
  lastUpToOp,
  modifiedAt,
  putOp,
} from './keyspace.js'

export interface LockParts extends CommandParts {
  readonly hub: WatchHub
}

/** The TTL of the lease that the server grants if the client names none. Nobody renews it. */
const LEASE_TTL_S = 60
const SLASH = Uint8Array.of(0x2f)

interface LockRequest {
  readonly name: Uint8Array
  readonly lease: string
  /** Null keeps the value of an existing key, and creates a key with an empty value. */
  readonly value: Uint8Array | null
}

interface LockPosition {
  readonly prefix: Uint8Array
  readonly key: Uint8Array
  /** Revision that created the key. */
  readonly rev: number
  readonly lease: string
  /** Revision at which this call wrote the key. It equals `rev` if this call created the key. */
  readonly written: number
  /** Whether this call created the key in an empty queue, and so holds the lock. */
  readonly isAlone: boolean
}

/**
 * Waits until the lease holds the lock. Returns its position, and the revision at that point.
 * Throws, and leaves the queue, if the key is deleted or expires or the call is cancelled.
 */
export async function acquire(
  parts: LockParts,
  context: CallContext,
  request: LockRequest,
): Promise<{ readonly place: LockPosition; readonly revision: number }> {
  const keys = new Keyspace(parts, context)
  const lease = await leaseOf(parts, request.lease, context)
  const joining = joinQueue(keys, context, { ...request, lease })
  const place = await (lease === request.lease ? joining : joining.catch(failAfterWrite))
  try {
    // Leave without a read, so that the deletion precedes the rewrite of a retry.
    if (isAbandoned(context)) throw callerDisconnected()
    const revision = place.isAlone
      ? place.written
      : await awaitTurn(parts, keys, place, signalOf(context))
    if (isAbandoned(context)) throw callerDisconnected()
    return { place, revision }
  } catch (error) {
    await leaveQueue(keys, place)
    return failAfterWrite(error)
  }
}

export function prefixOf(name: Uint8Array): Uint8Array {
  return concat([name, SLASH])
}

/** Returns the lease id that the client has given, or grants a new lease if that is 0. */
async function leaseOf(parts: CommandParts, asked: string, context: CommandCall): Promise<string> {
  if (asked !== '0') return asked
  const ID = randomLeaseId()
  const request = LeaseGrantRequest.encode({ TTL: String(LEASE_TTL_S), ID }).finish()
  const response = await runCommand(parts, CommandTag.LEASE_GRANT, request, context)
  return LeaseGrantResponse.decode(response).ID
}

/**
 * Creates the lease's key at the end of the queue. An existing key is rewritten in its position.
 *
 * The rewrite is a second transaction, which an abandoned call omits. Otherwise:
 * 1. Commits are slow. The client cancels its call, retries, and cancels the retry too.
 * 2. The first call creates the key, and the retry rewrites it.
 * 3. Neither call may delete the key, so it blocks the queue although nobody holds the lock.
 */
async function joinQueue(
  keys: Keyspace,
  context: CallContext,
  { name, lease, value }: LockRequest,
): Promise<LockPosition> {
  const prefix = prefixOf(name)
  const key = concat([prefix, Buffer.from(BigInt(lease).toString(16))])
  const create = [putOp(key, value ?? EMPTY, lease), countOp(prefix)]
  for (;;) {
    const { succeeded, revision, kv, count } = await keys.txn(createdAt(key, 0), create, [
      getOp(key),
    ])
    if (succeeded || kv === null)
      return { prefix, key, rev: revision, lease, written: revision, isAlone: count === 1 }
    if (isAbandoned(context)) throw callerDisconnected()
    const rev = kv.createRevision
    const rewrite = await keys.txn(createdAt(key, rev), [putOp(key, value, lease)])
    // If an earlier call has deleted the key meanwhile, create it again.
    if (rewrite.succeeded)
      return { prefix, key, rev, lease, written: rewrite.revision, isAlone: false }
  }
}

/** Waits until this key is the oldest under the prefix, and returns the revision at that point. */
async function awaitTurn(
  { hub }: LockParts,
  keys: Keyspace,
  place: LockPosition,
  signal: AbortSignal,
): Promise<number> {
  for (;;) {
    const read = lastUpToOp(place.prefix, place.rev - 1)
    const before = await keys.txn(createdAt(place.key, place.rev), [read])
    if (!before.succeeded) throw new RpcError(Code.UNKNOWN, 'mutex: session is expired')
    if (before.kv === null) return before.revision
    const watched = [latin1Decode(before.kv.key), latin1Decode(place.key)]
    await waitForAnyDeletion(hub, watched, before.revision + 1, signal)
  }
}

/**
 * Deletes the key, unless another call may hold the lock with it. Ignores a failure: the key is then
 * deleted when its lease expires.
 *
 * A key that has been written since belongs to the later call. Otherwise:
 * 1. The client cancels this call, and retries with the same lease.
 * 2. The retry finds the key, and returns the lock.
 * 3. This call deletes the key, and a second client acquires the lock.
 *
 * An earlier call can return the lock in step 2 as well, for example if the retry overtook this
 * call. So a call that found the key deletes it only while it has a predecessor.
 */
async function leaveQueue(keys: Keyspace, place: LockPosition): Promise<void> {
  const { prefix, key, rev, written } = place
  const remove = written === rev ? deleteOp(key) : ifAnyUpToOp(prefix, rev - 1, deleteOp(key))
  const afterwards = keys.afterwards()
  await afterwards.txn(modifiedAt(key, written), [remove]).catch(() => {})
}

/** Returns a signal that is aborted when the call is cancelled or its deadline passes. */
function signalOf(context: CallContext): AbortSignal {
  const controller = new AbortController()
  context.onCancelled(() => controller.abort(new RpcError(Code.CANCELLED, 'context canceled')))
  return controller.signal
}

/**
 * Returns the error with the code that etcd uses. etcd's lock service calls its own server as a
 * client, which turns these codes into UNKNOWN but keeps the text.
 */
export function withEtcdLockCode(error: unknown): unknown {
  const codes: readonly Code[] = [
    Code.NOT_FOUND,
    Code.INVALID_ARGUMENT,
    Code.FAILED_PRECONDITION,
    Code.PERMISSION_DENIED,
    Code.UNAUTHENTICATED,
  ]
  if (!(error instanceof RpcError) || !codes.includes(error.code)) return error
  return new RpcError(Code.UNKNOWN, error.message)
}
