/**
 * Writes the lines of an export, in batches. A line replaces what has its key, and one that is stored
 * already is not written again. Indexes are added last, as a program adds them to a table with rows.
 */
import type { CallOptions } from '../api/api.js'
import { hasKind, messageOf, TablesError } from '../api/errors.js'
import type { Transaction } from '../engine/transaction.js'
import type { Definition } from '../format/catalog.js'
import { isOverdue } from '../format/timers.js'
import { noTotals } from './export.js'
import type { Line, Stored } from './export-lines.js'
import { type Inspector, refuseKind, requireAddable } from './inspector.js'
import type { Overview } from './inspector-api.js'

const BATCH = { lines: 1_000, bytes: 500_000 }

interface Numbered {
  readonly number: number
  readonly stored: Stored
}

/** What is wrong with a line, or has kept it from being written. */
export class LineError extends Error {
  constructor(number: number, cause: unknown) {
    super(`line ${number}: ${messageOf(cause)}`, { cause })
  }
}

/** Checks what no line shows by itself: that each export is whole, and that names and indexes fit the store. */
export class Structure {
  readonly indexes: Definition[] = []
  /** The tables and queues that the store lacks. */
  readonly added: string[] = []
  readonly #store: Overview
  readonly #types = new Map<string, Stored['type']>()
  #isOpen = false

  constructor(store: Overview) {
    this.#store = store
    for (const { name } of store.tables) this.#types.set(name, 'rows')
    for (const { name } of store.queues) this.#types.set(name, 'jobs')
  }

  /** Throws TablesError. */
  add(line: Line): void {
    if (line.type === 'start' && this.#isOpen)
      throw new TablesError('Invalid', 'another export begins, so the one before was cut short')
    if (line.type === 'start' || line.type === 'end') this.#isOpen = line.type === 'start'
    else if (line.type === 'index') {
      this.#name(line.index.table, 'rows')
      const known = JSON.stringify(line.index)
      if (!this.indexes.some((one) => JSON.stringify(one) === known)) this.indexes.push(line.index)
      requireAddable(this.indexes, this.#store.indexes)
    } else if (line.name !== undefined) this.#name(line.name, line.type)
  }

  /** Throws TablesError. */
  end(): void {
    if (this.#isOpen)
      throw new TablesError(
        'Invalid',
        'the export was cut short: its last line, {"end":true}, is missing. If you have taken a part on purpose, add that line',
      )
  }

  #name(name: string, type: Stored['type']): void {
    const known = this.#types.get(name)
    if (known === undefined && !this.#store.empty.includes(name)) this.added.push(name)
    if (known !== undefined && known !== type) {
      const message =
        known === 'jobs' ? 'this is a queue, and no table' : 'this is a table, and no queue'
      throw new TablesError('Invalid', message, { table: name })
    }
    this.#types.set(name, type)
  }
}

export class Importer {
  /** Of the lines up to `line`. */
  readonly totals = noTotals()
  /** So many of them were stored already. */
  unchanged = 0
  /** All lines up to this one are written. */
  line = 0
  readonly #tables: Inspector
  readonly #options: CallOptions
  #batch: Numbered[] = []
  #bytes = 0

  /** `timeoutMs` is for each batch. */
  constructor(tables: Inspector, options: CallOptions) {
    this.#tables = tables
    this.#options = options
  }

  /** Returns true if it is time to `flush`. */
  add(number: number, stored: Stored): boolean {
    this.#bytes += stored.path.length + stored.text.length
    return this.#batch.push({ number, stored }) >= BATCH.lines || this.#bytes >= BATCH.bytes
  }

  /** Throws LineError. All lines before that one are written then. */
  async flush(): Promise<void> {
    const batch = this.#batch
    this.#batch = []
    this.#bytes = 0
    if (batch.length > 0) await this.#write(batch)
  }

  async #write(batch: readonly Numbered[]): Promise<void> {
    const now = Date.now()
    const live = batch.map(({ stored }) => stored).filter(({ text }) => !isOverdue(text, now))
    try {
      const unchanged = await this.#tables.write(
        (transaction) => store(transaction, live),
        this.#options,
      )
      this.unchanged += unchanged
    } catch (error) {
      if (batch.length === 1 || !hasKind(error, 'Invalid', 'Duplicate', 'TooLarge'))
        throw new LineError(batch[0]?.number ?? 0, error)
      const half = Math.ceil(batch.length / 2)
      await this.#write(batch.slice(0, half))
      return this.#write(batch.slice(half))
    }
    for (const { type } of live) this.totals[type]++
    this.totals.expired += batch.length - live.length
    this.line = batch.at(-1)?.number ?? 0
  }
}

/** Returns how many were stored already. */
async function store(transaction: Transaction, batch: readonly Stored[]): Promise<number> {
  const { run } = transaction
  const names = new Map(
    batch.flatMap(({ name, type }) => (name === undefined ? [] : [[name, type]])),
  )
  const [befores] = await Promise.all([
    run.allBefore(batch.map(({ path }) => path)),
    ...Array.from(names, ([name, type]) =>
      refuseKind(transaction, name, type === 'rows' ? 'queue' : 'table'),
    ),
  ])
  let unchanged = 0
  for (const [at, { path, text, order }] of batch.entries()) {
    if (text === befores[at] && !run.writes.has(path)) unchanged++
    else if (order === undefined) transaction.set(path, text)
    else {
      transaction.add(path, text, false)
      transaction.places.set(path, order)
    }
  }
  return unchanged
}
