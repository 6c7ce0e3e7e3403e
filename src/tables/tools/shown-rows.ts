/** Lists and edits rows in their stored form, for tools that have no layout. */

import { inspect } from 'node:util'
import type { Key, ListOptions } from '../api/api.js'
import { type Place, requireCount, TablesError } from '../api/errors.js'
import type { StoredIndex } from '../api/index-api.js'
import type { TransactionRun } from '../commit/run.js'
import { type Batch, BatchSizer } from '../engine/batches.js'
import { readCatalog } from '../engine/stored-catalog.js'
import { indexError, isSameIndex } from '../format/catalog.js'
import { indexEntryIfValid, rowPathOf, spanOfIndex } from '../format/entries.js'
import { type Field, fieldNameOf, fieldsOf, valueAt } from '../format/fields.js'
import { type Serialized, serialize } from '../format/json.js'
import { folderOf, spanAfter, spanOf, tableAndKeyOf } from '../format/paths.js'
import { dateOf, expiryOf, isExpired } from '../format/timers.js'
import { parseStoredValue } from '../format/values.js'
import { parseTime } from '../format/written-time.js'
import { serializeRow } from '../rows/rows.js'
import type { Entry } from '../store/store.js'
import type { DatePaths, RawRow, RowEdit, RowPage, RowQuery } from './inspector-api.js'
import { withStoredTimes } from './time-bounds.js'

export const PAGE_LENGTH = { usual: 100, max: 1_000 }
const PAGE_BYTES = 4_000_000

export function rawRowOf({ path, text, revision }: Entry): RawRow {
  const [{ key }, { row, dates }, expires] = [
    tableAndKeyOf(path),
    parseStoredValue(text),
    expiryOf(text),
  ]
  if (row === undefined) return { key, text, revision }
  return {
    key,
    row,
    ...(Array.isArray(dates) && { dates }),
    ...(expires && { expires }),
    revision,
  }
}

/** Returns a page of rows. It deletes no expired rows, so read permission is enough. */
export async function pageOf(
  run: TransactionRun,
  table: string,
  query: RowQuery,
  now: number,
): Promise<RowPage> {
  const { after, limit = PAGE_LENGTH.usual, prefix, gt, gte, lt, lte } = query
  requireCount('limit', limit, 1, { table })
  const [reverse, range] = [Boolean(query.reverse), { prefix, gt, gte, lt, lte }]
  const index = query.index === undefined ? undefined : await readyIndex(run, table, query.index)
  const all = index
    ? spanOfIndex(index, await withStoredTimes(index, range, now, () => endsOf(run, index)))
    : spanOf(table, range as ListOptions<Key>)
  const folder = `${folderOf(all.from)}/`
  let last = after && folder + Buffer.from(after, 'base64url').toString('latin1')
  const counted = run.count(all)
  const rows: RawRow[] = []
  let [left, bytes] = [Math.min(limit, PAGE_LENGTH.max), 0]
  /** Adds one batch of rows to the page. Returns whether more rows follow. */
  const addRows = async (batch: Batch): Promise<boolean> => {
    const [span, wanted] = [last ? spanAfter(all, last, reverse) : all, Math.min(left, batch.limit)]
    if (span.from >= span.to) return false
    // Read one extra row to find out whether more follow.
    const listed = await run.peek(folder, (snapshot) =>
      snapshot.list(span, wanted + 1, reverse, batch.budget),
    )
    const taken = listed.slice(0, wanted)
    batch.take(taken.map(({ path, text }) => [path, text]))
    const found = index ? await rowsBehind(run, index, taken, batch) : taken
    rows.push(...found.filter(({ text }) => !isExpired(text, now)).map(rawRowOf))
    last = taken[batch.length - 1]?.path ?? last
    left -= batch.length
    bytes += batch.length * batch.rowBytes
    return listed.length > batch.length || batch.budget.isSpent
  }
  for (const batches = new BatchSizer(); left > 0 && bytes < PAGE_BYTES;)
    if (!(await batches.next((begin) => addRows(begin())))) return { rows, count: await counted }
  const next = Buffer.from(last?.slice(folder.length) ?? '', 'latin1').toString('base64url')
  // Use a placeholder for the empty key, whose empty cursor would look like the end.
  return { rows, next: next || 'A', count: await counted }
}

async function readyIndex(run: TransactionRun, table: string, name: string): Promise<StoredIndex> {
  const all = (await readCatalog(run)) ?? []
  const index = all.find((one) => isSameIndex(one, { table, name }))
  if (index?.state === 'ready') return index
  if (index !== undefined) throw indexError('Invalid', index, `is not ready: it is ${index.state}`)
  const others = all.flatMap((one) => (one.table === table ? one.name : [])).join(', ')
  throw indexError('Invalid', { table, name }, `is not in the store, which has ${others || 'none'}`)
}

/** Returns the first and the last row of an index. */
async function endsOf(run: TransactionRun, index: StoredIndex): Promise<RawRow[]> {
  const all = spanOfIndex(index, {})
  const ends = await run.peek(`${folderOf(all.from)}/`, (snapshot) =>
    Promise.all([false, true].map((reverse) => snapshot.list(all, 1, reverse))),
  )
  const rows = await run.peek(`${index.table}/`, (snapshot) =>
    Promise.all(ends.flat().map(({ path }) => snapshot.get(rowPathOf(index, path)))),
  )
  return rows.flat().map(rawRowOf)
}

async function rowsBehind(
  run: TransactionRun,
  index: StoredIndex,
  entries: readonly Entry[],
  batch: Batch,
) {
  const paths = entries.map(({ path }) => rowPathOf(index, path))
  const rows = await batch.fetch(run, paths)
  // Skip stale index entries: another tool may have changed a row without updating the index.
  return rows.flatMap((row, at) =>
    row && indexEntryIfValid(index, row.path, parseStoredValue(row.text)) === entries[at]?.path
      ? row
      : [],
  )
}

/** Returns the value to store instead of `before`. Throws if the edit is invalid. */
export function textOfEdit(edit: RowEdit, before: string | undefined, place: Place): string {
  const { row, expires = expiryOf(before), addedDates } = edit
  const plain = storable(row, false, place)
  const { dates: listed = datePathsAfterEdit(row, before) } = edit
  if (!Array.isArray(listed) || !listed.every(Array.isArray))
    throw new TablesError('Invalid', 'dates must be a list like [["createdAt"]]', place)
  const dates = addedDates === undefined ? listed : distinct([...listed, ...addedDates])
  const inexact = dates.filter((steps) => {
    const value = valueAt(row, steps)
    return isoOf(['value', ...steps].join('.'), value, place) !== value
  })
  // An index compares the stored strings, so normalize each Date as an application would.
  const stored =
    inexact.length === 0
      ? { ...plain, dates }
      : storable(withDates(plain, dates, place), true, place)
  return serializeRow(
    stored,
    expires === null || expires === undefined ? undefined : timeOf('expires', expires, place),
  )
}

function withDates({ json }: Serialized, dates: DatePaths, place: Place): unknown {
  const top = { value: JSON.parse(json) }
  for (const steps of dates) {
    const path = ['value', ...steps]
    const text = valueAt(top, path)
    // A path may be listed twice, in which case the value is already a Date.
    if (typeof text !== 'string') continue
    const date = new Date(isoOf(path.join('.'), text, place))
    Object(valueAt(top, path.slice(0, -1)))[path.at(-1) ?? ''] = date
  }
  return top.value
}

const distinct = (places: DatePaths): DatePaths => [
  ...new Map(places.map((steps) => [JSON.stringify(steps.map(String)), steps])).values(),
]

function storable(row: unknown, allowsDates: boolean, place: Place): Serialized {
  const serialized = serialize(row, allowsDates, place)
  if (serialized instanceof TablesError) throw serialized
  return serialized
}

/**
 * Returns the paths at which the edited row has Dates. A string that starts like a date stays a
 * Date if its field held a Date before. Array elements may have moved, so they are matched by their
 * previous value first, and only then by position.
 */
export function datePathsAfterEdit(row: unknown, before: string | undefined): DatePaths {
  if (before === undefined) return []
  const { row: old, dates } = parseStoredValue(before)
  if (!Array.isArray(dates)) return []
  const placeText = (path: readonly unknown[]) => JSON.stringify(path.map(String))
  const listed = new Set(dates.filter(Array.isArray).map(placeText))
  const [ofDates, ofStrings] = [new Set<string>(), new Set<string>()]
  for (const { path, value } of stringsOf(old)) {
    const seen = listed.has(placeText(path)) ? ofDates : ofStrings
    seen.add(fieldNameOf(path)).add(`${fieldNameOf(path)} ${value}`)
  }
  return stringsOf(row)
    .filter(({ path, value }) => {
      if (!/^[+-]?\d{4,6}-\d/.test(String(value))) return false
      const clue = [`${fieldNameOf(path)} ${value}`, fieldNameOf(path)].find(
        (one) => ofDates.has(one) !== ofStrings.has(one),
      )
      return clue === undefined ? listed.has(placeText(path)) : ofDates.has(clue)
    })
    .map(({ path }) => path)
}

const stringsOf = (row: unknown): Field[] =>
  [{ path: [], value: row }, ...fieldsOf(row)].filter(({ value }) => typeof value === 'string')

/** Parses an expiry or due time, and returns it in the stored form. */
export const timeOf = (name: string, value: unknown, place: Place): string =>
  dateOf(Date.parse(isoOf(name, value, place)))

/** Parses a time into an ISO string. Requires a zone, or the result would depend on the machine. */
function isoOf(name: string, value: unknown, place: Place): string {
  const ms = typeof value === 'string' ? parseTime(value, Number.NaN, 'refused') : null
  if (ms !== null) return new Date(ms).toISOString()
  const message = `${name} must be a time like 2030-01-01T00:00:00Z, got ${inspect(value, { maxStringLength: 64 })}`
  throw new TablesError('Invalid', message, place)
}
