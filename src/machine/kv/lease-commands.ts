/** Lease commands and lease expiry. The caller commits the revision that a command writes. */
import type { Steps } from '../../base/steps.js'
import { LEASE_GRACE_MS } from '../../consensus/time-bounds.js'
import {
  type LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseLeasesResponse,
  type LeaseRevokeRequest,
  LeaseRevokeResponse,
  type LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
  type ResponseHeader,
} from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { type LeaseKeepAlives, LeaseKeepAlivesResponse } from '../../gen/quorate/kv/v1/kv.js'
import type { ApplyContext } from '../state-machine.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { compareLeases, leaseLength, writeLease } from './lease-id.js'
import { DEADLINE_UNSET, LEASE_TTL_S_MAX, LEASE_TTL_S_MIN, type Lease } from './leases.js'
import { ANSWER_BYTES_MAX, appendRepeatedField, encodeError, encodeMessage } from './replies.js'
import { TopK } from './sorting.js'
import type { Store } from './store.js'

/** Tags of the lists in the responses, and of the id in a list of leases. */
const KEYS_TAG = 0x2a
const LEASES_TAG = 0x12
const ID_TAG = 0x08

type LeaseContext = Pick<ApplyContext, 'time' | 'features' | 'principal'>

/**
 * Returns the agreed time from which a TTL counts. Over PBFT (`principal` is set), it adds a grace
 * period, because the real time may be later than the entry's timestamp.
 */
function startOf({ time, features, principal }: LeaseContext): number {
  return principal !== undefined && features?.has('leaseGrace') ? time + LEASE_GRACE_MS : time
}

/**
 * Expires the leases that are due, by deadline and then by id. Each lease with keys gets its own
 * revision.
 */
export function* expireLeases(store: Store, { time, features }: LeaseContext): Steps<void> {
  const { leases } = store
  const hasGrace = features?.has('leaseGrace') === true
  // Wait for a real timestamp. A faulty primary can start a restored cluster with a null batch.
  if (hasGrace && time === 0) return
  for (let first = leases.first; first?.deadline === DEADLINE_UNSET; first = leases.first)
    leases.renew(first.id, hasGrace ? time + LEASE_GRACE_MS : time)
  for (let left = store.limits.expiredPerEntryMax; left > 0; left--) {
    const lease = store.leases.first
    if (lease === null || lease.deadline > time) return
    store.counts.leasesExpired++
    yield* end(store, lease)
    store.commit()
  }
}

/** The request must have passed `checkGrant`, which bounds its TTL. */
export function grantLease(
  store: Store,
  request: LeaseGrantRequest,
  context: LeaseContext,
): Uint8Array {
  const { leases } = store
  if (leases.get(request.ID) !== null) return encodeError(KV_ERRORS.leaseExists)
  if (leases.size >= store.limits.leasesMax) return encodeError(KV_ERRORS.tooManyLeases)
  const ttl = Math.max(LEASE_TTL_S_MIN, Number(request.TTL))
  store.counts.leasesGranted++
  leases.add({ id: request.ID, ttl, deadline: startOf(context) + ttl * 1000 })
  const response = { header: headerOf(store), ID: request.ID, TTL: ttl, error: '' }
  return encodeMessage(LeaseGrantResponse, response)
}

export function* revokeLease(store: Store, request: LeaseRevokeRequest): Steps<Uint8Array> {
  const lease = store.leases.get(request.ID)
  if (lease === null) return encodeError(KV_ERRORS.leaseNotFound)
  yield* end(store, lease)
  store.counts.leasesRevoked++
  return encodeMessage(LeaseRevokeResponse, { header: headerOf(store) })
}

/** Renews leases. An overdue lease is not renewed, even if it has not been deleted yet. */
export function keepAlive(
  store: Store,
  { ids }: LeaseKeepAlives,
  context: LeaseContext,
): Uint8Array {
  const ttls = ids.map((id) => {
    const lease = store.leases.get(id)
    if (lease === null || lease.deadline <= context.time) return 0
    store.leases.renew(id, startOf(context))
    store.counts.leasesRenewed++
    return lease.ttl
  })
  return encodeMessage(LeaseKeepAlivesResponse, { header: headerOf(store), ttls })
}

export function* timeToLive(
  store: Store,
  request: LeaseTimeToLiveRequest,
  context: LeaseContext,
): Steps<Uint8Array> {
  const lease = store.leases.get(request.ID)
  const known = lease !== null && lease.deadline > context.time
  const keys = known && request.keys ? yield* keysOf(store, lease) : []
  if (keys === null) return encodeError(KV_ERRORS.answerTooLarge)
  const head = encodeMessage(LeaseTimeToLiveResponse, {
    header: headerOf(store),
    ID: request.ID,
    TTL: known ? Math.max(0, Math.floor((lease.deadline - startOf(context)) / 1000)) : -1,
    grantedTTL: known ? lease.ttl : 0,
    keys: [],
  })
  return yield* appendRepeatedField(head, KEYS_TAG, keys, {
    sizeOf: (key) => key.length,
    write: (out, at, key) => {
      for (let i = 0; i < key.length; i++) out[at + i] = key.charCodeAt(i)
    },
  })
}

export function* listLeases(store: Store): Steps<Uint8Array> {
  const head = encodeMessage(LeaseLeasesResponse, { header: headerOf(store), leases: [] })
  // Copy the leases, because they may be renewed between the steps of a query.
  const leases = Array.from(store.leases.all(), ({ id, deadline }) => ({ id, deadline }))
  const sorting = new TopK<Pick<Lease, 'id' | 'deadline'>>(
    (a, b) => a.deadline - b.deadline || compareLeases(a.id, b.id),
  )
  for (const [i, lease] of leases.entries()) {
    sorting.add(lease)
    if (i % store.limits.stepKeys === store.limits.stepKeys - 1) yield
  }
  return yield* appendRepeatedField(head, LEASES_TAG, yield* sorting.sorted(), {
    sizeOf: ({ id }) => 1 + leaseLength(id),
    write: (out, at, { id }) => {
      out[at] = ID_TAG
      writeLease(out, at + 1, id)
    },
  })
}

/** Returns what is wrong with a request whatever the state, or null. */
export function checkGrant({ ID, TTL }: LeaseGrantRequest): KvError | null {
  if (ID === '0') return KV_ERRORS.leaseWithoutId
  return BigInt(TTL) > BigInt(LEASE_TTL_S_MAX) ? KV_ERRORS.leaseTtlTooLarge : null
}

/** Deletes a lease and its keys, in key order so that all nodes assign the same sub-revisions. */
function* end(store: Store, lease: Lease): Steps<void> {
  let deleted = 0
  for (const key of lease.keys) {
    store.delete(key)
    if (++deleted % store.limits.stepKeys === 0) yield
  }
  store.leases.remove(lease.id)
}

/** Returns the lease's keys, or null if they do not fit into a response. */
function* keysOf({ limits }: Store, lease: Lease): Steps<string[] | null> {
  const keys: string[] = []
  let bytes = 0
  for (const key of lease.keys) {
    bytes += key.length
    if (bytes > ANSWER_BYTES_MAX) return null
    if (keys.push(key) % limits.stepKeys === 0) yield
  }
  return keys
}

function headerOf(store: Store): ResponseHeader {
  return { clusterId: '0', memberId: '0', revision: store.visibleRevision, raftTerm: 0 }
}
