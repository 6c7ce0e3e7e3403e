/** The store's changes as they are sent to watchers. */
import { latin1Encode } from '../../base/latin1.js'
import type { Event, KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import type { Version } from '../kv/version.js'
import type { WatchRange } from './watcher.js'

/** The parts of the state machine that watches need. */
export interface WatchSource {
  readonly revision: number
  readonly compactRevision: number
  /**
   * Returns up to `eventsMax` changes from a revision on, oldest first, or null if they are
   * compacted. `pending`: they are being fetched, and the hub will be notified.
   */
  eventsSince(revision: number, eventsMax: number): Version[] | Pending | null
  /**
   * Returns the first revision, at or after `revision`, that may change a key of the range.
   * `revision` must not be compacted, and is returned as is if the search would take long.
   */
  quietUntil?(range: WatchRange, revision: number): number
  /** Counts the changes of a revision. The revision must not be compacted. */
  changesOf?(revision: number): number
  /** Returns up to `eventsMax` changes of a revision, without the first `from` ones. */
  partOf?(revision: number, from: number, eventsMax: number): Version[]
}

export type Pending = 'pending'

const PUT = 0
const DELETE = 1

export interface BatchLimits {
  readonly batchEvents: number
  /** A batch becomes one response for each watch, so it must be small enough to send quickly. */
  readonly batchBytes: number
}

/**
 * Returns complete revisions from this one on, at least one and otherwise up to the limits. Empty
 * if there are none, null if they are compacted.
 */
export function batchSince(
  source: WatchSource,
  revision: number,
  { batchEvents, batchBytes }: BatchLimits,
): Version[] | Pending | null {
  for (let most = batchEvents; ; most *= 4) {
    const events = source.eventsSince(revision, most)
    if (events === null || events === 'pending') return events
    if (events.length < most) return bounded(events, source.compactRevision, batchBytes)
    // Drop the last revision, because the event limit may have cut it off.
    const last = events[events.length - 1]?.mod
    const whole = events.findLastIndex(({ mod }) => mod !== last) + 1
    if (whole > 0) return bounded(events.slice(0, whole), source.compactRevision, batchBytes)
  }
}

/** Keeps whole revisions, at least one, up to `bytesMax`, counting previous values too. */
function bounded(events: Version[], compactRevision: number, bytesMax: number): Version[] {
  let bytes = 0
  const first = events[0]?.mod
  for (const [i, version] of events.entries()) {
    bytes += eventSize(version, true, compactRevision)
    if (bytes <= bytesMax || version.mod === first) continue
    return events.slice(
      0,
      events.findIndex(({ mod }, at) => at <= i && mod === version.mod),
    )
  }
  return events
}

export function eventOf(version: Version, withPrevious: boolean, compactRevision: number): Event {
  const previous = withPrevious ? previousOf(version, compactRevision) : null
  return {
    type: version.deleted ? DELETE : PUT,
    kv: keyValueOf(version),
    prevKv: previous === null ? undefined : keyValueOf(previous),
  }
}

interface SharedEvents {
  /** The sum of `eventSize`. */
  readonly bytes: number
  /** One array for the same changes, so that it is encoded once. Do not modify it. */
  readonly events: Event[]
}

/** Two event caches: without and with previous values. Watchers of the same keys share an entry. */
const SHARED = [
  new WeakMap<readonly Version[], SharedEvents>(),
  new WeakMap<readonly Version[], SharedEvents>(),
] as const

/** Returns the events of the changes, or null if they have more than `bytesMax`. */
export function sharedEventsOf(
  versions: readonly Version[],
  withPrevious: boolean,
  compactRevision: number,
  bytesMax: number,
): SharedEvents | null {
  const cache = SHARED[withPrevious ? 1 : 0]
  const known = cache.get(versions)
  if (known !== undefined) return known.bytes > bytesMax ? null : known
  let bytes = 0
  for (const version of versions) bytes += eventSize(version, withPrevious, compactRevision)
  if (bytes > bytesMax) return null
  const events = versions.map((version) => eventOf(version, withPrevious, compactRevision))
  const shared = { bytes, events }
  cache.set(versions, shared)
  return shared
}

export function keyValueOf(version: Version): KeyValue {
  return {
    key: latin1Encode(version.key),
    createRevision: version.create,
    modRevision: version.mod,
    version: version.version,
    value: version.value,
    lease: version.lease,
  }
}

/**
 * Returns an event's `prev_kv`: the key at the previous revision, ignoring earlier writes of the
 * same transaction. Null if the key did not exist, is compacted, or was recreated in this
 * transaction.
 */
function previousOf(version: Version, compactRevision: number): Version | null {
  const { mod, create, deleted } = version
  if (mod - 1 < compactRevision || (!deleted && create === mod)) return null
  return version.before
}

/** Returns the approximate size of an event. The previous value can make a deletion large. */
export function eventSize(
  version: Version,
  withPrevious: boolean,
  compactRevision: number,
): number {
  const previous = withPrevious ? previousOf(version, compactRevision) : null
  return sizeOf(version) + (previous === null ? 0 : sizeOf(previous))
}

function sizeOf(version: Version): number {
  return version.length + version.key.length + 40
}
