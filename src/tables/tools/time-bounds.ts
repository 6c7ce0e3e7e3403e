/** Converts the times that a user types as query bounds to ISO strings, as indexes store Dates. */
import { inspect } from 'node:util'
import type { Range } from '../api/api.js'
import { type IndexDefinition, indexError } from '../format/catalog.js'
import { parseTime } from '../format/written-time.js'
import type { RawRow } from './inspector-api.js'

const STORED_FORM = '0000-00-00T00:00:00.000Z'
/** The maximum of each part, from year to second. Day 31 is accepted as the end of any month. */
const PARTS_MAX = [9999, 12, 31, 24, 59, 59]

/**
 * Converts the bounds on Date fields to ISO strings. Tools have no schema, so the rows from
 * `samples` show which fields are Dates. A time without a zone is UTC, like the displayed rows.
 * Throws a TablesError if a bound on a Date field is not a time.
 */
export async function withStoredTimes(
  index: IndexDefinition,
  range: Range<unknown>,
  now: number,
  samples: () => Promise<readonly RawRow[]>,
): Promise<Range<unknown>> {
  const bounds = Object.entries(range).filter(([, bound]) => bound !== undefined)
  if (bounds.length === 0) return range
  const rows = await samples()
  const isExact = inspect(range.gte) === inspect(range.lte) && range.gte !== undefined
  const stored = (value: unknown, at: number, takesStart: 'first' | 'last' | 'never'): unknown => {
    const field = index.on[at]
    const dated = rows.filter(({ dates }) => dates?.some((steps) => steps?.[0] === field))
    if (dated.length === 0 || (typeof value !== 'string' && typeof value !== 'number')) return value
    // A partial time, such as 2030-01, already sorts correctly.
    const start = String(value).replace(' ', 'T')
    const isStart = takesStart !== 'never' && beginsTime(start)
    if (isStart && takesStart === 'first') return start
    const ms = parseTime(String(value), now, 'utc')
    if (ms !== null) return new Date(ms).toISOString()
    if (isStart) return start
    if (dated.length < rows.length) return value
    const got = inspect(value, { maxStringLength: 64 })
    throw indexError(
      'Invalid',
      index,
      `needs a time like 2030-01-01T12:00Z for ${field}, and got ${got}`,
    )
  }
  return Object.fromEntries(
    bounds.map(([name, bound]) => {
      const ofValue = name === 'prefix' || isExact ? 'never' : 'last'
      return Array.isArray(bound)
        ? [name, bound.map((value, at) => stored(value, at, ofValue))]
        : [name, stored(bound, 0, name === 'prefix' ? 'first' : ofValue)]
    }),
  )
}

function beginsTime(text: string): boolean {
  if (!STORED_FORM.startsWith(text.replace(/\d/g, '0'))) return false
  const parts = text.split(/\D/)
  return PARTS_MAX.every((max, at) => Number(parts[at] ?? 0) <= max)
}
