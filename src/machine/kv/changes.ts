/**
 * The history of changes as a query, for clients that trust no single node. At the same position in
 * the order all nodes return the same bytes, whatever garbage they have collected.
 */
import { type ChangesRequest, ChangesResponse } from '../../gen/quorate/kv/v1/kv.js'
import { eventOf, eventSize } from '../watch/events.js'
import { encodeMessage } from './replies.js'
import type { Store } from './store.js'
import { SUB_MAX, type Version } from './version.js'

/** Maximum size of one answer, unless a single change is larger. */
export const CHANGES_BYTES_MAX = 1024 * 1024

interface ChangePosition {
  readonly revision: number
  readonly place: number
}

export function runChanges(store: Store, request: ChangesRequest): Uint8Array {
  const { compactRevision } = store
  const from: ChangePosition = { revision: request.fromRevision, place: request.fromPlace }
  const { changes, next } =
    from.revision < compactRevision ? { changes: [], next: from } : changesFrom(store, from)
  const revision = store.visibleRevision
  return encodeMessage(ChangesResponse, {
    header: { clusterId: '0', memberId: '0', revision, raftTerm: 0 },
    compactRevision,
    events: changes.map((version) => eventOf(version, true, compactRevision)),
    nextRevision: next.revision,
    nextPlace: next.place,
  })
}

/** Returns complete revisions up to the limit, or a part of the first if that alone is larger. */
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

/** Ends the answer before `next`. */
function cut(changes: Version[], next: Version): { changes: Version[]; next: ChangePosition } {
  const isPart = changes[0]?.mod === next.mod
  if (isPart) return { changes, next: { revision: next.mod, place: next.sub } }
  return {
    changes: changes.filter(({ mod }) => mod !== next.mod),
    next: { revision: next.mod, place: 0 },
  }
}
