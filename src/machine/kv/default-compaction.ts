/** Tables need no history. So a store that begins with them is compacted without being configured. */
import type { KvMachine } from './kv-machine.js'

export const COMPACTION_KEY = '/tables/~compact'
export const DEFAULT_RETENTION = { mode: 'periodic', ms: 60_000 } as const

/** Only the first write of a store counts, or any user could have the history of others deleted. */
export function asksForCompaction(store: KvMachine): boolean {
  let asks = false
  store.browse(COMPACTION_KEY, (key, version) => {
    asks = key === COMPACTION_KEY && version?.create === 2
    return false
  })
  return asks
}
