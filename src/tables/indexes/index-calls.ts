/** Lists, drops and verifies indexes. These calls use the stored catalog, and need no layout. */
import type { CallOptions, Schema } from '../api/api.js'
import { TablesError } from '../api/errors.js'
import type { IndexReport, StoredIndex, VerifyOptions } from '../api/index-api.js'
import type { TransactionRun } from '../commit/run.js'
import { type Batch, inBatches, type Rows } from '../engine/batches.js'
import type { Engine } from '../engine/engine.js'
import { readCatalog, writeCatalog } from '../engine/stored-catalog.js'
import type { Transaction } from '../engine/transaction.js'
import { type IndexId, indexError, isSameIndex } from '../format/catalog.js'
import { indexEntryOf, indexFolderOf, rowKeyOf } from '../format/entries.js'
import { startingWith, tableAndKeyOf } from '../format/paths.js'
import { parseStoredValue } from '../format/values.js'
import { compareWithRows, duplicatesAmong, progressPathOf } from './filling.js'
import { isOutdated } from './outdated.js'

const FINDINGS_MAX = 100

export async function listIndexes(engine: Engine, options?: CallOptions) {
  // Return a copy, because the application may modify it.
  return structuredClone(await engine.read(({ run }) => readCatalog(run), options)) ?? []
}

/** Sets an index's state, and waits for the resulting work. Returns false if there is no index. */
export async function setIndexStateAndWait(
  engine: Engine,
  named: IndexId,
  state: 'dropping' | 'mending',
  options: CallOptions = {},
): Promise<boolean> {
  const begin = async (run: TransactionRun): Promise<boolean> => {
    const all = (await readCatalog(run)) ?? []
    const index = all.find((one) => isSameIndex(one, named))
    if (index === undefined || index.state === 'dropping') return index !== undefined
    run.set(progressPathOf(index), undefined)
    writeCatalog(run, all.with(all.indexOf(index), { ...index, state }))
    return true
  }
  if (!(await engine.write(({ run }) => begin(run), options, 'indexes'))) return false
  const isInState = (one: StoredIndex) => isSameIndex(one, named) && one.state === state
  for (let waits = 0; (await listIndexes(engine, options)).some(isInState); waits++)
    await engine.waitForIndex(waits)
  return true
}

/** Checks rows against index entries and vice versa. Each batch is read at its own revision. */
export async function verifyIndex(
  engine: Engine,
  { schema, ...named }: IndexId & { readonly schema?: Schema<unknown> | undefined },
  options: VerifyOptions = {},
  onProgress?: (rowsAndEntries: number) => void,
): Promise<IndexReport> {
  const { signal, timeoutMs } = options
  const require = (all: readonly StoredIndex[] | null): StoredIndex => {
    const index = all?.find((one) => isSameIndex(one, named) && one.state !== 'dropping')
    if (index === undefined) throw indexError('Invalid', named, 'is not in the store')
    return index
  }
  const report: IndexReport = { rows: 0, missing: [], stale: [], unindexable: [], duplicates: [] }
  const note = <T>(list: T[], found: T[]) =>
    list.push(...found.slice(0, FINDINGS_MAX - list.length))
  let done = 0
  async function scan(
    folder: string,
    inspect: (run: TransactionRun, index: StoredIndex, rows: Rows, batch: Batch) => Promise<void>,
  ): Promise<void> {
    // A read that completes is never rerun, so each batch is added to the report once.
    const readyIndex = async ({ run, indexing }: Transaction) => {
      const index = require(await readCatalog(run))
      await indexing.requireReady(index)
      return index
    }
    const batches = inBatches(startingWith(`${folder}/`), {
      // Check the index here too, because `step` is never called for an empty table.
      call: (query) =>
        engine.read((one) => readyIndex(one).then(() => query(one)), { signal, timeoutMs }),
      async step(transaction, rows, batch) {
        await inspect(transaction.run, await readyIndex(transaction), rows, batch)
        return batch.length
      },
    })
    for await (const length of batches) {
      done += length
      onProgress?.(done)
    }
  }

  await scan(named.table, async (run, index, rows) => {
    const entries = rows.map(([path, text]) => indexEntryOf(index, path, parseStoredValue(text)))
    const wanted = entries.filter((entry) => typeof entry === 'string')
    const stored = await run.allBefore(wanted)
    const missing = wanted.filter((_, at) => stored[at] === undefined)
    const refused = rows.filter((_, at) => entries[at] instanceof TablesError)
    report.rows += rows.length
    for (const [path, text] of rows) {
      if (schema === undefined || !isOutdated(index, text, schema)) continue
      report.outdated ??= []
      note(report.outdated, [tableAndKeyOf(path).key])
    }
    note(
      report.missing,
      missing.map((entry) => rowKeyOf(index, entry)),
    )
    note(
      report.unindexable,
      refused.map(([path]) => tableAndKeyOf(path).key),
    )
  })
  let last: string[] = []
  await scan(indexFolderOf(named), async (run, index, listed, batch) => {
    // The previous batch's last entry counts only if it still matches its row.
    const further = listed.map(([entry]) => entry)
    const { entries, stale } = await compareWithRows(run, index, batch, last, further)
    const kept = entries.filter((entry) => !stale.has(entry))
    const keyOf = (entry: string) => rowKeyOf(index, entry)
    note(report.stale, [...stale].filter((entry) => entry !== last[0]).map(keyOf))
    for (const [a, b] of duplicatesAmong(index, kept))
      note(report.duplicates, [[keyOf(a), keyOf(b)]])
    last = kept.slice(-1)
  })
  if (options.repair && report.missing.length + report.stale.length > 0)
    await setIndexStateAndWait(engine, named, 'mending', options)
  return report
}
