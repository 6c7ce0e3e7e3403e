/** `tables export` and `tables import`. */
import { createReadStream, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { writeWhole } from '../../node/restore/write-backup.js'
import { exportTables, noTotals, type Totals } from '../../tables/tools/export.js'
import { type Line, parseLine } from '../../tables/tools/export-lines.js'
import { Importer, LineError, Structure } from '../../tables/tools/import.js'
import { CliError, complain, EXIT, lineOf, usageError } from '../errors.js'
import { visibleJson } from '../format/visible.js'
import { note, print } from '../output.js'
import { workProgress } from '../progress.js'
import { linesOf, parseJson } from './input.js'
import {
  codeOf,
  counted,
  json,
  plain,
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
    throw usageError(`${file} is no file: name one, or leave it out for stdout`)
  return withTables(flags, async (session) => {
    const { tables, client, call, overview, unused } = session
    // An empty export would take the place of a good one.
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
          `left out ${json(Buffer.from(path, 'latin1').toString())}, which another tool has stored`,
        )
    }
    // A bar would be drawn between the lines.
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
        yield visibleJson(text)
      }
    }
    async function* bytes(): AsyncGenerator<Buffer> {
      for await (const text of pieces()) yield Buffer.from(text)
    }
    try {
      if (file === '-') for await (const text of pieces()) await write(text)
      else await writeWhole(resolve(file), bytes())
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

export async function importAll(flags: TablesFlags, file = '-'): Promise<void> {
  if (file === '-' && process.stdin.isTTY) throw usageError('expected a file, or lines on stdin')
  const isFile = file !== '-' && isRegular(file)
  const open = () => (file === '-' ? process.stdin : createReadStream(file))
  const name = file === '-' ? 'stdin' : file
  const failure = (error: unknown, written: string) => {
    const cause = error instanceof LineError ? error.cause : error
    const code = codeOf(cause)
    const isInput = code === EXIT.generic && !('kind' in Object(cause))
    return new CliError(
      isInput ? EXIT.usage : code,
      plain(`${name}: ${lineOf(error).replace(/\.$/, '')}. ${written}`),
    )
  }
  await withTables(flags, async ({ tables, call, overview }) => {
    // A file can be read twice, so a bad line is found before anything is written.
    const total = isFile
      ? await check(open(), new Structure(overview)).catch((error: unknown) =>
          Promise.reject(failure(error, 'Nothing was written')),
        )
      : undefined
    const [importer, structure] = [new Importer(tables, call), new Structure(overview)]
    let progress = workProgress('lines', total)
    const written = (code: number): string => {
      const { line, totals } = importer
      const known =
        line === 0 ? 'Nothing was written' : `Written up to line ${line}: ${describe(totals)}`
      const isInDoubt = code === EXIT.unknown || code === EXIT.interrupted
      const next = isInDoubt || code === EXIT.unavailable ? 'Run' : 'Mend that, and run'
      return `${known}${isInDoubt ? '; a further batch may have been' : ''}. ${next} the import again`
    }
    const interrupted = (code: number): void => {
      if (code === EXIT.interrupted) complain(`interrupted. ${written(code)}`)
    }
    process.once('exit', interrupted)
    try {
      try {
        for await (const lines of parsed(open(), structure))
          for (const [number, line] of lines) {
            if (!('path' in line) || !importer.add(number, line)) continue
            await importer.flush()
            progress.update(number)
          }
      } finally {
        // Also the lines before a bad one.
        await importer.flush()
      }
      progress.stop()
      progress = workProgress('filling the indexes')
      await tables.addIndexes(structure.indexes, call)
    } catch (error) {
      throw failure(error, written(codeOf(error instanceof LineError ? error.cause : error)))
    } finally {
      process.off('exit', interrupted)
      progress.stop()
    }
    const { unchanged } = importer
    const totals = { ...importer.totals, indexes: structure.indexes.length }
    const { added } = structure
    const same = unchanged === 0 ? '' : `; ${unchanged.toLocaleString('en')} of them stored already`
    const names = added.length === 0 ? '' : `. New in the store: ${added.join(', ')}`
    print(
      flags.json === true
        ? json({ ...totals, unchanged, added })
        : `Imported ${describe(totals)}${same}${names}`,
    )
  })
}

function isRegular(file: string): boolean {
  try {
    const found = statSync(file)
    if (!found.isDirectory()) return found.isFile()
  } catch (error) {
    throw usageError(systemCode(error) === 'ENOENT' ? `there is no file ${file}` : messageOf(error))
  }
  throw usageError(`${file} is a directory: name a file`)
}

/** Returns the number of the last line. */
async function check(bytes: AsyncIterable<Buffer>, structure: Structure): Promise<number> {
  const progress = workProgress('lines checked')
  let last = 0
  try {
    for await (const lines of parsed(bytes, structure)) {
      for (const [number] of lines) last = number
      progress.update(last)
    }
  } finally {
    progress.stop()
  }
  return last
}

/** Yields pieces whose lines are parsed as they are taken. Throws LineError, and TablesError at the end. */
async function* parsed(
  bytes: AsyncIterable<Buffer>,
  structure: Structure,
): AsyncGenerator<Iterable<[number, Line]>> {
  let isEmpty = true
  function* each(lines: readonly [number, string][]): Generator<[number, Line]> {
    for (const [number, text] of lines) {
      isEmpty = false
      yield atLine(number, () => {
        const line = parseLine(valueIn(text))
        structure.add(line)
        return [number, line]
      })
    }
  }
  for await (const lines of linesOf(bytes)) yield each(lines)
  // An export that has failed at its start leaves such a file.
  if (isEmpty) throw usageError('it is empty')
  structure.end()
}

function valueIn(text: string): unknown {
  if (/^[[{]$/.test(text))
    throw new Error('this JSON is spread over many lines: put each row on one, as jq -c does')
  try {
    return parseJson(text)
  } catch (error) {
    const isCut = text.startsWith('{') && !/[},]$/.test(text)
    throw isCut ? new Error(`${messageOf(error)}: the line or the file was cut short`) : error
  }
}

function atLine<T>(number: number, work: () => T): T {
  try {
    return work()
  } catch (error) {
    throw new LineError(number, error)
  }
}

function describe({ rows, jobs, crons, once, indexes, expired }: Totals): string {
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
