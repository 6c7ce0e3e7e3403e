/** `tables list`, `get`, `set` and `delete`. */
import { text as readText } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import { messageOf } from '../../base/error-code.js'
import type { Key } from '../../tables/api/api.js'
import { dateOf } from '../../tables/format/timers.js'
import { RowChanged } from '../../tables/tools/inspector.js'
import type { RawRow, RowQuery } from '../../tables/tools/inspector-api.js'
import { keyOfText, textOfKey } from '../../tables/tools/typed-key.js'
import { CliError, EXIT, usageError } from '../errors.js'
import { escapeJsonControls } from '../format/visible.js'
import { note, print } from '../output.js'
import { decodeChunks, EncodingError, parseJson } from './input.js'
import {
  columnPrinter,
  counted,
  json,
  requireKnown,
  type Session,
  type TablesFlags,
  withTables,
  write,
} from './session.js'

interface ListFlags extends TablesFlags {
  readonly index?: string
  readonly equals?: string
  readonly prefix?: string
  readonly from?: string
  readonly to?: string
  readonly after?: string
  readonly reverse?: boolean
  /** The maximum number of rows to list. 0 lists all. */
  readonly limit: number
}

interface SetFlags extends TablesFlags {
  readonly ttl?: number
  readonly expires?: string
  readonly date?: readonly string[]
  readonly ifRevision?: number
  readonly create?: boolean
}

export const shownKey = (key: Key): string => escapeJsonControls(textOfKey(key))

export function list(flags: ListFlags, table: string): Promise<void> {
  return withTables(flags, async (session) => {
    requireKnown(session, table, 'table')
    const query = await queryOf(session, table, flags)
    const show = columnPrinter(['KEY', 'ROW'])
    let [after, left] = [flags.after, flags.limit || Number.POSITIVE_INFINITY]
    for (;;) {
      const { rows, next, count } = await session.tables.rows(table, {
        ...query,
        after,
        limit: left,
      })
      if (flags.json === true) await write(rows.map((row) => `${json(row)}\n`).join(''))
      else await show(rows.map((row) => [shownKey(row.key), shownRow(row)]))
      ;[after, left] = [next, left - rows.length]
      if (next === undefined)
        return count === 0 && flags.json !== true ? note('no rows') : undefined
      if (left === 0)
        return note(
          `${flags.limit} of ${counted(count, 'row')}; continue with --after=${next}, or see all with --limit 0`,
        )
    }
  })
}

function shownRow({ row, text, expires }: RawRow): string {
  if (text !== undefined) return `(stored by another tool) ${json(text)}`
  return json(row) + (expires === undefined ? '' : `  expires ${expires}`)
}

/** Builds the query. A value like `42` is read as a string if the first row has a string there. */
async function queryOf(
  { tables, call, overview }: Session,
  table: string,
  flags: ListFlags,
): Promise<RowQuery> {
  const { index, equals, prefix, from = equals, to = equals, reverse } = flags
  const [first] = (await tables.rows(table, { ...call, index, limit: 1 })).rows
  const field = overview.indexes.find((one) => one.table === table && one.name === index)?.on[0]
  const sample = field === undefined ? [first?.key].flat()[0] : Object(first?.row)[field]
  const valueIn = (text: string | undefined): unknown => {
    if (text === undefined || (typeof sample === 'string' && !/^["[]/.test(text))) return text
    if (index === undefined) return keyOfText(text)
    try {
      return JSON.parse(text)
    } catch {
      return text
    }
  }
  const start = valueIn(prefix)
  const range = {
    prefix: typeof start === 'number' ? [start] : start,
    gte: valueIn(from),
    lte: valueIn(to),
  }
  return { ...call, index, reverse, ...range }
}

/** Parses a key. `42` is a number, unless only "42" has a row or the table's keys are strings. */
async function keyIn({ tables, call }: Session, table: string, text: string): Promise<Key> {
  const key = keyOfText(text)
  if (typeof key !== 'number' || (await tables.get(table, key, call))) return key
  if (await tables.get(table, text, call)) return text
  const [first] = (await tables.rows(table, { ...call, limit: 1 })).rows
  return typeof first?.key === 'string' ? text : key
}

const absent = (table: string, key: Key) =>
  new CliError(EXIT.generic, `${table} has no row ${shownKey(key)}`)

export function get(flags: TablesFlags, table: string, text: string): Promise<void> {
  return withTables(flags, async (session) => {
    requireKnown(session, table, 'table')
    const key = await keyIn(session, table, text)
    const found = await session.tables.get(table, key, session.call)
    if (found === undefined) throw absent(table, key)
    if (flags.json === true) return print(json(found))
    print(
      found.text === undefined
        ? escapeJsonControls(JSON.stringify(found.row, null, 2))
        : shownRow(found),
    )
    if (found.expires !== undefined) note(`expires ${found.expires}`)
  })
}

export async function set(
  flags: SetFlags,
  table: string,
  text: string,
  given?: string,
): Promise<void> {
  const row = await rowOf(given)
  await withTables(flags, async (session) => {
    const { tables, call } = session
    if (flags.create !== true)
      requireKnown(session, table, 'table', ' (--create creates a new table)')
    const key = await keyIn(session, table, text)
    const { key: own, revision, row: inner } = Object(row)
    if (inner !== undefined && typeof revision === 'number' && isDeepStrictEqual(own, key))
      throw usageError(
        'this is the output of get --json: pass only its row, or use get without --json',
      )
    const never = flags.expires === 'never' ? null : flags.expires
    const expires = flags.ttl === undefined ? never : dateOf(Date.now() + flags.ttl)
    const addedDates = flags.date?.map((path) =>
      path === '.' ? [] : path.split('.').map((step) => (/^\d+$/.test(step) ? Number(step) : step)),
    )
    await tables
      .set(table, key, { row, addedDates, expires }, { ...call, ifRevision: flags.ifRevision })
      .catch(ifChanged)
    print(flags.json === true ? json({ table, key }) : `Set ${table} ${shownKey(key)}`)
  })
}

export function remove(flags: SetFlags, table: string, text: string): Promise<void> {
  return withTables(flags, async (session) => {
    requireKnown(session, table, 'table')
    const key = await keyIn(session, table, text)
    const options = { ...session.call, ifRevision: flags.ifRevision }
    if (!(await session.tables.delete(table, key, options).catch(ifChanged)))
      throw absent(table, key)
    print(flags.json === true ? json({ table, key }) : `Deleted ${table} ${shownKey(key)}`)
  })
}

function ifChanged(error: unknown): never {
  throw error instanceof RowChanged ? new CliError(EXIT.compareFailed, error.message) : error
}

async function rowOf(given: string | undefined): Promise<unknown> {
  if (given === undefined && process.stdin.isTTY)
    throw usageError('expected the row as JSON, or on stdin')
  const row =
    given ??
    (await readText(decodeChunks(process.stdin)).catch((error: unknown) => {
      throw error instanceof EncodingError ? usageError(`stdin: ${error.message}`) : error
    }))
  try {
    return parseJson(row.trim())
  } catch (error) {
    const example = `write an object as '{"name":"Ada"}', and a string as '"Ada"'`
    throw usageError(`invalid row: ${escapeJsonControls(messageOf(error))}; ${example}`)
  }
}
