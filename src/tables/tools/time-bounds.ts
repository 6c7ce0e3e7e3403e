/** An index compares a Date as its ISO string, so a time that somebody has typed has to get that form. */
import { inspect } from 'node:util'
import type { Range } from '../api/api.js'
import { type Definition, indexError } from '../format/catalog.js'
import { parseTime } from '../format/written-time.js'
import type { ShownRow } from './inspector-api.js'

const STORED_FORM = '0000-00-00T00:00:00.000Z'
/** From the year to the second. Day 31 serves as the end of any month. */
const PARTS_MAX = [9999, 12, 31, 24, 59, 59]

/**
 * Tools have no schema, so `samples` tells which fields are Dates. A time without a zone is in UTC, as the
 * rows are shown. Throws a TablesError if a bound of such a field is no time.
 */
export async function withStoredTimes(
  index: Definition,
  range: Range<unknown>,
  now: number,
  samples: () => Promise<readonly ShownRow[]>,
): Promise<Range<unknown>> {
  const bounds = Object.entries(range).filter(([, bound]) => bound !== undefined)
  if (bounds.length === 0) return range
  const rows = await samples()
  const isExact = inspect(range.gte) === inspect(range.lte) && range.gte !== undefined
  const stored = (value: unknown, at: number, takesStart: 'first' | 'last' | 'never'): unknown => {
    const field = index.on[at]
    const dated = rows.filter(({ dates }) => dates?.some((steps) => steps?.[0] === field))
    if (dated.length === 0 || (typeof value !== 'string' && typeof value !== 'number')) return value
    // The beginning of a time, such as 2030-01, sorts right as it is.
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
