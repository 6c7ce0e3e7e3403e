/** Reads a revision that is too large for the queue of a stream, one fragment at a time. */
import type { Event } from '../../gen/etcd/api/mvccpb/kv.js'
import type { Version } from '../../machine/kv/version.js'
import { eventOf, eventSize, type WatchSource } from '../../machine/watch/events.js'
import { type Watcher, wantsEvent } from '../../machine/watch/watcher.js'
import { encodeEvents } from './watch-response.js'

/** Maximum size of a response to a watch that accepts fragments, unless one event is larger. */
export const FRAGMENT_BYTES: number = 1.5 * 1024 * 1024
/** The maximum number of changes that one call of `FragmentReader.next` examines. */
const STEP_CHANGES = 1_000

export class FragmentReader {
  readonly watcher: Watcher
  readonly revision: number
  readonly #source: WatchSource
  readonly #changes: readonly Version[]
  #checked = 0
  /** The previous fragment, held back until it is known whether it is the last one. */
  #held: Uint8Array[] = []

  /** `changes`: all the watcher's changes in the revision. Unused if the source has `partOf`. */
  constructor(
    source: WatchSource,
    watcher: Watcher,
    revision: number,
    changes: readonly Version[],
  ) {
    this.watcher = watcher
    this.revision = revision
    this.#source = source
    this.#changes = source.partOf === undefined ? changes : []
  }

  /**
   * Returns the fields of the next watch response, or null if the caller must call again. The
   * revision must not have been compacted.
   */
  next(): { readonly encodedEvents: Uint8Array[]; readonly fragment: boolean } | null {
    const [from, encodedEvents] = [this.#checked, this.#held]
    const changes =
      this.#source.partOf?.(this.revision, from, STEP_CHANGES) ??
      this.#changes.slice(from, from + STEP_CHANGES)
    if (changes.length === 0) return { encodedEvents, fragment: false }
    const events = this.#take(changes)
    if (events.length === 0) return null
    this.#held = [encodeEvents(events)]
    return encodedEvents.length === 0 ? null : { encodedEvents, fragment: true }
  }

  #take(changes: readonly Version[]): Event[] {
    const { compactRevision } = this.#source
    // Rewind a copy of the watcher, because the hub has already advanced it past this revision.
    const watcher = { ...this.watcher, next: this.revision }
    const events: Event[] = []
    let bytes = 0
    for (const version of changes) {
      if (wantsEvent(watcher, version)) {
        bytes += eventSize(version, watcher.prevKv, compactRevision)
        if (bytes > FRAGMENT_BYTES && events.length > 0) break
        events.push(eventOf(version, watcher.prevKv, compactRevision))
      }
      this.#checked++
    }
    return events
  }
}
