/** Finds the watchers that a change concerns, by the key or the range that they watch. */
import type { Version } from '../kv/version.js'
import type { Batch } from './batch.js'
import {
  anyRangeContains,
  findRange,
  itemsContaining,
  type RangeTree,
  withoutRange,
  withRange,
} from './ranges.js'
import type { Watcher, WatchRange } from './watcher.js'

/** All watchers of the same key or range. */
interface Group {
  readonly range: WatchRange
  readonly watchers: Set<Watcher>
  emptied: boolean
}

export interface WatcherMatch {
  readonly watchers: Iterable<Watcher>
  readonly events: readonly Version[]
}

export class WatcherIndex {
  readonly #groups = new Map<Watcher, Group>()
  readonly #keys = new Map<string, Group>()
  #ranges: RangeTree<Group> = null
  /**
   * Groups of ranges without watchers. A stream that closes may end a hundred thousand watchers at
   * once, so their groups are removed from the tree later.
   */
  readonly #emptied: Group[] = []

  get size(): number {
    return this.#groups.size
  }

  /** Whether there is no watcher, and nothing for `removeEmptied` to do. */
  get isEmpty(): boolean {
    return this.#groups.size + this.#emptied.length === 0
  }

  /** Whether there is nothing for `removeEmptied` to do. */
  get isTidy(): boolean {
    return this.#emptied.length === 0
  }

  covers(key: string): boolean {
    return this.#keys.has(key) || anyRangeContains(this.#ranges, key)
  }

  /** All watchers, including those added during the iteration. */
  get all(): Iterable<Watcher> {
    return this.#groups.keys()
  }

  add(watcher: Watcher): void {
    if (this.#groups.has(watcher)) return
    const group = this.#groupOf(watcher.range)
    group.watchers.add(watcher)
    this.#groups.set(watcher, group)
  }

  remove(watcher: Watcher): void {
    const group = this.#groups.get(watcher)
    if (group === undefined) return
    this.#groups.delete(watcher)
    group.watchers.delete(watcher)
    if (group.watchers.size > 0) return
    if (group.range.end === '') this.#keys.delete(group.range.key)
    else if (!group.emptied) {
      group.emptied = true
      this.#emptied.push(group)
    }
  }

  /**
   * Yields the watchers that the batch concerns. Each watcher appears once, unless it is removed
   * meanwhile, and watchers added meanwhile may appear too. Yields null after a lookup without a
   * match, so that the caller can check its time budget.
   */
  *matches(batch: Batch): Generator<WatcherMatch | null, void> {
    const ranges = this.#ranges
    for (const [key, events] of batch.byKey) {
      const group = this.#keys.get(key)
      yield group === undefined ? null : { watchers: group.watchers, events }
    }
    if (ranges === null) return
    for (const group of itemsContaining(ranges, batch.keys)) {
      if (group === null || group.watchers.size === 0) yield null
      else yield { watchers: group.watchers, events: batch.within(group.range) }
    }
  }

  /** Removes one group without watchers from the tree. Returns false if there is none. */
  removeEmptied(): boolean {
    const group = this.#emptied.pop()
    if (group === undefined) return false
    group.emptied = false
    if (group.watchers.size === 0) this.#ranges = withoutRange(this.#ranges, group.range)
    return true
  }

  #groupOf(range: WatchRange): Group {
    const { key, end } = range
    const known = end === '' ? this.#keys.get(key) : findRange(this.#ranges, range)
    if (known !== undefined && known !== null) return known
    const group = { range, watchers: new Set<Watcher>(), emptied: false }
    if (end === '') this.#keys.set(key, group)
    else {
      // Remove one empty group for each new one, so that short-lived watchers cannot grow the tree.
      this.removeEmptied()
      this.#ranges = withRange(this.#ranges, group)
    }
    return group
  }
}
