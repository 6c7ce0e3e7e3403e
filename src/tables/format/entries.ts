/**
 * Index entries (docs/internals/tables-format.md). An entry is a key without a value, made of a
 * row's indexed values and its key. It depends only on the stored JSON, so a writer needs no
 * schema.
 */
import { inspect, types } from 'node:util'
import type { Key, Range } from '../api/api.js'
import { DuplicateError, TablesError } from '../api/errors.js'
import { type IndexDefinition, type IndexId, indexError } from './catalog.js'
import { fieldOf, isPlainObject } from './json.js'
import { encodePart, narrowSpan, type Span, startingWith, tableAndKeyOf } from './paths.js'

const VALUES_BYTES_MAX = 2_048
const SHOWN = { depth: 0, maxArrayLength: 8, maxStringLength: 100, breakLength: 1_000 }
/** Such dates cannot be indexed: their ISO strings have a sign, and would not sort by time. */
const FAR_DATE = 'a Date outside the years 0 to 9999'

type Members = Readonly<Record<string, unknown>>

export const indexFolderOf = ({ table, name }: IndexId): string => `${table}~by~${name}`

/** Returns the row's index entry, undefined if it has none, or an error if it cannot be indexed. */
export function indexEntryOf(
  index: IndexDefinition,
  path: string,
  { row, dates }: Members,
): string | undefined | TablesError {
  if (!isPlainObject(row)) return undefined
  const values = index.on.map((field) => fieldOf(row, field) ?? null)
  if (values.includes(null)) return undefined
  const refusal = (kind: TablesError['kind'], what: string) =>
    indexError(kind, index, `cannot have ${what}`, tableAndKeyOf(path).key)
  let encoded = ''
  for (const [at, value] of values.entries()) {
    const [field, part] = [index.on[at], partOf(value)]
    const isDate = () => Array.isArray(dates) && dates.some((steps) => steps?.[0] === field)
    if (part === null)
      return refusal('Invalid', `value.${field}, which is not a string, number, boolean or Date`)
    if (/^[+-]/.test(part) && isDate())
      return refusal('Invalid', `value.${field}, which is ${FAR_DATE}`)
    encoded += `${part}#`
    if (encoded.length > VALUES_BYTES_MAX)
      return refusal('TooLarge', `value.${field}: the values are over ${VALUES_BYTES_MAX} bytes`)
  }
  return `${indexFolderOf(index)}/${encoded}${path.slice(index.table.length + 1)}`
}

/** Like `indexEntryOf`, but also returns undefined for a row that cannot be indexed. */
export function indexEntryIfValid(
  index: IndexDefinition,
  path: string,
  row: Members,
): string | undefined {
  const entry = indexEntryOf(index, path, row)
  return entry instanceof TablesError ? undefined : entry
}

/** Returns the start of an index entry: the indexed values, without the row's key. */
export function indexedValuesOf({ on }: IndexDefinition, entry: string): string {
  return `${entry.split('#', on.length).join('#')}#`
}

export function rowPathOf(index: IndexDefinition, entry: string): string {
  return `${index.table}/${entry.slice(indexedValuesOf(index, entry).length)}`
}

export const rowKeyOf = (index: IndexDefinition, entry: string): Key =>
  tableAndKeyOf(rowPathOf(index, entry)).key

export function duplicateError(
  index: IndexDefinition,
  entry: string,
  other: string,
): DuplicateError {
  const [key, otherKey] = [rowKeyOf(index, entry), rowKeyOf(index, other)]
  const message =
    `the index ${index.name} is unique, and the row ${JSON.stringify(otherKey)} ` +
    `has the same ${index.on.join(' and ')}`
  return new DuplicateError(message, { table: index.table, key, index: index.name, otherKey })
}

export function spanOfIndex(index: IndexDefinition, range: Range<unknown>): Span {
  const { prefix = [] } = range
  const of = (bound: unknown) => startingWith(entryPrefixOf(index, bound))
  // A string prefix may match just the beginning of the first value, so drop the separator.
  const all = typeof prefix === 'string' ? startingWith(of(prefix).from.slice(0, -1)) : of(prefix)
  return narrowSpan(all, range, of)
}

/** Returns the common prefix of the entries that start with these values. */
export function entryPrefixOf(index: IndexDefinition, given: unknown): string {
  const values: readonly unknown[] = Array.isArray(given) ? given : [given]
  const invalid = (what: string) =>
    indexError('Invalid', index, `is on ${index.on.join(', ')}, and cannot look for ${what}`)
  if (values.length > index.on.length) throw invalid(inspect(given, SHOWN))
  const parts = Array.from(values, (value) => {
    const part = partOf(types.isDate(value) ? new Date(value).toJSON() : value)
    if (part === null) throw invalid(inspect(value, SHOWN))
    if (types.isDate(value) && /^[+-]/.test(part)) throw invalid(FAR_DATE)
    // Truncating the value is safe, because no index entry has a longer value.
    return `${part.slice(0, VALUES_BYTES_MAX)}#`
  })
  return `${indexFolderOf(index)}/${parts.join('')}`
}

function partOf(value: unknown): string | null {
  if (typeof value === 'string') return encodePart(value)
  if (typeof value === 'boolean') return `$${value}`
  if (typeof value !== 'number' || Number.isNaN(value)) return null
  // A double's bytes sort numerically after flipping the sign bit, or all bits if negative.
  const bytes = Buffer.alloc(8)
  bytes.writeDoubleBE(Math.abs(value))
  const bits = bytes.readBigUInt64BE() | (1n << 63n)
  return `$${(value < 0 ? BigInt.asUintN(64, ~bits) : bits).toString(16).padStart(16, '0')}`
}
