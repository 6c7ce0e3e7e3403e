/**
 * Reads of many keys in steps. The store may change between two steps of a query, which has pinned
 * what it reads.
 */
import type { Steps } from '../../base/steps.js'
import { type History, lastIndexAt, liveAt, type Version } from './history.js'
import type { KeyRange, Store } from './store.js'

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
  if (range.end === '') return store.scan(range, revision, visit)
  let { key: low, end: high } = range
  for (;;) {
    let left = store.limits.stepKeys
    let next: string | null = null
    const ask = (history: History): boolean => {
      if (left-- === 0) {
        next = history.key
        return false
      }
      const version = liveAt(history, revision)
      return version === null || visit(version)
    }
    if (isBackwards) store.ordered.scanBack(low, high, ask)
    else store.ordered.scan(low, high, ask)
    if (next === null) return
    yield
    // Backwards the next key is the last one of the rest, whose end is the first key after it.
    if (isBackwards) high = `${next}\0`
    else low = next
  }
}

/** Returns how many keys of the range a reader at `revision` sees. */
export function* countAt(store: Store, range: KeyRange, revision: number): Steps<number> {
  const { key, end } = range
  let count = 0
  if (end === '') {
    store.scan(range, revision, () => ++count > 0)
    return count
  }
  const { log, ordered, limits } = store
  count = ordered.count(key, end)
  const from = log.firstAt(revision + 1)
  const to = log.end
  if (from === to) return count
  if (to - from > count) {
    count = 0
    yield* walk(store, range, revision, () => ++count > 0)
    return count
  }
  // The keys that exist now, without what has changed since.
  const newest = log.at(to - 1).mod
  for (let at = from; at < to; at++) {
    if ((at - from) % limits.stepKeys === limits.stepKeys - 1) yield
    const event = log.at(at)
    const { history } = event
    if (history.key < key || (end !== null && history.key >= end)) continue
    // Each key counts once, with its first change.
    if (history.versions[lastIndexAt(history.versions, revision) + 1] !== event) continue
    count += Number(liveAt(history, revision) !== null) - Number(liveAt(history, newest) !== null)
  }
  return count
}
