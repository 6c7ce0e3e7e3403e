/** Makes one pass over the input of `tables import`: an export, or plain objects for one table. */
import { messageOf } from '../../base/error-code.js'
import type { Key } from '../../tables/api/api.js'
import { TablesError } from '../../tables/api/errors.js'
import { keyOf } from '../../tables/format/paths.js'
import {
  EXPORT,
  type ExportedEntry,
  type ExportLine,
  parseLine,
  parseObject,
} from '../../tables/tools/export-lines.js'
import {
  type ExistingContents,
  formatPosition,
  ImportValidator,
  LineError,
  type Position,
} from '../../tables/tools/import.js'
import { type KeySamples, keyMismatchOf, SeenKeys } from '../../tables/tools/import-keys.js'
import { usageError } from '../errors.js'
import { decodeChunks, linesOf, parseJson } from './input.js'
import { objectsOf } from './objects.js'

const EXPORT_START = `{"format":"${EXPORT.format}"`

export interface ReaderOptions {
  /** The table for plain objects. Absent for an export. */
  readonly table?: string | undefined
  /** With `table`: the fields of an object that make its key. */
  readonly fields: readonly string[]
  readonly present: ExistingContents
  /** Existing keys to compare key types with. Null if an earlier pass has checked the keys. */
  readonly samples: KeySamples | null
  warn(text: string): void
}

export class ImportReader {
  readonly structure: ImportValidator
  /** The number of lines or objects read so far. */
  count = 0
  readonly #options: ReaderOptions
  readonly #samples: Map<string, readonly Key[]>
  readonly #seen = new SeenKeys()

  constructor(options: ReaderOptions) {
    this.structure = new ImportValidator(options.present)
    this.#options = options
    this.#samples = new Map(options.samples)
  }

  /**
   * Passes each entry to `take`, up to the first bad line. Throws LineError, TablesError, CliError.
   */
  async read(
    bytes: AsyncIterable<Buffer>,
    take: (position: Position, stored: ExportedEntry) => Promise<void> | void,
  ): Promise<void> {
    const isExport = this.#options.table === undefined
    const split = isExport ? linesOf : objectsOf
    for await (const texts of split(decodeChunks(bytes)))
      for (const [position, text] of texts) {
        const line = this.#parse(position, text)
        this.count++
        if ('path' in line) await take(position, line)
      }
    // Reject an empty file, which usually means a failed export or query. `[]` is valid.
    if (this.count === 0 && isExport) throw usageError('it is empty')
    this.structure.end()
  }

  #parse(position: Position, text: string): ExportLine {
    const { table, fields, samples } = this.#options
    try {
      if (table !== undefined && this.count === 0 && text.startsWith(EXPORT_START))
        throw new Error(
          'this is an export, which names its tables and keys: omit --table and --key',
        )
      const line =
        table === undefined ? parseLine(valueIn(text)) : parseObject(parseJson(text), table, fields)
      this.structure.add(line)
      if (line.type === 'rows' && samples !== null) this.#checkKey(position, line)
      return line
    } catch (error) {
      throw new LineError(position, error)
    }
  }

  /**
   * Checks a row's key for its type and for duplicates. Only plain objects are rejected. A line in
   * export format states its key explicitly, so a type mismatch only warns, and the last duplicate
   * wins.
   */
  #checkKey(position: Position, { name: table = '', path }: ExportedEntry): void {
    const { warn } = this.#options
    const key = keyOf(path)
    const invalid = (message: string) => new TablesError('Invalid', message, { table, key })
    // Do not compare an export's keys with each other, since they already coexisted in a table.
    if (!this.#samples.has(table)) this.#samples.set(table, this.structure.isInExport ? [] : [key])
    const mismatch = keyMismatchOf(key, this.#samples.get(table) ?? [])
    if (typeof position === 'number') {
      if (mismatch === null) return
      this.#samples.set(table, [])
      return warn(
        `line ${position}: ${invalid(mismatch).message}. Keys of different types never refer to the same row`,
      )
    }
    if (mismatch !== null) throw invalid(`${mismatch}: convert the field, as with CAST in SQL`)
    const earlier = this.#seen.add(path, position)
    if (earlier !== null)
      throw invalid(`the key is repeated: ${formatPosition(earlier)} has it too`)
  }
}

function valueIn(text: string): unknown {
  if (text === '{')
    throw new Error(
      'this JSON spans several lines: put each row on one line, as jq -c does, or pass --table and --key',
    )
  try {
    return parseJson(text)
  } catch (error) {
    if (!text.startsWith('{'))
      throw new Error(
        `${messageOf(error)}: expected one object on each line, or a JSON array with --table and --key`,
      )
    const isCut = !/[},]$/.test(text)
    throw isCut ? new Error(`${messageOf(error)}: the line or the file is truncated`) : error
  }
}
