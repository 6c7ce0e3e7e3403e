/** Rejects queries with unsupported conditions. Ignoring them could return other users' rows. */
import { inspect } from 'node:util'
import type { Schema } from '../api/api.js'
import { TablesError } from '../api/errors.js'
import type { Transaction } from '../engine/transaction.js'
import { isPlainObject } from '../format/json.js'
import { startingWith } from '../format/paths.js'
import { parseStoredValue } from '../format/values.js'
import { PROBED_FIELDS_MAX, probeSchema } from './reading.js'

const RANGE = ['equals', 'prefix', 'gt', 'gte', 'lt', 'lte']
const OPTIONS = [
  ...RANGE,
  'after',
  'limit',
  'reverse',
  'raw',
  'allowIncomplete',
  'signal',
  'timeoutMs',
]
/** The names that other libraries use for conditions. */
const CONDITION =
  /^(\$.*|where|filters?|query|selector|match|eq|equal(To)?|is|in|only|keys?|values?|neq?|not|like|contains|(starts|begins)With|range|between|above|below|before|from|to|(start|end)(At|After|Before|Key)?)$/i
const SHOWN = { depth: 0, maxArrayLength: 8, maxStringLength: 100, breakLength: 1_000 }

/** Validates a query, and returns its unknown options for `rejectFieldFilters` to check. */
export function checkQuery(table: string, query: unknown): string[] {
  const invalid = (message: string) => new TablesError('Invalid', message, { table })
  if (!isQuery(query))
    throw invalid(`a query must be an object like { equals: value }, not ${inspect(query, SHOWN)}`)
  if ('equals' in query) {
    const values = [query.equals].flat()
    if (values.length === 0 || values.includes(undefined))
      throw invalid(`\`equals\` needs a value, got ${inspect(query.equals, SHOWN)}`)
  }
  if ('prefix' in query && query.prefix === undefined)
    throw invalid('`prefix` needs a value, got undefined: omit it to select all rows')
  const unknown = Object.keys(query).filter((name) => !OPTIONS.includes(name))
  const word = unknown.find((name) => isCondition(query, name))
  if (word !== undefined)
    throw invalid(`"${word}" is not a condition: expected one of ${RANGE.join(', ')}`)
  return unknown
}

/** Whether an option is another library's filter. One that is undefined can safely be ignored. */
const isCondition = (query: unknown, name: string): boolean =>
  CONDITION.test(name) && Object(query)[name] !== undefined

/** Accepts a plain object, or a class instance with query options, as a web framework may pass. */
function isQuery(query: unknown): query is object {
  if (isPlainObject(query)) return true
  const isInstance = Object.prototype.toString.call(query) === '[object Object]'
  return isInstance && OPTIONS.some((name) => name !== 'equals' && name in Object(query))
}

/** Throws if an option is named after a field of an index, the schema or the first row. */
export async function rejectFieldFilters(
  { run, indexing }: Transaction,
  table: string,
  schema: Schema<unknown> | undefined,
  names: readonly string[],
): Promise<void> {
  const [first] = await run.list(startingWith(`${table}/`), { limit: 1, isCompared: false })
  const { row } = parseStoredValue(first?.[1])
  const sample = isPlainObject(row) ? row : {}
  const isChecked = (name: string) =>
    schema !== undefined &&
    probeSchema({ ...sample, [name]: Symbol() }, schema, { table }).rejected.some(
      ([first]) => first === name,
    )
  const isField = (name: string) =>
    indexing.declared.some((index) => index.table === table && index.on.includes(name)) ||
    Object.hasOwn(sample, name) ||
    // Also try a made-up name, because a strict schema rejects every unknown field.
    (isChecked(name) && !isChecked(`no ${name}`))
  const field = names.slice(0, PROBED_FIELDS_MAX).find(isField)
  if (field === undefined) return
  const message = `a query cannot name the field "${field}": ask an index on it for { equals: value }`
  throw new TablesError('Invalid', message, { table })
}

/** Rejects conditions in a listing of jobs, which supports no ranges. */
export function rejectJobFilters(queue: string, options: unknown): void {
  const word = Object.keys(Object(options)).find(
    (one) => one === 'equals' || isCondition(options, one),
  )
  if (word === undefined) return
  const message = `"${word}" is not a condition: jobs are listed only by \`state\``
  throw new TablesError('Invalid', message, { table: queue })
}
