/**
 * Reads a range in small parts. No revision is pinned between parts, so a compaction can make the
 * next part fail.
 */
import type { KvError } from './errors.js'
import { checkReadRevision } from './range.js'
import { KvList } from './replies.js'
import type { Store } from './store.js'
import type { Bounds } from './version.js'

/** The keys visited per part, deleted ones included. After startup, each may need a disk read. */
const VISITS_MAX = 40

export interface PartRequest extends Bounds {
  readonly revision: number
  readonly keysOnly: boolean
  readonly keysMax: number
  /** The part ends after the key with which its encoded size reaches this limit. */
  readonly bytesMax: number
}

export interface RangePart {
  /** An encoded RangeResponse that has only the `kvs` field. */
  readonly kvs: Uint8Array
  readonly count: number
  /** The key to continue from, or null at the end of the range. */
  readonly next: string | null
}

export function readPart(store: Store, request: PartRequest): RangePart | KvError {
  const { revision, keysOnly, keysMax, bytesMax } = request
  const error = checkReadRevision(store, revision)
  if (error !== null) return error
  const list = new KvList(keysOnly)
  let next: string | null = null
  let visits = 0
  store.versions.scan(request, revision, (key, version) => {
    if (++visits > VISITS_MAX || list.count >= keysMax || list.bytes >= bytesMax) next = key
    else if (version !== null) list.add(version)
    return next === null
  })
  return { kvs: list.encode(), count: list.count, next }
}
