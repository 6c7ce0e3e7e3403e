/** Converts between stored keys and the JSON lines of an export (docs/tables/tools.md). */
import { inspect } from 'node:util'
import type { Key } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import { definitionOf, type IndexDefinition } from '../format/catalog.js'
import { fieldOf, isPlainObject, serialize } from '../format/json.js'
import { CRONS, deadFolderOf, deadPathOf, folderOf, keyOf, ONCE, pathOf } from '../format/paths.js'
import { type CronPatternInZone, checkPattern } from '../format/plan.js'
import { parseStoredValue } from '../format/values.js'
import { cronPathOf } from '../jobs/crons.js'
import { requireName } from './inspector.js'
import type { RowEdit } from './inspector-api.js'
import { textOfEdit, timeOf } from './shown-rows.js'

export const EXPORT = { format: 'quorate-tables', version: 1 } as const

type Members = Readonly<Record<string, unknown>>

/** A key and value to export or import. `name` is its table or queue. */
export interface ExportedEntry {
  readonly type: 'rows' | 'jobs' | 'crons' | 'once'
  readonly name?: string
  readonly path: string
  readonly text: string
  /** For a job that is not dead, its position among the jobs due in the same millisecond. */
  readonly order?: number
}

export type ExportLine =
  | ExportedEntry
  | { readonly type: 'start' }
  | { readonly type: 'end' }
  | { readonly type: 'index'; readonly index: IndexDefinition }

const OF_ROW = ['row', 'dates', 'expires']
const OF_JOB = ['due', 'data', 'attempts', 'error', 'claim', 'lost', 'cutOff', 'behind', 'order']
const OF_DEAD = ['dead', 'expires', 'data', 'attempts', 'error', 'failed', 'stack', 'claim']

/** Returns a stored key's export line, or null if another tool wrote it in a foreign format. */
export function lineOf({ type, name, path, text, order }: ExportedEntry): Members | null {
  const members = parseStoredValue(text)
  const dead = folderOf(path) !== (name ?? CRONS) && { dead: true }
  try {
    const key = keyOf(path)
    if (type === 'rows' || type === 'once') {
      const { row, dates, expires } = members
      const about = type === 'rows' ? { table: name, key } : { once: key }
      return row === undefined ? null : { ...about, row, dates, expires }
    }
    if (members.data === undefined || typeof key !== 'string') return null
    const about = type === 'jobs' ? { queue: name, id: key } : { cron: key }
    return { ...about, ...dead, ...members, ...(order && { order }) }
  } catch {
    return null
  }
}

/** Parses and validates a line. Throws a TablesError if it is invalid. */
export function parseLine(value: unknown): ExportLine {
  const line: Members = isPlainObject(value) ? value : {}
  if ('index' in line && 'table' in line && !('row' in line)) {
    const { table, index, ...options } = line
    const named = { table: requireName(table as string), name: requireName(index as string) }
    return { type: 'index', index: definitionOf(named, options) }
  }
  if ('table' in line) {
    const name = requireName(line.table as string)
    requireMembers(line, ['table', 'key', 'row'], OF_ROW, { table: name })
    return { type: 'rows', name, ...rowOf(name, line.key as Key, line) }
  }
  if ('once' in line) {
    requireMembers(line, ['once', 'row', 'expires'], OF_ROW, {})
    return { type: 'once', ...rowOf(ONCE, line.once as Key, line) }
  }
  if ('queue' in line) {
    const { queue, id } = line
    const name = requireName(queue as string)
    const isDead = requireJob(line, ['queue', 'id'], { table: name })
    if (typeof id !== 'string') throw invalid('the id of a job must be a string', { table: name })
    if (!isDead && line.due === undefined)
      throw invalid('"due" is missing', { table: name, key: id })
    const path = pathOf(isDead ? deadFolderOf(name) : name, id)
    return { type: 'jobs', name, path, ...jobOf(line, { table: name, key: id }) }
  }
  if ('cron' in line) {
    const [name, path] = [String(line.cron), cronPathOf(line.cron as string)]
    const place = { table: CRONS, key: name }
    const isDead = requireJob(line, ['cron'], place)
    const { pattern = '', timezone = '' }: Partial<CronPatternInZone> = Object(line.data)
    if (!isDead) checkPattern(name, { pattern, timezone })
    return { type: 'crons', path: isDead ? deadPathOf(path) : path, ...jobOf(line, place) }
  }
  if (line.format === EXPORT.format) {
    if (line.version === EXPORT.version) return { type: 'start' }
    throw invalid(
      `this export has version ${inspect(line.version)}, and this release supports ${EXPORT.version}`,
    )
  }
  if (line.end === true) return { type: 'end' }
  if (Array.isArray(value))
    throw invalid('this is a JSON array: pass --table and --key, or put each row on its own line')
  throw invalid(
    'expected a line like {"table":"users","key":"ada","row":{...}}, or --table and --key for plain objects',
  )
}

/** Converts a plain object to a row, using `fields` as its key. Throws a TablesError. */
export function parseObject(row: unknown, table: string, fields: readonly string[]): ExportedEntry {
  const parts = fields.map((field) => {
    const part = fieldOf(Object(row), field)
    if ((typeof part === 'string' && part !== '') || Number.isSafeInteger(part)) return part
    const shown = (value: unknown) => JSON.stringify(value).slice(0, 200)
    const flaw =
      part === undefined
        ? `is missing: the object has ${shown(Object.keys(Object(row)))}`
        : `is ${shown(part)}: expected a string that is not empty, or a safe integer`
    throw invalid(`the key ${shown(field)} ${flaw}`)
  })
  return {
    type: 'rows',
    name: table,
    ...rowOf(table, (parts.length > 1 ? parts : parts[0]) as Key, { row }),
  }
}

function rowOf(table: string, key: Key, line: Members): { path: string; text: string } {
  const path = pathOf(table, key)
  return { path, text: textOfEdit(line as unknown as RowEdit, undefined, { table, key }) }
}

/** Validates the properties of a job's line, and returns whether the job is dead. */
function requireJob(line: Members, naming: readonly string[], place: Place): boolean {
  const isDead = line.dead === true
  const needed = [...naming, 'data', ...(isDead ? ['attempts', 'error'] : [])]
  requireMembers(line, needed, [...(isDead ? OF_DEAD : OF_JOB), 'dates', 'dated'], place)
  return isDead
}

function jobOf(line: Members, place: Place): { text: string; order?: number } {
  const { queue: _, id: _id, cron: _cron, dead, order = 0, ...members } = line
  const data = serialize(members.data, false, place)
  if (data instanceof TablesError) throw data
  for (const [name, value] of Object.entries({
    order,
    attempts: members.attempts ?? 0,
    lost: members.lost ?? 0,
  }))
    if (!Number.isSafeInteger(value) || Number(value) < 0)
      throw invalid(`${name} must be a whole number, got ${inspect(value)}`, place)
  for (const name of ['error', 'stack', 'claim'])
    if (name in members && typeof members[name] !== 'string')
      throw invalid(`${name} must be a string`, place)
  const times = ['due', 'expires', 'failed'].filter((name) => name in members)
  const timed = Object.fromEntries(times.map((name) => [name, timeOf(name, members[name], place)]))
  // List `due` and `expires` first, because the stored format requires the time at the start.
  const text = JSON.stringify({ due: undefined, expires: undefined, ...members, ...timed })
  return dead === true ? { text } : { text, order: Number(order) }
}

/** Rejects missing and unknown properties: a misspelt `expires` would make a row permanent. */
function requireMembers(
  line: Members,
  needed: readonly string[],
  further: readonly string[],
  place: Place,
): void {
  for (const name in line)
    if (!needed.includes(name) && !further.includes(name)) {
      const known = [...new Set([...needed, ...further])].join(', ')
      throw invalid(`${JSON.stringify(name.slice(0, 64))} is not one of ${known}`, place)
    }
  const missing = needed.find((name) => !(name in line))
  if (missing !== undefined) throw invalid(`"${missing}" is missing`, place)
}

const invalid = (message: string, place: Place = {}) => new TablesError('Invalid', message, place)
