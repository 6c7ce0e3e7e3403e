/**
 * Records in the catalog whether a new index misses outdated rows (outdated.ts). The scan is separate
 * from filling, because the instance that fills the index may not have the schema.
 */
import type { CallOptions, Layout, Schema } from '../api/api.js'
import { hasKind } from '../api/errors.js'
import type { StoredIndex } from '../api/index-api.js'
import type { TransactionRun } from '../commit/run.js'
import { inBatches } from '../engine/batches.js'
import type { Engine } from '../engine/engine.js'
import { readCatalog, writeCatalog } from '../engine/stored-catalog.js'
import {
  definitionConflict,
  type IndexDefinition,
  incompleteError,
  isSameIndex,
} from '../format/catalog.js'
import { startingWith } from '../format/paths.js'
import { isExpired } from '../format/timers.js'
import { isOutdated } from './outdated.js'

export class CoverageChecker {
  /** Called when a scan ends, with its error or null. */
  onEnd: (error: unknown) => void = () => {}
  /**
   * The unchecked indexes that have passed this instance's scan, if the store has refused to record
   * that, as for a user who may only read. Each result holds only for the catalog revision at which
   * the scan began. At a later one, the index may have been dropped and imported with other rows.
   */
  readonly passed: Map<IndexDefinition, number> = new Map()
  readonly #engine: Engine
  readonly #layout: Layout
  readonly #onIncomplete: (index: IndexDefinition) => void
  readonly #scanning = new Set<IndexDefinition>()
  readonly #failures = new Map<IndexDefinition, unknown>()

  constructor(engine: Engine, layout: Layout, onIncomplete: (index: IndexDefinition) => void) {
    this.#engine = engine
    this.#layout = layout
    this.#onIncomplete = onIncomplete
  }

  get isScanning(): boolean {
    return this.#scanning.size > 0
  }

  /** The error of the last scan of an index that is still unchecked. */
  failureOf(index: IndexDefinition): unknown {
    return this.#failures.get(index)
  }

  hasSchemaFor({ table }: IndexDefinition): boolean {
    return this.#layout[table]?.schema !== undefined
  }

  /** Starts a scan in the background if the index, as stored at this catalog revision, needs one. */
  observe(index: IndexDefinition, stored: StoredIndex | undefined, revision: number): void {
    const schema = this.#layout[index.table]?.schema
    if (schema === undefined || this.#scanning.has(index)) return
    if (stored === undefined || !isUnchecked(index, stored)) {
      this.#failures.delete(index)
      this.passed.delete(index)
      return
    }
    if (this.passed.get(index) === revision) return
    this.#scanning.add(index)
    const end = (error: unknown): void => {
      this.#scanning.delete(index)
      if (error === null) this.#failures.delete(index)
      else this.#failures.set(index, error)
      this.onEnd(error)
    }
    this.#scan(index, schema, revision).then(() => end(null), end)
  }

  async #scan(index: IndexDefinition, schema: Schema<unknown>, revision: number): Promise<void> {
    const engine = this.#engine
    const isMissed = (text: string) =>
      !isExpired(text, engine.now()) && isOutdated(index, text, schema)
    const write = <R>(change: (run: TransactionRun) => Promise<R>) =>
      engine.background('indexes', engine.closed, ({ run }) => change(run))
    const batches = inBatches(startingWith(`${index.table}/`), {
      call: (query) => engine.backgroundRead(engine.closed, query),
      async step({ run }, rows) {
        // Stop if another instance has finished its scan, or has dropped the index.
        if (!(await readCatalog(run))?.some((one) => isUnchecked(index, one))) return null
        return rows.filter(([, text]) => isMissed(text)).map(([path]) => path)
      },
    })
    for await (const paths of batches) {
      if (paths === null) return
      if (paths.length === 0) continue
      try {
        if (await write((run) => markIfMissed(run, index, paths, isMissed)))
          return this.#onIncomplete(index)
      } catch (error) {
        // Without a stored mark, a rewrite may leave the catalog unchanged. So the next query scans again.
        throw hasKind(error, 'Refused') ? incompleteError(index) : error
      }
    }
    try {
      await write((run) => storeScanResult(run, index, undefined))
    } catch (error) {
      if (!hasKind(error, 'Refused')) throw error
      this.passed.set(index, revision)
    }
  }
}

/**
 * Marks the index as incomplete if it still misses one of these rows. Without that condition:
 * 1. The scan finds an outdated row.
 * 2. A rewrite converts all rows, and completes before the index is marked.
 * 3. The mark stays, although the index misses nothing.
 */
async function markIfMissed(
  run: TransactionRun,
  index: IndexDefinition,
  paths: readonly string[],
  isMissed: (text: string) => boolean,
): Promise<boolean> {
  const rows = await run.peek(`${index.table}/`, (snapshot) => snapshot.getAll(paths))
  const missed = rows.find(({ text }) => isMissed(text))
  if (missed === undefined) return false
  // Validate only this row, so that writes to the others cannot fail the commit.
  const text = await run.get(missed.path)
  if (text === undefined || !isMissed(text))
    return markIfMissed(run, index, paths.slice(paths.indexOf(missed.path) + 1), isMissed)
  await storeScanResult(run, index, 'incomplete')
  return true
}

function storeScanResult(
  run: TransactionRun,
  index: IndexDefinition,
  coverage: 'incomplete' | undefined,
): Promise<void> {
  return updateCoverage(run, (one) => (isUnchecked(index, one) ? coverage : one.coverage))
}

/**
 * Clears the marks of the indexes that a completed rewrite has made `complete`. The rewrite may have
 * helped the table's other marked indexes too, so they are scanned again.
 */
export function recordRewrite(
  engine: Engine,
  table: string,
  complete: readonly IndexDefinition[],
  options: CallOptions,
): Promise<void> {
  const coverageOf = (stored: StoredIndex): StoredIndex['coverage'] => {
    if (stored.table !== table || stored.coverage === undefined) return stored.coverage
    return complete.some((index) => isSameIndex(index, stored)) ? undefined : 'unchecked'
  }
  return engine.write(({ run }) => updateCoverage(run, coverageOf), options, 'indexes')
}

async function updateCoverage(
  run: TransactionRun,
  coverageOf: (stored: StoredIndex) => StoredIndex['coverage'],
): Promise<void> {
  const all = (await readCatalog(run)) ?? []
  if (all.every((stored) => coverageOf(stored) === stored.coverage)) return
  const updated = all.map((stored): StoredIndex => {
    const [{ coverage: _, ...rest }, coverage] = [stored, coverageOf(stored)]
    return coverage === undefined ? rest : { ...rest, coverage }
  })
  writeCatalog(run, updated)
}

const isUnchecked = (index: IndexDefinition, stored: StoredIndex): boolean =>
  isSameIndex(index, stored) &&
  stored.coverage === 'unchecked' &&
  stored.state !== 'dropping' &&
  definitionConflict(index, stored) === null
