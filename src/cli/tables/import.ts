/** `tables import`: validates an export or a file of plain objects, and writes it in batches. */
import { createReadStream, readdirSync, statSync } from 'node:fs'
import { resolve } from 'node:path'
import { messageOf, systemCode } from '../../base/error-code.js'
import { SILENT } from '../../base/log.js'
import { NAME } from '../../tables/format/paths.js'
import {
  type ExistingContents,
  formatPosition,
  Importer,
  LineError,
} from '../../tables/tools/import.js'
import { type KeySamples, sampleKeys } from '../../tables/tools/import-keys.js'
import { CliError, complain, EXIT, lineOf, usageError } from '../errors.js'
import { note, print } from '../output.js'
import { workProgress } from '../progress.js'
import { describe } from './export.js'
import { ImportReader } from './import-reader.js'
import {
  codeOf,
  counted,
  escapeLine,
  json,
  type Session,
  type TablesFlags,
  withTables,
} from './session.js'

export interface ImportFlags extends TablesFlags {
  readonly table?: string
  /** The value of `--key` when `--table` is given. */
  readonly keyField?: string | undefined
}

const NOTHING: ExistingContents = { tables: [], queues: [], empty: [], indexes: [] }
/** The validation pass updates its progress after this many lines. */
const PROGRESS_LINES = 1_000

export class Import {
  readonly #flags: ImportFlags
  /** The input file, or undefined for stdin. */
  readonly #file: string | undefined
  readonly #isRegular: boolean
  readonly #unit: string
  /** The number of lines or objects, once they are checked. */
  #total: number | undefined

  /** Checks the flags and the input file. Throws CliError. */
  constructor(flags: ImportFlags, file = '-') {
    const { table } = flags
    if (file === '-' && process.stdin.isTTY) throw usageError('expected a file, or lines on stdin')
    if (table !== undefined && !NAME.test(table))
      throw usageError('--table: a name must have 1 to 64 letters, digits, _ and -')
    this.#flags = flags
    this.#file = file === '-' ? undefined : file
    this.#isRegular = file !== '-' && isRegular(file)
    this.#unit = table === undefined ? 'lines' : 'objects'
  }

  /** Creates a store if the directory is missing or empty, but only after validating the file. */
  readonly prepare = async (dataDir: string): Promise<void> => {
    if (!isUnused(dataDir)) return
    await this.#check(NOTHING, new Map())
    const { openTables } = await import('../../tables/open.js')
    try {
      const db = openTables({ dataDir, log: { ...SILENT } }, {}, { onError() {} })
      await db.indexes({ timeoutMs: this.#flags.commandTimeout }).finally(() => db.close())
    } catch (error) {
      throw new CliError(codeOf(error), escapeLine(lineOf(error)))
    }
    note(escapeLine(`Created a new store in ${resolve(dataDir)}`))
  }

  readonly run = (reached: TablesFlags): Promise<void> =>
    withTables(reached, async (session) => {
      const { tables, call, overview } = session
      const names = overview.tables
        .map(({ name }) => name)
        .filter((name) => name === (this.#flags.table ?? name))
      const samples = await sampleKeys(tables, names, call)
      await this.#check(overview, samples)
      const reader = this.#reader(overview, this.#isRegular ? null : samples)
      const importer = new Importer(tables, call)
      await this.#write(session, reader, importer)
      this.#report(reader, importer)
    })

  /** Validates a regular file in a first pass, so that a bad line is found before any write. */
  async #check(present: ExistingContents, samples: KeySamples): Promise<void> {
    if (!this.#isRegular || this.#total !== undefined) return
    const [reader, progress] = [
      this.#reader(present, samples),
      workProgress(`${this.#unit} checked`),
    ]
    try {
      await reader.read(this.#open(), () => {
        if (reader.count % PROGRESS_LINES === 0) progress.update(reader.count)
      })
    } catch (error) {
      throw this.#failure(error, 'Nothing was written')
    } finally {
      progress.stop()
    }
    this.#total = reader.count
  }

  async #write({ tables, call }: Session, reader: ImportReader, importer: Importer): Promise<void> {
    let progress = workProgress(this.#unit, this.#total)
    const interrupted = (code: number): void => {
      if (code === EXIT.interrupted) complain(`interrupted. ${written(importer, code)}`)
    }
    const flush = () => importer.flush().then(() => progress.update(reader.count))
    process.once('exit', interrupted)
    try {
      await reader
        .read(this.#open(), (position, stored) =>
          importer.add(position, stored) ? flush() : undefined,
        )
        // Flush even after an error, so that the lines before a bad one are written.
        .finally(flush)
      progress.stop()
      progress = workProgress('building the indexes')
      await tables.addIndexes(reader.structure.indexes, call)
    } catch (error) {
      throw this.#failure(error, written(importer, codeOf(causeOf(error))))
    } finally {
      process.off('exit', interrupted)
      progress.stop()
    }
  }

  #report({ structure: { added, indexes } }: ImportReader, importer: Importer): void {
    const { unchanged, newer, undated } = importer
    if (newer > 0)
      note(`Kept the store's ${counted(newer, 'cron record')}, since the imported state is older`)
    if (undated > 0) warn(`a string replaced a Date in ${counted(undated, 'row')}`)
    const totals = { ...importer.totals, indexes: indexes.length }
    const same = unchanged === 0 ? '' : `; ${unchanged.toLocaleString('en')} of them stored already`
    const names = added.length === 0 ? '' : `. New in the store: ${added.join(', ')}`
    print(
      this.#flags.json === true
        ? json({ ...totals, unchanged, added })
        : `Imported ${describe(totals)}${same}${names}`,
    )
  }

  #open(): AsyncIterable<Buffer> {
    return this.#file === undefined ? process.stdin : createReadStream(this.#file)
  }

  #reader(present: ExistingContents, samples: KeySamples | null): ImportReader {
    const { table, keyField = '' } = this.#flags
    const fields = keyField.split(',').map((field) => field.trim())
    return new ImportReader({ table, fields, present, samples, warn })
  }

  #failure(error: unknown, outcome: string): CliError {
    const cause = causeOf(error)
    const code = codeOf(cause)
    const isInput = code === EXIT.generic && !('kind' in Object(cause))
    const message = `${this.#file ?? 'stdin'}: ${lineOf(error).replace(/\.$/, '')}. ${outcome}`
    return new CliError(isInput ? EXIT.usage : code, escapeLine(message))
  }
}

const warn = (text: string): void => complain(`warning: ${escapeLine(text)}`)
const causeOf = (error: unknown): unknown => (error instanceof LineError ? error.cause : error)

function written({ line, totals }: Importer, code: number): string {
  const known =
    line === 0
      ? 'Nothing was written'
      : `Written up to ${formatPosition(line)}: ${describe(totals)}`
  const isInDoubt = code === EXIT.unknown || code === EXIT.interrupted
  const next = isInDoubt || code === EXIT.unavailable ? 'Run' : 'Fix the problem and run'
  return `${known}${isInDoubt ? '; one more batch may have been written' : ''}. ${next} the import again`
}

/** True if a directory is missing or empty, apart from the `lost+found` of a new volume. */
function isUnused(dataDir: string): boolean {
  try {
    return readdirSync(dataDir).every((name) => name === 'lost+found')
  } catch (error) {
    return dataDir !== '' && systemCode(error) === 'ENOENT'
  }
}

function isRegular(file: string): boolean {
  try {
    const found = statSync(file)
    if (!found.isDirectory()) return found.isFile()
  } catch (error) {
    throw usageError(systemCode(error) === 'ENOENT' ? `there is no file ${file}` : messageOf(error))
  }
  throw usageError(`${file} is a directory: pass a file name`)
}
