/**
 * One batch of the work on an index that is not ready. The store has the path at which the work goes
 * on: first in the rows, which get their entries, and then in the entries, which are checked.
 */
import { compare, op } from '../../client/etcd/txn.js'
import { TablesError } from '../api/errors.js'
import type { StoredIndex } from '../api/index-api.js'
import type { Run } from '../commit/run.js'
import { lengthAfter } from '../engine/batches.js'
import { writeCatalog } from '../engine/stored-catalog.js'
import { type Definition, isNamed, type Named } from '../format/catalog.js'
import {
  duplicateError,
  entriesOf,
  entryOf,
  rowPathOf,
  storedEntryOf,
  valuesOf,
} from '../format/entries.js'
import { deletionMarkOf, folderOf, INDEXES, startingWith, successorOf } from '../format/paths.js'
import { membersOf } from '../format/values.js'
import { type Entry, nested } from '../store/store.js'

/** Of entries, if their rows are not read. */
const ENTRIES_LENGTH = 2_000

export const progressOf = ({ table, name }: Named): string => `${INDEXES}/${table}/${name}`

export interface Batch {
  /** The new text of the progress. */
  readonly progress: string | undefined
  /** Rows that cannot be indexed, and duplicates. */
  readonly findings: readonly Error[]
}

/** `length` is the number of rows to read at a time. */
interface Progress {
  readonly from: string
  readonly length: number
}

export async function advance(
  run: Run,
  all: readonly StoredIndex[],
  index: StoredIndex,
  text: string | undefined,
): Promise<Batch> {
  const isDropped = index.state === 'dropping'
  const first = `${isDropped ? entriesOf(index) : index.table}/`
  const { from = first, length = lengthAfter([]) } = membersOf(text) as Partial<Progress>
  const findings: Error[] = []
  const step = isDropped ? remove : folderOf(from) === index.table ? fill : check
  const next = await step(run, index, { from, length }, findings)
  const progress = next === null ? undefined : JSON.stringify(next)
  run.set(progressOf(index), progress)
  if (next === null) {
    const done: StoredIndex[] = isDropped ? [] : [{ ...index, state: 'ready' }]
    writeCatalog(
      run,
      all.flatMap((one) => (isNamed(one, index) ? done : one)),
    )
  }
  return { progress, findings }
}

/** The store skips each row that has changed since, so no write to the table fails this commit. */
async function fill(run: Run, index: StoredIndex, progress: Progress, findings: Error[]) {
  const { store } = run.snapshot
  const rows = await listFrom(run, progress.from, progress.length)
  const length = lengthAfter(rows.map(({ path, text }) => [path, text]))
  for (const { path, text, revision } of rows) {
    const entry = entryOf(index, path, membersOf(text))
    if (entry instanceof TablesError) findings.push(entry)
    if (typeof entry !== 'string') continue
    const isUnchanged = compare.modRevision(store.keyOf(path), '=', revision)
    const put = nested({ compare: [isUnchanged], success: [store.set(entry, '')] })
    if (!run.addOperation(entry, put)) return { from: path, length }
    run.needsSpace = true
  }
  const last = rows[progress.length - 1]
  if (last !== undefined) return { from: successorOf(last.path), length }
  const isChecked = index.unique || index.state === 'mending'
  return isChecked ? { from: `${entriesOf(index)}/`, length } : null
}

async function check(run: Run, index: StoredIndex, progress: Progress, findings: Error[]) {
  const isMended = index.state === 'mending'
  const length = isMended ? progress.length + 1 : ENTRIES_LENGTH
  const entries = (await listFrom(run, progress.from, length)).map(({ path }) => path)
  const stale = new Set(isMended ? await staleAmong(run, index, entries) : [])
  // The commit depends on these rows, since a writer may give one of them this entry.
  await run.allBefore(Array.from(stale, (entry) => rowPathOf(index, entry)))
  for (const entry of stale) run.set(entry, undefined)
  const kept = entries.filter((entry) => !stale.has(entry))
  for (const [other, entry] of duplicatesAmong(index, kept))
    findings.push(duplicateError(index, entry, other))
  // The last one is read again, as the next may be its duplicate.
  const last = entries[length - 1]
  return last === undefined ? null : { ...progress, from: last }
}

async function remove(run: Run, index: StoredIndex, progress: Progress) {
  const { store } = run.snapshot
  const [{ from }, folder] = [progress, entriesOf(index)]
  const last = (await listFrom(run, from, ENTRIES_LENGTH))[ENTRIES_LENGTH - 1]
  const to = last === undefined ? startingWith(`${folder}/`).to : successorOf(last.path)
  run.addOperation(from, op.delete(store.keyOf(from), { rangeEnd: store.keyOf(to) }))
  if (last !== undefined) return { ...progress, from: to }
  run.addOperation(deletionMarkOf(folder), store.set(deletionMarkOf(folder), undefined))
  return null
}

function listFrom(run: Run, from: string, limit: number): Promise<readonly Entry[]> {
  const { to } = startingWith(`${folderOf(from)}/`)
  return run.peek(from, (snapshot) => snapshot.list({ from, to }, limit))
}

/** Returns the entries that their rows do not have. */
export async function staleAmong(run: Run, index: Definition, entries: readonly string[]) {
  const paths = entries.map((entry) => rowPathOf(index, entry))
  const rows = await run.peek(`${index.table}/`, (snapshot) => snapshot.getAll(paths))
  const right = new Set(rows.map(({ path, text }) => storedEntryOf(index, path, membersOf(text))))
  return entries.filter((entry) => !right.has(entry))
}

/** Returns the neighbours that have the same values. */
export function duplicatesAmong(index: Definition, entries: readonly string[]): [string, string][] {
  if (!index.unique) return []
  return entries.flatMap((entry, at): [string, string][] => {
    const next = entries[at + 1]
    return next?.startsWith(valuesOf(index, entry)) ? [[entry, next]] : []
  })
}
