/**
 * The order of lock holders, as etcd's clients determine it. Each client creates a key below the
 * lock's name, attached to its lease. The client whose key was created first holds the lock. A
 * waiting client watches the key just before its own.
 */
import { concat } from '../../../base/bytes.js'
import { latin1Decode } from '../../../base/latin1.js'
import { LeaseGrantRequest, LeaseGrantResponse } from '../../../gen/etcd/api/etcdserverpb/rpc.js'
import { CommandTag } from '../../../machine/kv/commands.js'
import type { WatchHub } from '../../../machine/watch/hub.js'
import { Code, callerDisconnected, RpcError } from '../../../rpc/status.js'
import type { CallContext } from '../../../rpc/types.js'
import { type CommandCall, type CommandParts, runCommand } from '../commands.js'
import { failAfterWrite } from '../errors.js'
import { randomLeaseId } from '../lease/lease-id.js'
import { waitForAnyDeletion } from './changes.js'
import { countOp, deleteOp, getOp, Keyspace, lastUpToOp, putOp } from './keyspace.js'

export interface LockParts extends CommandParts {
  readonly hub: WatchHub
}

/** The TTL of the lease that the server grants if the client names none. Nobody renews it. */
const LEASE_TTL_S = 60
const SLASH = Uint8Array.of(0x2f)

export interface LockPosition {
  readonly key: Uint8Array
  /** Revision that created the key. */
  readonly rev: number
  readonly lease: string
  /** The store's revision when the key was created, or was found to exist. */
  readonly revision: number
  /** The key's existing value, or null if this request created the key. */
  readonly found: Uint8Array | null
  /** Whether this request created the key in an empty queue, and so holds the lock. */
  readonly isAlone: boolean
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

/** Joins a lock's queue by creating a key for the lease, unless that key exists. */
export async function joinQueue(
  parts: CommandParts,
  context: CommandCall,
  prefix: Uint8Array,
  { lease: asked, value }: { readonly lease: string; readonly value: Uint8Array },
): Promise<LockPosition> {
  const lease = await leaseOf(parts, asked, context)
  const key = concat([prefix, Buffer.from(BigInt(lease).toString(16))])
  const keys = new Keyspace(parts, context)
  const create = [putOp(key, value, lease), countOp(prefix)]
  const joining = keys.ifCreatedAt(key, 0, create, [getOp(key)])
  const done = await (lease === asked ? joining : joining.catch(failAfterWrite))
  const { revision, kv, count } = done
  // Nobody can release the lock of a disconnected client that never learned its lease. A free lock
  // with the client's own lease must stay acquired:
  // 1. The client disconnects, and retries with the same lease.
  // 2. The retry finds the key, and returns the lock.
  // 3. This request deletes the key, and a second client acquires the lock.
  if (context.cancelled && lease !== asked) {
    await leaveQueue(keys, key, revision)
    return failAfterWrite(callerDisconnected())
  }
  if (done.succeeded || kv === null)
    return { key, rev: revision, lease, revision, found: null, isAlone: count === 1 }
  return { key, rev: kv.createRevision, lease, revision, found: kv.value, isAlone: false }
}

/**
 * Waits until this key is the oldest under the prefix, and returns the revision at that point.
 * Throws, and leaves the queue, if the key is deleted or expires or the signal is aborted.
 */
export async function awaitTurn(
  parts: LockParts,
  keys: Keyspace,
  prefix: Uint8Array,
  place: LockPosition,
  signal: AbortSignal,
): Promise<number> {
  if (place.isAlone) return place.revision
  // If an earlier request created the key, its client may hold the lock by now, so this request
  // must not delete it on failure.
  let isOurs = place.found === null
  try {
    for (;;) {
      const read = lastUpToOp(prefix, place.rev - 1)
      const before = await keys.ifCreatedAt(place.key, place.rev, [read])
      if (!before.succeeded) throw new RpcError(Code.UNKNOWN, 'mutex: session is expired')
      if (before.kv === null) return before.revision
      isOurs = true
      const watched = [latin1Decode(before.kv.key), latin1Decode(place.key)]
      await waitForAnyDeletion(parts.hub, watched, before.revision + 1, signal)
    }
  } catch (error) {
    if (isOurs) await leaveQueue(keys, place.key, place.rev)
    return failAfterWrite(error)
  }
}

/** Deletes the key. Ignores a failure: the key is then deleted when its lease expires. */
async function leaveQueue(keys: Keyspace, key: Uint8Array, rev: number): Promise<void> {
  const afterwards = keys.afterwards()
  await afterwards.ifCreatedAt(key, rev, [deleteOp(key)]).catch(() => {})
}

/** Returns a signal that is aborted when the call is cancelled or its deadline passes. */
export function signalOf(context: CallContext): AbortSignal {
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
