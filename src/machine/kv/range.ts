/** Range requests as in etcd: limits are applied before sorting, and counts before filters. */
import { latin1Decode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import type { RangeRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS, type KvError } from './errors.js'
import type { Version } from './history.js'
import { kvsSizeInSteps, type Reply, sized } from './replies.js'
import { Foremost, type Order } from './sorting.js'
import type { KeyRange, Store } from './store.js'
import { countAt, walk } from './walk.js'

/**
 * Returns etcd's interpretation of (key, range_end): '' is the key alone, one zero byte is without
 * end.
 */
export function keyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  const end = latin1Decode(rangeEnd)
  return { key: latin1Decode(key), end: end === '\0' ? null : end }
}

/** Returns why this revision cannot be read, or null. 0 or less means the current one. */
export function checkReadRevision(store: Store, revision: number): KvError | null {
  if (revision > store.visibleRevision) return KV_ERRORS.futureRevision
  if (revision > 0 && revision < store.compactRevision) return KV_ERRORS.compacted
  return null
}

/**
 * The request must have passed `checkReadRevision`. `visible`: the revision that the reader sees,
 * which is older than the store's if that has changed since the first step.
 */
export function* runRange(
  store: Store,
  request: RangeRequest,
  visible = store.visibleRevision,
): Steps<Reply> {
  store.counts.ranges++
  return yield* readRange(store, request, visible)
}

/** Returns the reply without counting it. */
export function* readRange(
  store: Store,
  request: RangeRequest,
  visible = store.visibleRevision,
): Steps<Reply> {
  const revision = request.revision > 0 ? request.revision : visible
  const range = keyRange(request.key, request.rangeEnd)
  const count = yield* countAt(store, range, revision)
  const kvs = request.countOnly ? [] : yield* readKvs(store, request, range, revision)
  const more = request.limit > 0 && kvs.length > request.limit
  if (more) kvs.length = request.limit
  const { keysOnly } = request
  const kvsBytes = yield* kvsSizeInSteps(kvs, keysOnly)
  return sized({ type: 'Range', revision: visible, kvs, keysOnly, more, count }, kvsBytes)
}

/** Returns the versions in the requested order: one more than the limit, if there are as many. */
function* readKvs(
  store: Store,
  request: RangeRequest,
  range: KeyRange,
  revision: number,
): Steps<Version[]> {
  const filtered =
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  const order = orderOf(request)
  const most = request.limit > 0 ? request.limit + 1 : Number.POSITIVE_INFINITY
  const isBackwards = order === null && request.sortOrder === SORT_DESCEND
  // As in etcd, a sort target without an order sorts only what the limit has left, unless there is
  // a filter.
  const isFirstCome = order === null || (!filtered && request.sortOrder === SORT_NONE)
  const fetchMax = isFirstCome ? most : Number.POSITIVE_INFINITY
  const foremost = order === null ? null : new Foremost(order, most)
  const found: Version[] = []
  let fetched = 0
  const add = (version: Version): boolean => {
    if (filtered && !passes(request, version)) return true
    if (foremost === null) found.push(version)
    else foremost.add(version)
    return ++fetched < fetchMax
  }
  yield* walk(store, range, revision, add, isBackwards)
  return foremost === null ? found : yield* foremost.sorted()
}

function passes(request: RangeRequest, kv: Version): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  if (maxModRevision !== 0 && kv.mod > maxModRevision) return false
  if (minModRevision !== 0 && kv.mod < minModRevision) return false
  if (maxCreateRevision !== 0 && kv.create > maxCreateRevision) return false
  return !(minCreateRevision !== 0 && kv.create < minCreateRevision)
}

const SORT_NONE = 0
const SORT_DESCEND = 2
/** Returns null for the order of the keys, forwards or backwards. */
function orderOf({ sortOrder, sortTarget }: RangeRequest): Order<Version> | null {
  const sign = sortOrder === SORT_DESCEND ? -1 : 1
  switch (sortTarget) {
    case 1:
      return (a, b) => sign * (a.version - b.version)
    case 2:
      return (a, b) => sign * (a.create - b.create)
    case 3:
      return (a, b) => sign * (a.mod - b.mod)
    case 4:
      return (a, b) => sign * compareValues(a, b)
    default:
      return null
  }
}

/** Compares values bytewise without creating views. */
function compareValues(a: Version, b: Version): number {
  const shared = Math.min(a.length, b.length)
  for (let i = 0; i < shared; i++) {
    const difference = (a.bytes?.[a.from + i] ?? 0) - (b.bytes?.[b.from + i] ?? 0)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}
