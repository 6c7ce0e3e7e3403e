/**
 * Scans many keys in steps. The store may change between the steps of a query, so the query must
 * have pinned its revision.
 */
import type { Steps } from '../../base/steps.js'
import type { KeyRange, Store } from './store.js'
import type { Bounds, Position, Version, Versions } from './version.js'

/** To skip deleted keys, a scan searches at most this many changes newer than its revision. */
const NEWER_MAX = 256

/**
 * Visits the versions that a reader at `revision` sees in the range, in the order of the keys or
 * backwards, until `visit` returns false.
 */
export function* walk(
  store: Store,
  range: KeyRange,
  revision: number,
  visit: (version: Version) => boolean,
  isBackwards = false,
): Steps<void> {
  if (range.end === '') {
    const version = store.versions.get(range.key, revision)
    if (version !== null) visit(version)
    return
  }
  let { key: low, end: high } = range
  for (;;) {
    let left = store.limits.stepKeys
    let next: string | null = null
    let hasFound = false
    const ask = (key: string, version: Version | null): boolean => {
      hasFound ||= version !== null
      if (left-- > 0) return version === null || visit(version)
      next = key
      return false
    }
    store.versions.scan({ low, high }, revision, ask, isBackwards)
    if (next === null) return
    yield
    // Backwards, `next` is the last remaining key, and the exclusive end comes just after it.
    if (isBackwards) high = `${next}\0`
    else low = next
    if (hasFound) continue
    const rest = withoutDeleted(store.versions, { low, high }, revision)
    if (rest === null) return
    low = rest.low
    high = rest.high
  }
}

/**
 * Narrows the bounds past the deleted keys at both ends, of which there may be millions until a
 * compaction. Returns null if no key exists at `revision`. For an old revision, returns the bounds
 * unchanged.
 */
function withoutDeleted(versions: Versions, bounds: Bounds, revision: number): Bounds | null {
  if (versions.keyAt === undefined || versions.changesFrom(revision + 1) > NEWER_MAX) return bounds
  const { low, high } = bounds
  const first = versions.count({ low: '', high: low })
  const count = versions.count(bounds)
  const keys = count === 0 ? [] : [versions.keyAt(first), versions.keyAt(first + count - 1)]
  versions.changes({ mod: revision + 1, sub: 0 }, ({ key, deleted }) => {
    if (deleted && key >= low && (high === null || key < high)) keys.push(key)
    return true
  })
  const [lowest] = keys.sort()
  return lowest === undefined ? null : { low: lowest, high: `${keys.at(-1)}\0` }
}

/** Counts the keys that a reader at `revision` sees. The range must not be a single key. */
export function* countAt(store: Store, range: KeyRange, revision: number): Steps<number> {
  const { key: low, end: high } = range
  const { versions, limits, visibleRevision } = store
  let count = versions.count({ low, high })
  let left = revision >= visibleRevision ? 0 : versions.changesFrom(revision + 1)
  if (left > count) {
    count = 0
    yield* walk(store, range, revision, () => ++count > 0)
    return count
  }
  // Start from the current count, and undo the changes since the revision.
  let from: Position = { mod: revision + 1, sub: 0 }
  while (left > 0) {
    const end = Math.max(0, left - limits.stepKeys)
    versions.changes(from, ({ key, mod, sub, deleted, version }) => {
      if (key >= low && (high === null || key < high)) count += deleted ? 1 : -Number(version === 1)
      from = { mod, sub: sub + 1 }
      return --left > end
    })
    if (left > 0) yield
  }
  return count
}

/**
 * Returns whether a reader at `revision` sees a key of the range that was changed at `since` or
 * later. It searches the changes, and returns null if those are compacted, or outnumber the keys.
 * The range is not a single key.
 */
export function* hasKeyChangedSince(
  store: Store,
  { key: low, end: high }: KeyRange,
  since: number,
  revision: number,
): Steps<boolean | null> {
  const { versions, limits } = store
  if (since > revision) return false
  if (since <= Math.max(0, store.compactRevision)) return null
  if (versions.changesFrom(since) > versions.count({ low, high })) return null
  for (let from: Position = { mod: since, sub: 0 }; ; yield) {
    let [left, isFound] = [limits.stepKeys, false]
    versions.changes(from, ({ key, mod, sub }) => {
      if (mod > revision) return false
      isFound = key >= low && (high === null || key < high) && versions.get(key, revision) !== null
      from = { mod, sub: sub + 1 }
      return !isFound && --left > 0
    })
    if (left > 0) return isFound
  }
}
