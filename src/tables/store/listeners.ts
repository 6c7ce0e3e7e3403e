/** Indexes listeners by key and key range, so that a change finds its listeners without a scan. */
import {
  findRange,
  itemsContaining,
  type RangeItem,
  type RangeTree,
  withoutRange,
  withRange,
} from '../../machine/watch/ranges.js'
import type { Span } from '../format/paths.js'

/** The keys and key ranges that a listener follows. Null means the whole watched prefix. */
export type WatchedKeys = readonly (string | Span)[] | null

export class Listeners<L> {
  readonly #interests = new Map<L, WatchedKeys>()
  readonly #ofFolder = new Set<L>()
  readonly #byPath = new Map<string, Set<L>>()
  #bySpan: RangeTree<RangeItem & { readonly listeners: Set<L> }> = null

  get size(): number {
    return this.#interests.size
  }

  has(listener: L): boolean {
    return this.#interests.has(listener)
  }

  set(listener: L, interest: WatchedKeys): void {
    this.delete(listener)
    this.#interests.set(listener, interest)
    if (interest === null) this.#ofFolder.add(listener)
    else for (const part of interest) (this.#find(part) ?? this.#create(part)).add(listener)
  }

  delete(listener: L): void {
    for (const part of this.#interests.get(listener) ?? []) {
      const listeners = this.#find(part)
      if (!listeners?.delete(listener) || listeners.size > 0) continue
      if (typeof part === 'string') this.#byPath.delete(part)
      else this.#bySpan = withoutRange(this.#bySpan, rangeOf(part))
    }
    this.#ofFolder.delete(listener)
    this.#interests.delete(listener)
  }

  /**
   * Returns the listeners that follow `path`, or all listeners if it is null. A listener appears
   * once for each of its keys and ranges that matches.
   */
  of(path: string | null): L[] {
    return path === null ? [...this.#interests.keys()] : this.ofAny([path])
  }

  /** Like `of`, for several sorted paths. A range counts once, however many of them it contains. */
  ofAny(paths: readonly string[]): L[] {
    const found = [...this.#ofFolder]
    for (const path of paths)
      for (const listener of this.#byPath.get(path) ?? []) found.push(listener)
    if (this.#bySpan === null) return found
    for (const group of itemsContaining(this.#bySpan, paths))
      if (group !== null) for (const listener of group.listeners) found.push(listener)
    return found
  }

  #find(part: string | Span): Set<L> | undefined {
    if (typeof part === 'string') return this.#byPath.get(part)
    return findRange(this.#bySpan, rangeOf(part))?.listeners
  }

  #create(part: string | Span): Set<L> {
    const listeners = new Set<L>()
    if (typeof part === 'string') this.#byPath.set(part, listeners)
    else this.#bySpan = withRange(this.#bySpan, { range: rangeOf(part), listeners })
    return listeners
  }
}

const rangeOf = ({ from, to }: Span): RangeItem['range'] => ({ key: from, end: to })
