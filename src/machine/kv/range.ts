/** Range requests as in etcd: limits are applied before sorting, and counts before filters. */
import { compareBytes } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import type { Steps } from '../../base/steps.js'
import type { RangeRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS, type KvError } from './errors.js'
import {
  ANSWER_BYTES_MAX,
  KvList,
  kvSize,
  type Reply,
  withEncodedSize,
  writeRangeKvs,
} from './replies.js'
import { type Order, TopK } from './sorting.js'
import type { KeyRange, Store } from './store.js'
import type { Version } from './version.js'
import { countAt, walk } from './walk.js'

/** Interprets (key, range_end) as etcd does: '' means the key alone, and '\0' means no limit. */
export function keyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  const end = latin1Decode(rangeEnd)
  return { key: latin1Decode(key), end: end === '\0' ? null : end }
}

/** Returns why this revision cannot be read, or null. 0 or less means the current one. */
export function checkReadRevision(
  store: Store,
  revision: number,
  compactRevision: number = store.compactRevision,
): KvError | null {
  if (revision > store.visibleRevision) return KV_ERRORS.futureRevision
  if (revision > 0 && revision < compactRevision) return KV_ERRORS.compacted
  return null
}

/**
 * Reads a range that has passed `checkReadRevision`. `visible` is the reader's revision, which may
 * be older than the store's. Once a result in key order exceeds `collectedBytesMax`, further keys
 * are only measured, and are read again when the reply is encoded. Pass that limit only for a
 * committed revision.
 */
export function* readRange(
  store: Store,
  request: RangeRequest,
  visible = store.visibleRevision,
  collectedBytesMax = Number.POSITIVE_INFINITY,
): Steps<Reply> {
  const revision = request.revision > 0 ? request.revision : visible
  const range = keyRange(request.key, request.rangeEnd)
  const { keysOnly, limit } = request
  const list = new KvList(keysOnly)
  let more = false
  const measured = { firstKey: '', count: 0 }
  const take = (version: Version): boolean => {
    more = limit > 0 && list.count === limit
    if (more) return false
    if (list.bytes <= collectedBytesMax || request.sortTarget !== SORT_BY_KEY)
      return list.add(version)
    if (measured.count++ === 0) measured.firstKey = version.key
    return list.measure(version)
  }
  let count: number
  if (range.end === '') {
    const version = store.versions.get(range.key, revision)
    count = version === null ? 0 : 1
    if (version !== null && !request.countOnly && passes(request, version)) take(version)
  } else {
    count = yield* countAt(store, range, revision)
    if (!request.countOnly) yield* readKvs(store, request, { range, revision }, take)
  }
  const kvs = list.items
  const rest = measured.count > 0 ? restWriter(store, request, revision, measured) : undefined
  return withEncodedSize(
    { type: 'Range', revision: visible, kvs, rest, keysOnly, more, count },
    list.bytes,
  )
}

/** Returns a function that encodes the keys that `readRange` only measured into the response. */
function restWriter(
  store: Store,
  request: RangeRequest,
  revision: number,
  { firstKey, count }: { readonly firstKey: string; readonly count: number },
): (out: Uint8Array, at: number) => Steps<number> {
  const { key, end } = keyRange(request.key, request.rangeEnd)
  const isBackwards = request.sortOrder === SORT_DESCEND
  const range = isBackwards ? { key, end: `${firstKey}\0` } : { key: firstKey, end }
  return function* (out, from) {
    const found: Version[] = []
    let left = count
    const finding = readKvs(store, request, { range, revision }, (version) => {
      found.push(version)
      return --left > 0
    })
    for (let at = from; ; yield) {
      const { done } = finding.next()
      at = yield* writeRangeKvs(out, at, found.splice(0), request.keysOnly)
      if (done === true) return at
    }
  }
}

/** Passes the range's versions to `take` in the requested order, until it returns false. */
function* readKvs(
  store: Store,
  request: RangeRequest,
  { range, revision }: { readonly range: KeyRange; readonly revision: number },
  take: (version: Version) => boolean,
): Steps<void> {
  const filtered = isFiltered(request)
  const order = orderOf(request)
  if (order === null) {
    const visit = (version: Version): boolean => !passes(request, version) || take(version)
    return yield* walk(store, range, revision, visit, request.sortOrder === SORT_DESCEND)
  }
  const most = request.limit > 0 ? request.limit + 1 : Number.POSITIVE_INFINITY
  // As in etcd, with a sort target but no order and no filter, the limit applies before sorting.
  const fetchMax = !filtered && request.sortOrder === SORT_NONE ? most : Number.POSITIVE_INFINITY
  const foremost = new TopK(order, most)
  let fetched = 0
  let bytes = 0
  yield* walk(store, range, revision, (version) => {
    if (!passes(request, version)) return true
    foremost.add(version)
    // Without a limit, every version is returned, so stop once the response is too large.
    if (request.limit <= 0) bytes += kvSize(version, request.keysOnly)
    return ++fetched < fetchMax && bytes <= ANSWER_BYTES_MAX
  })
  for (const [i, version] of (yield* foremost.sorted()).entries()) {
    if (!take(version)) return
    if (i % store.limits.stepKeys === store.limits.stepKeys - 1) yield
  }
}

export function isFiltered(request: RangeRequest): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  )
}

function passes(request: RangeRequest, kv: Version): boolean {
  const { minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  if (maxModRevision !== 0 && kv.mod > maxModRevision) return false
  if (minModRevision !== 0 && kv.mod < minModRevision) return false
  if (maxCreateRevision !== 0 && kv.create > maxCreateRevision) return false
  return !(minCreateRevision !== 0 && kv.create < minCreateRevision)
}

const SORT_BY_KEY = 0
const SORT_NONE = 0
const SORT_DESCEND = 2
/** Returns the comparator for the sort target, or null when sorting by key. */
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
      return (a, b) => sign * compareBytes(a.value, b.value)
    default:
      return null
  }
}
