/**
 * The change history as a query, for clients that trust no single node. At the same log position
 * all nodes return the same bytes, whatever garbage they have collected.
 */
import { EMPTY } from '../../base/bytes.js'
import { latin1Encode } from '../../base/latin1.js'
import { ChangesQuery, type ChangesRequest, ChangesResponse } from '../../gen/quorate/kv/v1/kv.js'
import type { Caller } from '../auth/caller.js'
import { eventOf, eventSize } from '../watch/events.js'
import { ABOVE_ALL_KEYS, type Interval, intervalWith } from './intervals.js'
import { encodeMessage } from './replies.js'
import type { Store } from './store.js'
import { SUB_MAX, TOMBSTONE, type Version, versionOf } from './version.js'

/** Maximum size of one response, unless a single change is larger. */
export const CHANGES_BYTES_MAX = 1024 * 1024

interface ChangePosition {
  readonly revision: number
  readonly place: number
}

/**
 * Runs the encoded query for a user that may not read all keys. Returns null if the user may read
 * none, or did not set `readableOnly`.
 */
export function readableChanges(
  store: Store,
  caller: Caller | null,
  query: Uint8Array,
): Uint8Array | null {
  const readable = caller?.type === 'User' ? (store.auth.rightsOf(caller.name)?.read ?? []) : []
  const request = decodeQuery(query)
  return request?.readableOnly && readable.length > 0 ? runChanges(store, request, readable) : null
}

function decodeQuery(query: Uint8Array): ChangesQuery | null {
  try {
    return ChangesQuery.decode(query)
  } catch {
    return null
  }
}

export function runChanges(
  store: Store,
  request: ChangesRequest,
  readable?: readonly Interval[],
): Uint8Array {
  const { compactRevision } = store
  const from: ChangePosition = { revision: request.fromRevision, place: request.fromPlace }
  const { changes, next } =
    from.revision < compactRevision ? { changes: [], next: from } : changesFrom(store, from)
  const revision = store.visibleRevision
  const shown = readable === undefined ? changes : within(changes, readable)
  return encodeMessage(ChangesResponse, {
    header: { clusterId: '0', memberId: '0', revision, raftTerm: 0 },
    compactRevision,
    events: shown.map((version) => eventOf(version, true, compactRevision)),
    nextRevision: next.revision,
    nextPlace: next.place,
    readable: (readable ?? []).map(({ low, high }) => ({
      key: latin1Encode(low),
      end: high === ABOVE_ALL_KEYS ? EMPTY : latin1Encode(high),
    })),
  })
}

/**
 * Keeps the changes of readable keys. A revision with none keeps one event with an empty key, so
 * that watches still advance.
 */
function within(changes: readonly Version[], readable: readonly Interval[]): Version[] {
  const shown: Version[] = []
  for (const [at, version] of changes.entries()) {
    const { key, mod } = version
    if (intervalWith(readable, key) !== null) shown.push(version)
    else if (changes[at + 1]?.mod !== mod && shown.at(-1)?.mod !== mod)
      shown.push(versionOf({ key: '', mod, sub: 0, ...TOMBSTONE }, null, null))
  }
  return shown
}

/** Returns whole revisions up to the size limit, or part of the first revision if it is larger. */
function changesFrom(
  { versions, visibleRevision, compactRevision }: Store,
  from: ChangePosition,
): { changes: Version[]; next: ChangePosition } {
  const changes: Version[] = []
  let bytes = 0
  let beyond: Version | null = null
  versions.changes({ mod: from.revision, sub: Math.min(from.place, SUB_MAX) }, (version) => {
    bytes += eventSize(version, true, compactRevision)
    if (bytes > CHANGES_BYTES_MAX && changes.length > 0) beyond = version
    else changes.push(version)
    return beyond === null
  })
  if (beyond !== null) return cut(changes, beyond)
  return { changes, next: { revision: Math.max(from.revision, visibleRevision + 1), place: 0 } }
}

/** Ends the response before `next`. */
function cut(changes: Version[], next: Version): { changes: Version[]; next: ChangePosition } {
  const isPart = changes[0]?.mod === next.mod
  if (isPart) return { changes, next: { revision: next.mod, place: next.sub } }
  return {
    changes: changes.filter(({ mod }) => mod !== next.mod),
    next: { revision: next.mod, place: 0 },
  }
}
