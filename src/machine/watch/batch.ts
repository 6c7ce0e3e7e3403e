/** The events of whole revisions that are sent together, indexed for lookup by key or range. */
import type { Version } from '../kv/version.js'
import { lowerBound } from './ranges.js'
import { isInRange, type WatchRange } from './watcher.js'

/** Above this fraction of the keys, filtering all events is faster than sorting the matches. */
const SHARE = 1 / 4

export class Batch {
  /** Oldest first. */
  readonly events: readonly Version[]
  readonly #byKey = new Map<string, Version[]>()
  #keys: readonly string[] | null = null

  constructor(events: readonly Version[]) {
    this.events = events
    for (const version of events) {
      const { key } = version
      const others = this.#byKey.get(key)
      if (others === undefined) this.#byKey.set(key, [version])
      else others.push(version)
    }
  }

  get byKey(): ReadonlyMap<string, readonly Version[]> {
    return this.#byKey
  }

  get keys(): readonly string[] {
    this.#keys ??= [...this.#byKey.keys()].sort((a, b) => (a < b ? -1 : 1))
    return this.#keys
  }

  /** Returns the events of a range, oldest first. The range must not be a single key. */
  within(range: WatchRange): readonly Version[] {
    const { keys } = this
    const from = lowerBound(keys, range.key)
    const to = range.end === null ? keys.length : lowerBound(keys, range.end, from)
    if (to - from === keys.length) return this.events
    if (to - from > keys.length * SHARE)
      return this.events.filter(({ key }) => isInRange(range, key))
    const own = keys.slice(from, to).flatMap((key) => this.#byKey.get(key) ?? [])
    return own.sort((a, b) => a.mod - b.mod || a.sub - b.sub)
  }
}
