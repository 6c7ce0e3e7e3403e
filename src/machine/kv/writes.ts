/** Put and DeleteRange within a change that the caller commits. */
import { EMPTY } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import type { DeleteRangeRequest, PutRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { spanOf, type Version } from './history.js'
import { keyRange } from './range.js'
import { kvsSizeInSteps, type Reply, sized } from './replies.js'
import type { Store } from './store.js'
import { walk } from './walk.js'

/** Returns why the state does not allow a put by itself, or null. */
export function checkPutState(store: Store, request: PutRequest): KvError | null {
  return checkLease(store, request) ?? checkIgnore(store, request)
}

/** The same within a transaction, where etcd checks in the reverse order. */
export function checkTxnPutState(store: Store, request: PutRequest): KvError | null {
  return checkIgnore(store, request) ?? checkLease(store, request)
}

function checkIgnore(store: Store, request: PutRequest): KvError | null {
  if (!request.ignoreValue && !request.ignoreLease) return null
  return store.get(latin1Decode(request.key)) === null ? KV_ERRORS.keyNotFound : null
}

function checkLease(store: Store, { lease }: PutRequest): KvError | null {
  return lease === '0' || store.leases.get(lease) !== null ? null : KV_ERRORS.leaseNotFound
}

/** The request must have passed the checks above, so it cannot fail. */
export function runPut(store: Store, request: PutRequest): Reply {
  const key = latin1Decode(request.key)
  const before = store.get(key)
  const value = request.ignoreValue ? (before?.value ?? EMPTY) : request.value
  const lease = request.ignoreLease ? (before?.lease ?? '0') : request.lease
  store.put(key, store.copyValue(spanOf(value)), lease)
  const prev = request.prevKv ? before : null
  return sized({ type: 'Put', revision: store.visibleRevision, prev })
}

export function* runDeleteRange(store: Store, request: DeleteRangeRequest): Steps<Reply> {
  store.counts.deletes++
  const found: Version[] = []
  const range = keyRange(request.key, request.rangeEnd)
  yield* walk(store, range, store.visibleRevision, (version) => found.push(version) > 0)
  yield* deleteAll(store, found, (version) => version)
  const revision = store.visibleRevision
  const prevs = request.prevKv ? found : []
  const prevsBytes = yield* kvsSizeInSteps(prevs, false)
  return sized({ type: 'DeleteRange', revision, deleted: found.length, prevs }, prevsBytes)
}

/** Deletes keys in this order. `versionOf` returns the current version of one. */
export function* deleteAll<T>(
  store: Store,
  keys: readonly T[],
  versionOf: (key: T) => Version,
): Steps<void> {
  for (const [i, key] of keys.entries()) {
    if (i % store.limits.stepKeys === store.limits.stepKeys - 1) yield
    store.delete(versionOf(key))
  }
}
