/**
 * Sends revisions with very many changes, such as the deletion of a million keys. Each call handles
 * a part, so that the node can do other things in between. One watcher is served after the other,
 * as each part waits in memory for the last one.
 */
import type { Version } from '../kv/version.js'
import { type BatchLimits, eventSize, type WatchSource } from './events.js'
import { type Watcher, wants } from './watcher.js'

/** A large revision has more changes than so many batches. */
const BATCHES = 4

interface Delivery {
  readonly watcher: Watcher
  readonly revision: number
  /** Number of changes that were checked. */
  checked: number
  /** Whether its stream has taken some of them already. */
  isBegun: boolean
  /** Changes for the watcher, if its stream takes no parts. */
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

  /** Whether this revision is sent in parts. */
  has(revision: number): boolean {
    const { compactRevision, revision: newest } = this.#source
    if (revision < compactRevision || revision > newest) return false
    return (this.#source.changesOf?.(revision) ?? 0) > BATCHES * this.#limits.batchEvents
  }

  /**
   * Handles the next part for this watcher, or for the one that is being served. Returns the latter
   * with its last changes at the end of the revision, or null.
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

  /** The watcher was removed, or the store was replaced (null). */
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
      if (!wants(watcher, version)) continue
      own.push(version)
      bytes += eventSize(version, watcher.prevKv, this.#source.compactRevision)
    }
    return own
  }
}
