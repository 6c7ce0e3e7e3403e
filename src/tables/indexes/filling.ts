/**
 * Builds, checks or drops an index, one batch at a time. A stored cursor records the progress. It
 * first scans the rows to write their index entries, and then scans the entries to check them.
 */
import { compare, op } from '../../client/etcd/txn.js'
import { TablesError } from '../api/errors.js'
import type { StoredIndex } from '../api/index-api.js'
import type { TransactionRun } from '../commit/run.js'
import type { Batch } from '../engine/batches.js'
import { writeCatalog } from '../engine/stored-catalog.js'
import { type IndexDefinition, type IndexId, isSameIndex } from '../format/catalog.js'
import {
  duplicateError,
  indexEntryIfValid,
  indexEntryOf,
  indexedValuesOf,
  indexFolderOf,
  rowPathOf,
} from '../format/entries.js'
import { deletionMarkOf, folderOf, INDEXES, startingWith, successorOf } from '../format/paths.js'
import { parseStoredValue } from '../format/values.js'
import type { ByteBudget } from '../store/budget.js'
import { type Entry, nestedTxn } from '../store/store.js'

/** Index entries have no value, so a batch of entries is this many times as long as one of rows. */
const ENTRIES_PER_ROW = 4

export const progressPathOf = ({ table, name }: IndexId): string => `${INDEXES}/${table}/${name}`

export interface IndexBuildStep {
  /** The new stored cursor, or undefined if the work is complete. */
  readonly progress: string | undefined
  /** Rows that cannot be indexed, and duplicates. */
  readonly findings: readonly Error[]
}

interface Step {
  readonly from: string
  readonly batch: Batch
  readonly findings: Error[]
}

export async function advanceIndexBuild(
  run: TransactionRun,
  all: readonly StoredIndex[],
  index: StoredIndex,
  text: string | undefined,
  batch: Batch,
): Promise<IndexBuildStep> {
  const isDropped = index.state === 'dropping'
  const first = `${isDropped ? indexFolderOf(index) : index.table}/`
  const { from = first } = parseStoredValue(text) as { from?: string }
  const findings: Error[] = []
  const step = isDropped ? remove : folderOf(from) === index.table ? fill : check
  const next = await step(run, index, { from, batch, findings })
  const progress = next === null ? undefined : JSON.stringify(next)
  run.set(progressPathOf(index), progress)
  if (next === null) {
    const done: StoredIndex[] = isDropped ? [] : [{ ...index, state: 'ready' }]
    writeCatalog(
      run,
      all.flatMap((one) => (isSameIndex(one, index) ? done : one)),
    )
  }
  return { progress, findings }
}

/** Writes each entry only if its row is unchanged, so concurrent writes cannot fail the commit. */
async function fill(run: TransactionRun, index: StoredIndex, { from, batch, findings }: Step) {
  const { store } = run.snapshot
  const rows = await listFrom(run, from, batch.limit, batch.budget)
  batch.take(rows.map(({ path, text }) => [path, text]))
  for (const { path, text, revision } of rows) {
    const entry = indexEntryOf(index, path, parseStoredValue(text))
    if (entry instanceof TablesError) findings.push(entry)
    if (typeof entry !== 'string') continue
    const isUnchanged = compare.modRevision(store.keyOf(path), '=', revision)
    const put = nestedTxn({ compare: [isUnchanged], success: [store.set(entry, '')] })
    if (!run.addOperation(entry, put)) return { from: path }
    run.needsSpace = true
  }
  const last = batch.isLast(rows.length) ? undefined : rows.at(-1)
  if (last !== undefined) return { from: successorOf(last.path) }
  const isChecked = index.unique || index.state === 'mending'
  return isChecked ? { from: `${indexFolderOf(index)}/` } : null
}

async function check(run: TransactionRun, index: StoredIndex, { from, batch, findings }: Step) {
  const isMended = index.state === 'mending'
  const limit = 1 + batch.limit * (isMended ? 1 : ENTRIES_PER_ROW)
  const listed = (await listFrom(run, from, limit, batch.budget)).map(({ path }) => path)
  const { entries, stale } = isMended
    ? await compareWithRows(run, index, batch, listed.slice(0, 1), listed.slice(1))
    : { entries: listed, stale: new Set<string>() }
  // Add these rows to the read set, since a concurrent write could make a stale entry valid.
  await run.allBefore(Array.from(stale, (entry) => rowPathOf(index, entry)))
  for (const entry of stale) run.set(entry, undefined)
  const kept = entries.filter((entry) => !stale.has(entry))
  for (const [other, entry] of duplicatesAmong(index, kept))
    findings.push(duplicateError(index, entry, other))
  // The next batch rereads the last entry, since the following one may be its duplicate.
  const isLast = entries.length === listed.length && listed.length < limit && !batch.budget.isSpent
  return isLast ? null : { from: entries.at(-1) ?? from }
}

async function remove(run: TransactionRun, index: StoredIndex, { from, batch }: Step) {
  const { store } = run.snapshot
  const [folder, limit] = [indexFolderOf(index), batch.limit * ENTRIES_PER_ROW]
  const listed = await listFrom(run, from, limit, batch.budget)
  const last = batch.budget.isSpent ? listed.at(-1) : listed[limit - 1]
  const to = last === undefined ? startingWith(`${folder}/`).to : successorOf(last.path)
  run.addOperation(from, op.delete(store.keyOf(from), { rangeEnd: store.keyOf(to) }))
  if (last !== undefined) return { from: to }
  run.addOperation(deletionMarkOf(folder), store.set(deletionMarkOf(folder), undefined))
  return null
}

function listFrom(
  run: TransactionRun,
  from: string,
  limit: number,
  budget: ByteBudget,
): Promise<readonly Entry[]> {
  const { to } = startingWith(`${folderOf(from)}/`)
  return run.peek(from, (snapshot) => snapshot.list({ from, to }, limit, false, budget))
}

/**
 * Checks index entries against their rows. Returns the entries whose rows fit into the batch, and
 * the stale ones among them. `repeated` is the last entry of the previous batch. Its row does not
 * count towards the byte budget, because otherwise one large row would stall the scan.
 */
export async function compareWithRows(
  run: TransactionRun,
  index: IndexDefinition,
  batch: Batch,
  repeated: readonly string[],
  further: readonly string[],
) {
  const pathsOf = (some: readonly string[]) => some.map((entry) => rowPathOf(index, entry))
  const [first, found] = await Promise.all([
    run.peek(`${index.table}/`, (snapshot) => snapshot.getAll(pathsOf(repeated))),
    batch.fetch(run, pathsOf(further)),
  ])
  const right = new Set(
    [...first, ...found].map(
      (row) => row && indexEntryIfValid(index, row.path, parseStoredValue(row.text)),
    ),
  )
  const entries = [...repeated, ...further.slice(0, found.length)]
  return { entries, stale: new Set(entries.filter((entry) => !right.has(entry))) }
}

/** Returns the pairs of adjacent entries that have the same values. */
export function duplicatesAmong(
  index: IndexDefinition,
  entries: readonly string[],
): [string, string][] {
  if (!index.unique) return []
  return entries.flatMap((entry, at): [string, string][] => {
    const next = entries[at + 1]
    return next?.startsWith(indexedValuesOf(index, entry)) ? [[entry, next]] : []
  })
}
