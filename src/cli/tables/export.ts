/** `tables export`: writes tables, queues and cron jobs as JSON lines. */
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { writeAtomically } from '../../node/restore/write-backup.js'
import { exportTables, noTotals, type Totals } from '../../tables/tools/export.js'
import { CliError, complain, lineOf, usageError } from '../errors.js'
import { escapeJsonControls } from '../format/visible.js'
import { note, print } from '../output.js'
import { workProgress } from '../progress.js'
import {
  codeOf,
  counted,
  json,
  requireKnown,
  type TablesFlags,
  withTables,
  write,
} from './session.js'

const NAMED_MAX = 10

export function exportAll(
  flags: TablesFlags & { readonly only?: string },
  file = '-',
): Promise<void> {
  const found = file === '-' ? undefined : statSync(file, { throwIfNoEntry: false })
  if (found?.isFile() === false)
    throw usageError(
      `${file} is not a regular file: pass a file name, or omit it to write to stdout`,
    )
  return withTables(flags, async (session) => {
    const { tables, client, call, overview, unused } = session
    // Refuse a prefix without tables, because an empty export could overwrite a good one.
    if (unused !== null) throw usageError(unused)
    const only = flags.only?.split(',').map((name) => name.trim())
    for (const name of only ?? []) requireKnown(session, name)
    const sizes = [
      ...overview.tables,
      ...overview.queues.map((one) => ({
        ...one,
        rows: one.waiting + one.delayed + one.running + one.dead,
      })),
    ].filter(({ name }) => only?.includes(name) ?? true)
    const totals = noTotals()
    let foreign = 0
    const onForeign = (path: string) => {
      if (foreign++ < NAMED_MAX)
        complain(
          `skipped ${json(Buffer.from(path, 'latin1').toString())}, which another tool stored`,
        )
    }
    // No progress line if the export goes to the terminal, where the two would mix.
    const progress =
      file === '-' && process.stdout.isTTY
        ? null
        : workProgress(
            'rows and jobs',
            sizes.reduce((sum, { rows }) => sum + rows, 0),
          )
    async function* pieces(): AsyncGenerator<string> {
      for await (const text of exportTables(tables, client, overview, {
        ...call,
        only,
        totals,
        onForeign,
      })) {
        progress?.update(totals.rows + totals.jobs)
        yield escapeJsonControls(text)
      }
    }
    async function* bytes(): AsyncGenerator<Buffer> {
      for await (const text of pieces()) yield Buffer.from(text)
    }
    try {
      if (file === '-') for await (const text of pieces()) await write(text)
      else await writeAtomically(resolve(file), bytes())
    } catch (error) {
      throw new CliError(codeOf(error), `the export is incomplete: ${lineOf(error)}`)
    } finally {
      progress?.stop()
    }
    const { revision } = overview
    const others = foreign === 0 ? '' : `, without ${counted(foreign, 'value')} of other tools`
    const summary =
      flags.json === true
        ? json({ revision, ...totals, foreign })
        : `Exported ${describe(totals)} at revision ${revision}${others}`
    ;(file === '-' ? note : print)(summary)
  })
}

export function describe({ rows, jobs, crons, once, indexes, expired }: Totals): string {
  const parts = [
    counted(rows, 'row'),
    jobs > 0 && counted(jobs, 'job'),
    indexes > 0 && counted(indexes, 'index', 'indexes'),
    crons > 0 && counted(crons, 'record of crons', 'records of crons'),
    once > 0 && counted(once, 'result of once', 'results of once'),
  ]
  return (
    parts.filter(Boolean).join(', ') +
    (expired > 0 ? ` (and left out ${expired.toLocaleString('en')} expired)` : '')
  )
}
