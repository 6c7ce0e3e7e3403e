/** Reads and writes the index catalog, the stored list of all indexes, within a transaction. */
import { TablesError } from '../api/errors.js'
import type { StoredIndex } from '../api/index-api.js'
import type { TransactionRun } from '../commit/run.js'
import { CATALOG } from '../format/paths.js'
import { parseStoredValue } from '../format/values.js'

/** Returns null if the store has never had an index. */
export async function readCatalog(run: TransactionRun): Promise<readonly StoredIndex[] | null> {
  const text = await run.get(CATALOG)
  const last = run.snapshot.store.catalog
  const indexes = last !== null && last.text === text ? last.indexes : parseCatalog(text)
  const revision = run.reads.get(CATALOG)
  if (revision !== undefined && !run.writes.has(CATALOG))
    run.snapshot.store.catalog = { revision, text, indexes }
  if (text === undefined) return null
  run.snapshot.store.onCatalog()
  return indexes
}

function parseCatalog(text: string | undefined): readonly StoredIndex[] {
  const { indexes = text === undefined ? [] : null } = parseStoredValue(text)
  if (Array.isArray(indexes) && indexes.every((index) => Array.isArray(index?.on))) return indexes
  throw new TablesError('Refused', `another tool has corrupted the list of indexes in ${CATALOG}`)
}

export function writeCatalog(run: TransactionRun, indexes: readonly StoredIndex[]): void {
  run.set(CATALOG, JSON.stringify({ indexes }))
}
