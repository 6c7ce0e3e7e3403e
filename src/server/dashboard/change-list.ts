/** Lists a bounded number of the newest changes under a key prefix. */

import type { Change, ChangesAnswer } from '../../diagnostics/dashboard-answers.js'
import type { Version } from '../../machine/kv/version.js'
import { base64 } from './key-list.js'

const CHANGES_MAX = 50
/** Maximum number of revisions and changes that are searched for one response. */
const REVISIONS_MAX = 2_000
const EVENTS_MAX = 10_000
const VALUE_BYTES_MAX = 80

export interface ChangeHistory {
  readonly revision: number
  /** The revision below which changes are compacted. */
  readonly compactRevision: number
  /** Returns changes, oldest first, or null if they are compacted. */
  eventsSince(revision: number, eventsMax: number): readonly Version[] | null
}

/** Lists the newest changes under a prefix. `since` is the previous response's revision, or 0. */
export function listChanges(log: ChangeHistory, prefix: string, since: number): ChangesAnswer {
  const { revision, compactRevision } = log
  let from = Math.max(since + 1, revision - REVISIONS_MAX + 1, compactRevision, 1)
  let events = eventsFrom(log, from)
  // Start at a later revision if the limit was reached, because the limit drops the newest events.
  while (events.length >= EVENTS_MAX && from < revision) {
    from = Math.ceil((from + revision) / 2)
    events = eventsFrom(log, from)
  }
  const found = events.filter(({ key }) => key.startsWith(prefix))
  const isComplete = since === 0 || (from === since + 1 && found.length <= CHANGES_MAX)
  return { revision, isComplete, changes: found.slice(-CHANGES_MAX).reverse().map(changeOf) }
}

function eventsFrom(log: ChangeHistory, revision: number): readonly Version[] {
  return revision > log.revision ? [] : (log.eventsSince(revision, EVENTS_MAX) ?? [])
}

function changeOf(version: Version): Change {
  const { key, mod, deleted, length } = version
  const value = Buffer.from(version.value.subarray(0, VALUE_BYTES_MAX)).toString('base64')
  return { key: base64(key), modRevision: mod, isDeleted: deleted, bytes: length, value }
}
