/** Tables need no history, so a store whose first write is this key is compacted by default. */
import type { KvMachine } from './kv-machine.js'

export const COMPACTION_KEY = '/tables/~compact'
export const DEFAULT_RETENTION = { mode: 'periodic', ms: 60_000 } as const

/** The key counts only as the store's first write, or any user could have the history deleted. */
export function asksForCompaction(store: KvMachine): boolean {
  let asks = false
  store.browse(COMPACTION_KEY, (key, version) => {
    asks = key === COMPACTION_KEY && version?.create === 2
    return false
  })
  return asks
}
