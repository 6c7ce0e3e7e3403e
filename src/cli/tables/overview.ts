/** `quorate tables` without a subcommand, and the subcommands for indexes and cron jobs. */
import type { Key } from '../../tables/api/api.js'
import type { StoredIndex } from '../../tables/api/index-api.js'
import type { ListedCron } from '../../tables/api/job-api.js'
import { CliError, EXIT } from '../errors.js'
import { printTable } from '../format/table.js'
import { note, print } from '../output.js'
import { workProgress } from '../progress.js'
import { shownKey } from './rows.js'
import { counted, escapeLine, json, type TablesFlags, withTables } from './session.js'

const timeOf = (date: Date | undefined): string => date?.toJSON() ?? '-'

export function overview(flags: TablesFlags): Promise<void> {
  return withTables(flags, async ({ overview }) => {
    if (flags.json === true) return print(json(overview))
    const { tables, queues, empty, indexes, crons, overdue } = overview
    const indexesOf = (name: string) =>
      indexes.flatMap((one) =>
        one.table !== name ? [] : one.state === 'ready' ? one.name : `${one.name} (${one.state})`,
      )
    const parts = [
      tables.length > 0 &&
        (() =>
          printTable(
            ['TABLE', 'ROWS', 'INDEXES'],
            tables.map(({ name, rows }) => [
              name,
              String(rows),
              escapeLine(indexesOf(name).join(', ')),
            ]),
          )),
      queues.length > 0 &&
        (() =>
          printTable(
            ['QUEUE', 'WAITING', 'DELAYED', 'RUNNING', 'DEAD', 'WAITING SINCE'],
            queues.map(({ name, waiting, delayed, running, dead, oldestDueAt }) => [
              name,
              ...[waiting, delayed, running, dead].map(String),
              timeOf(oldestDueAt),
            ]),
          )),
      crons.length > 0 && (() => printCrons(crons)),
      empty.length > 0 && (() => print(`Empty: ${empty.join(', ')}`)),
    ].filter((part) => part !== false)
    for (const [at, part] of parts.entries()) {
      if (at > 0) print('')
      part()
    }
    if (parts.length === 0) print(`No tables below ${flags.tablesPrefix}`)
    if (overdue.timers > 0)
      note(
        `up to ${counted(overdue.timers, 'row')} in these counts expired; the application deletes expired rows when it runs`,
      )
  })
}

export function crons(flags: TablesFlags): Promise<void> {
  return withTables(flags, async ({ overview }) =>
    flags.json === true ? print(json(overview.crons)) : printCrons(overview.crons),
  )
}

function printCrons(all: readonly ListedCron[]): void {
  const rows = all.map(({ name, pattern, timezone, nextAt, lastAt, isRunning, failure }) => [
    ...[name, pattern, timezone, timeOf(nextAt)],
    timeOf(lastAt) + (isRunning ? ' (running)' : ''),
    failure === undefined ? '-' : `${timeOf(failure.failedAt)} ${failure.error}`,
  ])
  printTable(
    ['CRON', 'PATTERN', 'TIME ZONE', 'NEXT', 'LAST', 'LAST FAILURE'],
    rows.map((row) => row.map((cell) => escapeLine(String(cell)))),
  )
}

export function removeCron(flags: TablesFlags, name: string): Promise<void> {
  return withTables(flags, async ({ tables, call }) => {
    if (!(await tables.removeCron(name, call)))
      throw new CliError(EXIT.generic, `there is no cron ${name}`)
    print(
      flags.json === true
        ? json({ removed: name })
        : `Removed the cron ${name}; a program that starts it adds it again`,
    )
  })
}

export function indexes(flags: TablesFlags): Promise<void> {
  const cellsOf = ({ table, name, on, unique, state, coverage }: StoredIndex) => {
    const shown = state === 'ready' ? (coverage ?? state) : state
    const cells = [table, name, on.join(', '), unique ? 'yes' : 'no', shown]
    return cells.map((cell) => escapeLine(cell))
  }
  return withTables(flags, async ({ overview }) => {
    if (flags.json === true) print(json(overview.indexes))
    else printTable(['TABLE', 'INDEX', 'ON', 'UNIQUE', 'STATE'], overview.indexes.map(cellsOf))
  })
}

export function dropIndex(flags: TablesFlags, table: string, name: string): Promise<void> {
  return withTables(flags, async ({ tables, call }) => {
    const progress = workProgress('deleting the entries')
    if (!(await tables.dropIndex(table, name, call).finally(progress.stop)))
      throw new CliError(EXIT.generic, `${table} has no index ${name}`)
    print(
      flags.json === true
        ? json({ table, dropped: name })
        : `Dropped the index ${name} of ${table}; a program that declares it adds it again`,
    )
  })
}

/**
 * Compares an index with its table. Throws if it differs and `--repair` is not set, or if rows
 * violate it.
 */
export function verifyIndex(
  flags: TablesFlags & { readonly repair?: boolean },
  table: string,
  name: string,
): Promise<void> {
  return withTables(flags, async ({ tables, call, overview }) => {
    const { repair = false } = flags
    const rows = overview.tables.find((one) => one.name === table)?.rows ?? 0
    const progress = workProgress('rows and entries', 2 * rows)
    const report = await tables
      .verifyIndex(table, name, { ...call, repair }, progress.update)
      .finally(progress.stop)
    const { missing, stale, unindexable, duplicates } = report
    const keys = (all: readonly Key[]) => all.map(shownKey)
    const findings = Object.entries({
      'missing in the index': keys(missing),
      'stale in the index': keys(stale),
      'cannot be indexed': keys(unindexable),
      duplicates: duplicates.map((pair) => keys(pair).join(' and ')),
    }).filter(([, found]) => found.length > 0)
    const isWrong = missing.length + stale.length > 0
    if (flags.json === true) print(json({ ...report, repaired: repair && isWrong }))
    else {
      print(
        `Compared the index ${name} with ${counted(report.rows, 'row')} of ${table}${findings.length === 0 ? ': they agree' : ''}`,
      )
      for (const [what, found] of findings) print(`${what}: ${found.join(', ')}`)
      if (repair && isWrong) print('Filled the index again')
      print('This command knows no schema: db.verifyIndex also finds the rows that need db.rewrite')
    }
    if (isWrong && !repair)
      throw new CliError(EXIT.generic, 'the index differs from its table: fix it with --repair')
    if (unindexable.length + duplicates.length > 0)
      throw new CliError(EXIT.generic, 'some rows violate the index: change or delete them')
  })
}
