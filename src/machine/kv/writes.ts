/** Executes Put and DeleteRange. The caller commits the revision. */
import { EMPTY, spanOf } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import type { DeleteRangeRequest, PutRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS, type KvError } from './errors.js'
import { keyRange } from './range.js'
import { KvList, PREVS_TAG, type Reply, withEncodedSize } from './replies.js'
import type { Store } from './store.js'
import type { Version } from './version.js'
import { walk } from './walk.js'

/** Returns why the state does not allow a standalone Put, or null. */
export function checkPutState(store: Store, request: PutRequest): KvError | null {
  return checkLease(store, request) ?? checkIgnore(store, request)
}

/** Checks a Put inside a transaction, where etcd checks the key before the lease. */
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

/** Executes a Put that has passed `checkPutState` or `checkTxnPutState`, so it cannot fail. */
export function runPut(store: Store, request: PutRequest): Reply {
  const needsBefore = request.prevKv || request.ignoreValue || request.ignoreLease
  const before = needsBefore ? store.get(latin1Decode(request.key)) : null
  const value = request.ignoreValue ? (before?.value ?? EMPTY) : request.value
  const lease = request.ignoreLease ? (before?.lease ?? '0') : request.lease
  store.put(spanOf(request.key), spanOf(value), lease)
  const prev = request.prevKv ? before : null
  return withEncodedSize({ type: 'Put', revision: store.visibleRevision, prev })
}

export function* runDeleteRange(store: Store, request: DeleteRangeRequest): Steps<Reply> {
  store.counts.deletes++
  const found: Version[] = []
  const range = keyRange(request.key, request.rangeEnd)
  const finding = walk(store, range, store.visibleRevision, (version) => found.push(version) > 0)
  const list = new KvList(false, PREVS_TAG)
  let deleted = 0
  for (;;) {
    const { done } = finding.next()
    for (const version of found) {
      store.delete(version.key)
      if (request.prevKv) list.add(version)
    }
    deleted += found.splice(0).length
    if (done === true) break
    yield
  }
  const revision = store.visibleRevision
  return withEncodedSize({ type: 'DeleteRange', revision, deleted, prevs: list.items }, list.bytes)
}
