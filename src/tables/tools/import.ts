/**
 * Imports the lines of an export in batches. A line replaces the value with the same key, unless it
 * is identical. Indexes are added last, as when an application adds them to an existing table.
 */
import { present } from '../../base/assert.js'
import type { CallOptions } from '../api/api.js'
import { messageOf, TablesError } from '../api/errors.js'
import type { TransactionRun } from '../commit/run.js'
import { BATCH_BYTES, BATCH_LENGTH_MAX, type Batch, BatchSizer } from '../engine/batches.js'
import type { Transaction } from '../engine/transaction.js'
import type { IndexDefinition } from '../format/catalog.js'
import { parseJob } from '../format/jobs.js'
import { cronScheduleOf } from '../format/plan.js'
import { isExpired } from '../format/timers.js'
import { parseStoredValue } from '../format/values.js'
import { noTotals } from './export.js'
import type { ExportedEntry, ExportLine } from './export-lines.js'
import type { ObjectPosition } from './import-keys.js'
import { type Inspector, rejectWrongKind, requireAddable } from './inspector.js'
import type { Overview } from './inspector-api.js'
import { datePathsAfterEdit } from './shown-rows.js'

/** A line number, or the position of a plain object in the input. */
export type Position = number | ObjectPosition

export function formatPosition(position: Position): string {
  if (typeof position === 'number') return `line ${position}`
  const { line, object } = position
  return line === object ? `line ${line}` : `line ${line} (object ${object})`
}

/** The store's contents before the import. */
export type ExistingContents = Pick<Overview, 'tables' | 'queues' | 'empty' | 'indexes'>

interface Numbered {
  readonly position: Position
  readonly stored: ExportedEntry
}

export class LineError extends Error {
  constructor(position: Position, cause: unknown) {
    super(`${formatPosition(position)}: ${messageOf(cause)}`, { cause })
  }
}

/** Validates an import as a whole: each export is complete, and names and indexes fit the store. */
export class ImportValidator {
  readonly indexes: IndexDefinition[] = []
  /** The tables and queues that the store lacks. */
  readonly added: string[] = []
  readonly #store: ExistingContents
  readonly #types = new Map<string, ExportedEntry['type']>()
  #isOpen = false

  constructor(store: ExistingContents) {
    this.#store = store
    for (const { name } of store.tables) this.#types.set(name, 'rows')
    for (const { name } of store.queues) this.#types.set(name, 'jobs')
  }

  get isInExport(): boolean {
    return this.#isOpen
  }

  add(line: ExportLine): void {
    if (line.type === 'start' && this.#isOpen)
      throw new TablesError('Invalid', 'a new export starts here, so the previous one is truncated')
    if (line.type === 'start' || line.type === 'end') this.#isOpen = line.type === 'start'
    else if (line.type === 'index') {
      this.#name(line.index.table, 'rows')
      const known = JSON.stringify(line.index)
      if (!this.indexes.some((one) => JSON.stringify(one) === known)) this.indexes.push(line.index)
      requireAddable(this.indexes, this.#store.indexes)
    } else if (line.name !== undefined) this.#name(line.name, line.type)
  }

  end(): void {
    if (this.#isOpen)
      throw new TablesError(
        'Invalid',
        'the export was truncated: its last line, {"end":true}, is missing. If you shortened it on purpose, add that line',
      )
  }

  #name(name: string, type: ExportedEntry['type']): void {
    const known = this.#types.get(name)
    if (known === undefined && !this.#store.empty.includes(name)) this.added.push(name)
    if (known !== undefined && known !== type) {
      const message =
        known === 'jobs' ? 'this is a queue, not a table' : 'this is a table, not a queue'
      throw new TablesError('Invalid', message, { table: name })
    }
    this.#types.set(name, type)
  }
}

export class Importer {
  /** The counts of the input lines that have been written so far. */
  readonly totals = noTotals()
  /** How many of the imported lines were already stored with the same value. */
  unchanged = 0
  /** How many cron job records were skipped because the store has a newer state. */
  newer = 0
  /** How many rows had a Date replaced by a string. */
  undated = 0
  /** The position up to which all input lines have been written. */
  line: Position = 0
  readonly #tables: Inspector
  readonly #options: CallOptions
  readonly #batches = new BatchSizer()
  readonly #waiting: Numbered[] = []
  #bytes = 0

  /** `timeoutMs` applies to each batch. */
  constructor(tables: Inspector, options: CallOptions) {
    this.#tables = tables
    this.#options = options
  }

  /** Returns true if it is time to `flush`. */
  add(position: Position, stored: ExportedEntry): boolean {
    this.#bytes += stored.path.length + Buffer.byteLength(stored.text)
    return (
      this.#waiting.push({ position, stored }) >= BATCH_LENGTH_MAX || this.#bytes >= BATCH_BYTES
    )
  }

  /** Writes the buffered lines. If it throws a LineError, all earlier lines have been written. */
  async flush(): Promise<void> {
    const lines = this.#waiting.splice(0)
    this.#bytes = 0
    const fail = (error: unknown): never => {
      throw error instanceof LineError ? error : new LineError(lines[0]?.position ?? 0, error)
    }
    const write = (begin: (run: TransactionRun) => Batch) =>
      this.#tables.write((one) => store(one, lines, begin(one.run)), this.#options)
    while (lines.length > 0) {
      const { length, live, unchanged, newer, undated } = await this.#batches
        .next(write, fail)
        .catch(fail)
      for (const { type } of live) this.totals[type]++
      this.totals.expired += length - live.length
      this.totals.crons -= newer
      this.unchanged += unchanged
      this.newer += newer
      this.undated += undated
      this.line = lines.splice(0, length).at(-1)?.position ?? 0
    }
  }
}

/** Writes as many of the lines as fit into the batch. */
async function store(transaction: Transaction, lines: readonly Numbered[], batch: Batch) {
  const { run } = transaction
  const offered = lines.slice(0, batch.limit).map(({ stored }) => stored)
  const names = new Map(
    offered.flatMap(({ name, type }) => (name === undefined ? [] : [[name, type]])),
  )
  const [length] = await Promise.all([
    prefetch(run, offered, batch),
    ...Array.from(names, ([name, type]) =>
      rejectWrongKind(transaction, name, type === 'rows' ? 'queue' : 'table'),
    ),
  ])
  const now = Date.now()
  const live = offered.slice(0, length).filter(({ text }) => !isExpired(text, now))
  const befores = await run.allBefore(live.map(({ path }) => path))
  let [unchanged, newer, undated] = [0, 0, 0]
  for (const [at, { type, path, text, order }] of live.entries()) {
    if (type === 'rows' && losesDate(befores[at], text)) undated++
    if (text === befores[at] && !run.writes.has(path)) unchanged++
    else if (type === 'crons' && setsBack(befores[at], text)) newer++
    else if (order === undefined) transaction.set(path, text)
    else {
      transaction.add(path, text, false)
      transaction.positions.set(path, order)
    }
  }
  return { length, live, unchanged, newer, undated }
}

/**
 * Reads the stored values of the entries, and returns how many entries fit into the batch. An export
 * lists rows in key order, so one count can show that they are all new. Rows in another order are
 * read one by one, because their key range may span the table, and etcd counts by scanning.
 */
async function prefetch(
  run: TransactionRun,
  entries: readonly ExportedEntry[],
  batch: Batch,
): Promise<number> {
  const paths = entries.map(({ path }) => path)
  const isAscending = entries.every(
    ({ type, name, path }, at) =>
      type === 'rows' && name === entries[0]?.name && path > (paths[at - 1] ?? ''),
  )
  if (isAscending && (await run.peek(present(paths[0]), (snapshot) => snapshot.areAbsent(paths))))
    batch.take(paths.map(() => ['', '']))
  else await batch.fetch(run, paths)
  return batch.length
}

/** True if importing this cron job would make it repeat a run that has already started. */
function setsBack(before: string | undefined, text: string): boolean {
  const [stored, imported = ''] = [before, text]
    .map(parseJob)
    .map((job) => job.failed ?? cronScheduleOf(job).last)
  return stored !== undefined && stored >= imported
}

function losesDate(before: string | undefined, text: string): boolean {
  if (before === text || !before?.includes('"dates":')) return false
  const { row } = parseStoredValue(text)
  const dates = new Set(datePathsAfterEdit(row, text).map(String))
  return datePathsAfterEdit(row, before).some((steps) => !dates.has(String(steps)))
}
