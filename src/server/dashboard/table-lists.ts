/** Converts the table inspector's results into responses of bounded size for the page. */
import type {
  Cell,
  JobEntry,
  RowsAnswer,
  TablesAnswer,
} from '../../diagnostics/dashboard-tables.js'
import type { ListedJob } from '../../tables/api/job-api.js'
import { isPlainObject } from '../../tables/format/json.js'
import type { Overview, RawRow, RowPage } from '../../tables/tools/inspector-api.js'
import { textOfKey } from '../../tables/tools/typed-key.js'
import { fingerprintOf } from './job-changes.js'

const COLUMNS_MAX = 30
const CELL_LENGTH_MAX = 200
const DATA_LENGTH_MAX = 4_000

export function tablesAnswer(overview: Overview, now: number): TablesAnswer {
  const { tables, queues, empty, indexes, crons, revision } = overview
  return {
    now,
    revision,
    empty,
    tables: tables.map((table) => ({
      ...table,
      indexes: indexes.filter((index) => index.table === table.name),
    })),
    queues: queues.map((queue) => ({ ...queue, oldestDueAt: msOf(queue.oldestDueAt) })),
    crons: crons.map(({ name, pattern, timezone, nextAt, lastAt, isRunning, failure }) => ({
      ...{ name, pattern: String(pattern), timezone: String(timezone), isRunning },
      ...{ nextAt: msOf(nextAt), lastAt: msOf(lastAt) },
      failure: failure
        ? { error: failure.error, stack: failure.stack ?? '', at: msOf(failure.failedAt) }
        : null,
    })),
  }
}

export function rowsAnswer({ rows, count, next }: RowPage): RowsAnswer {
  const names = new Set<string | null>()
  for (const { row } of rows)
    for (const name of isPlainObject(row) ? Object.keys(row) : [null])
      if (names.size <= COLUMNS_MAX) names.add(name)
  const columns = [...names].slice(0, COLUMNS_MAX)
  return {
    columns: columns.map((name) => name && cut(name, CELL_LENGTH_MAX)),
    hasMoreColumns: names.size > COLUMNS_MAX,
    rows: rows.map((row) => ({
      key: textOfKey(row.key),
      cells: columns.map((column) => cellOf(row, column)),
      expiresAt: row.expires === undefined ? null : Date.parse(row.expires),
    })),
    count,
    next: next ?? null,
  }
}

function cellOf({ row, text, dates = [] }: RawRow, column: string | null): Cell | null {
  const cell = (type: Cell['type'], all: string) => ({ type, text: cut(all, CELL_LENGTH_MAX) })
  if (text !== undefined) return column === null ? cell('foreign', text) : null
  const isField = isPlainObject(row) && column !== null && Object.hasOwn(row, column)
  if (!isField && (column !== null || isPlainObject(row))) return null
  const value = isField ? row[column] : row
  if (typeof value === 'number') return cell('number', `${value}`)
  if (typeof value === 'boolean') return cell('boolean', `${value}`)
  if (typeof value !== 'string') return cell('json', JSON.stringify(value))
  const place = JSON.stringify(isField ? [column] : [])
  return cell(dates.some((steps) => JSON.stringify(steps) === place) ? 'date' : 'text', value)
}

export function jobEntry({
  id,
  data,
  attempts,
  dueAt,
  failedAt,
  error,
  stack,
}: ListedJob): JobEntry {
  return {
    ...{ id, attempts, at: msOf(dueAt ?? failedAt) },
    fingerprint: fingerprintOf(data, attempts),
    data: cut(JSON.stringify(data) ?? '', DATA_LENGTH_MAX),
    failure:
      error === undefined
        ? null
        : {
            error: cut(String(error), DATA_LENGTH_MAX),
            stack: cut(stack ?? '', DATA_LENGTH_MAX),
          },
  }
}

const msOf = (date: Date | undefined): number | null => date?.getTime() ?? null
const cut = (text: string, max: number): string =>
  text.length > max ? `${text.slice(0, max)}…` : text
