/**
 * Sends revisions with very many changes, such as the deletion of a million keys. Each call handles
 * one part, so that the node can do other work in between. Watchers are served one at a time,
 * because all parts stay in memory until the last one is ready.
 */
import type { Version } from '../kv/version.js'
import { type BatchLimits, eventSize, type WatchSource } from './events.js'
import { type Watcher, wantsEvent } from './watcher.js'

/** A revision is large if it has more changes than this many batches. */
const BATCHES = 4

interface Delivery {
  readonly watcher: Watcher
  readonly revision: number
  /** How many of the revision's changes have been matched against the watcher so far. */
  checked: number
  /** True once the watcher's stream has received a part. */
  isBegun: boolean
  /** The changes collected for the watcher, if its stream does not accept parts. */
  readonly own: Version[]
}

export class LargeRevisions {
  readonly #source: WatchSource
  readonly #limits: BatchLimits
  #delivery: Delivery | null = null

  constructor(source: WatchSource, limits: BatchLimits) {
    this.#source = source
    this.#limits = limits
  }

  has(revision: number): boolean {
    const { compactRevision, revision: newest } = this.#source
    if (revision < compactRevision || revision > newest) return false
    return (this.#source.changesOf?.(revision) ?? 0) > BATCHES * this.#limits.batchEvents
  }

  /**
   * Sends the next part of the running delivery, or starts a delivery to `watcher`. Returns the
   * delivery with its last changes once the revision is complete, otherwise null.
   */
  goOn(watcher: Watcher): Omit<Delivery, 'checked'> | null {
    if (this.#delivery !== null && !this.has(this.#delivery.revision)) this.#delivery = null
    this.#delivery ??= { watcher, revision: watcher.next, checked: 0, isBegun: false, own: [] }
    const delivery = this.#delivery
    const { sink } = delivery.watcher
    const own = this.#nextPart(delivery)
    if (delivery.checked < (this.#source.changesOf?.(delivery.revision) ?? 0)) {
      if (sink.part === undefined) delivery.own.push(...own)
      else if (own.length > 0) {
        sink.part(delivery.watcher, own, !delivery.isBegun)
        delivery.isBegun = true
      }
      return null
    }
    this.#delivery = null
    return { ...delivery, own: [...delivery.own, ...own] }
  }

  /** Cancels the delivery for a removed watcher. Pass null if the store was replaced. */
  forget(watcher: Watcher | null): void {
    if (watcher === null || this.#delivery?.watcher === watcher) this.#delivery = null
  }

  #nextPart(delivery: Delivery): Version[] {
    const { watcher, revision, checked } = delivery
    const { batchEvents, batchBytes } = this.#limits
    const own: Version[] = []
    let bytes = 0
    for (const version of this.#source.partOf?.(revision, checked, batchEvents) ?? []) {
      if (bytes > batchBytes) break
      delivery.checked++
      if (!wantsEvent(watcher, version)) continue
      own.push(version)
      bytes += eventSize(version, watcher.prevKv, this.#source.compactRevision)
    }
    return own
  }
}
