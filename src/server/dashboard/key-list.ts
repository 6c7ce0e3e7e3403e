/**
 * Lists keys as folders. A folder is a key prefix up to the next `/`. A folder's keys are skipped
 * instead of read, so that a store with millions of keys can be browsed.
 */

import type { KeyEntry, KeysAnswer } from '../../diagnostics/dashboard-answers.js'
import type { Version } from '../../machine/kv/version.js'

export interface BrowsableKeys {
  readonly revision: number
  /** Visits keys in order until `visit` returns false. A deleted key has no version. */
  browse(from: string, visit: (key: string, version: Version | null) => boolean): void
}

const ENTRIES_MAX = 200
/** The maximum keys visited per response. Deleted keys count until they are compacted. */
const VISITS_MAX = 20_000
const SLASH = '/'
/** The character after `/`. In place of a folder's last slash, it sorts after all of its keys. */
const AFTER_SLASH = '0'

export interface KeysRequest {
  /** The key prefix to list, in latin1 (one character per byte). */
  readonly prefix: string
  /** The key to continue from: `next` of the previous response. Absent for the first page. */
  readonly from?: string
  /** Lists every key below the prefix instead of folders. */
  readonly isFlat?: boolean
}

export function listKeys(keys: BrowsableKeys, request: KeysRequest): KeysAnswer {
  const { prefix } = request
  const entries: KeyEntry[] = []
  let visits = 0
  /** The key to continue from, or null at the end. */
  let from: string | null = request.from ?? prefix
  while (from !== null && entries.length < ENTRIES_MAX && visits < VISITS_MAX) {
    const start: string = from
    from = null
    keys.browse(start, (key, version) => {
      if (!key.startsWith(prefix)) return false
      if (entries.length >= ENTRIES_MAX || visits++ >= VISITS_MAX) {
        from = key
        return false
      }
      if (version === null) return true
      // Skip the first character, so that a leading slash is part of the first folder's name.
      const slash = request.isFlat === true ? -1 : key.indexOf(SLASH, prefix.length + 1)
      if (slash < 0) {
        const { length: bytes, version: count, mod } = version
        entries.push({ type: 'Key', key: base64(key), bytes, version: count, modRevision: mod })
        return true
      }
      entries.push({ type: 'Folder', prefix: base64(key.slice(0, slash + 1)) })
      from = key.slice(0, slash) + AFTER_SLASH
      return false
    })
  }
  return { revision: keys.revision, entries, next: from === null ? null : base64(from) }
}

/** Encodes a latin1 key, which has one character per byte, as base64. */
export function base64(key: string): string {
  return Buffer.from(key, 'latin1').toString('base64')
}
