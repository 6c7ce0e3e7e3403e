/**
 * Work of any size, in one call for each batch. `Batches` decides how much each batch takes on, and
 * `inBatches` goes through a span with it.
 */
import { hasKind } from '../api/errors.js'
import type { Run } from '../commit/run.js'
import { beyond, type Span } from '../format/paths.js'
import { Budget } from '../store/budget.js'
import type { Entry } from '../store/store.js'
import type { Change, Transaction } from './transaction.js'

/** Each read of a batch ends with the row that reaches so many bytes. */
export const BATCH_BYTES = 1_000_000
export const BATCH_LENGTH_MAX = 500
const FIRST_LENGTH = 16
/** A commit compares so many rows one by one. With more, it may depend on all rows between them (group.ts). */
const CONTENDED_LENGTH = 40
/** After a failure, so many batches have to succeed before its length is tried again. */
const CAUTIOUS_BATCHES = 16

export type Rows = readonly (readonly [path: string, text: string])[]

/** One attempt at a batch. */
export class Batch {
  /** For its list. */
  readonly budget: Budget = new Budget(BATCH_BYTES)
  /** The most rows that it may take. */
  readonly limit: number
  /** How many rows it has taken. */
  length: number
  /** The average, by the read that has found the largest rows. */
  rowBytes = 0

  constructor(limit: number) {
    this.limit = limit
    this.length = limit
  }

  /** Whether no rows follow a list that has returned so many. */
  isLast(listed: number): boolean {
    return listed < this.limit && !this.budget.isSpent
  }

  /** Notes the rows that it works on. */
  take(rows: Rows): void {
    const bytes = rows.reduce((sum, [path, text]) => sum + path.length + Buffer.byteLength(text), 0)
    this.length = rows.length
    this.rowBytes = Math.max(this.rowBytes, bytes / rows.length || 0)
  }

  /** Reads one path for each of its rows, and ends after those that fit. The commit does not depend on them. */
  async fetch(run: Run, paths: readonly string[]): Promise<(Entry | undefined)[]> {
    if (paths[0] === undefined) return []
    const found = await run.peek(paths[0], (snapshot) => snapshot.getFirst(paths, BATCH_BYTES))
    this.take(found.map((entry) => [entry?.path ?? '', entry?.text ?? '']))
    return found
  }
}

export class Batches {
  #limit = FIRST_LENGTH
  /** Since the last failure: the length that it keeps to, and for how many further batches. */
  #caution: { readonly lengthMax: number; batches: number } | null = null

  /**
   * Does one batch, which is halved for as long as it is refused. `work` calls `begin` in each of its runs.
   * With `onRefused`, an invalid row is singled out in the same way, and its error becomes a result.
   */
  async next<R>(
    work: (begin: (run?: Run) => Batch) => Promise<R>,
    onRefused?: (error: unknown) => R,
  ): Promise<R> {
    for (;;) {
      let [batch, conflicts] = [new Batch(0), 0]
      const begin = (run?: Run): Batch => {
        if (run !== undefined && run.conflicts > conflicts && batch.length > 0)
          this.#halve(batch, CONTENDED_LENGTH)
        conflicts = run?.conflicts ?? 0
        batch = new Batch(this.#limit)
        return batch
      }
      try {
        const result = await work(begin)
        if (batch.length > 0) this.#grow(batch)
        return result
      } catch (error) {
        const isOfRow =
          onRefused !== undefined && hasKind(error, 'Invalid', 'Duplicate', 'TooLarge')
        if (!isOfRow && !hasKind(error, 'TooLarge', 'Refused')) throw error
        if (batch.length > 1) {
          this.#halve(batch)
          continue
        }
        // The length was not the cause.
        if (this.#caution !== null) this.#caution.batches = 0
        if (isOfRow && batch.length === 1) return onRefused(error)
        throw error
      }
    }
  }

  #halve({ length }: Batch, lengthMax = Math.ceil(length / 2)): void {
    this.#limit = Math.min(lengthMax, Math.ceil(length / 2))
    this.#caution = { lengthMax, batches: CAUTIOUS_BATCHES }
  }

  /** The size of the last rows is only an estimate, which saves a server from answers that nobody reads. */
  #grow({ limit, rowBytes }: Batch): void {
    const caution = this.#caution
    const limits = [BATCH_LENGTH_MAX, Math.max(1, Math.floor(BATCH_BYTES / rowBytes))]
    if (caution !== null) limits.push(2 * limit)
    if (caution !== null && caution.batches-- > 0) limits.push(caution.lengthMax)
    this.#limit = Math.min(...limits)
  }
}

interface Work<R> {
  /** Runs one batch as a read or a write. */
  call<T>(change: Change<T>): Promise<T>
  /**
   * Gets at least one row, and may run several times. The commit does not depend on the rows until
   * this reads them again, which takes no request.
   */
  step(transaction: Transaction, rows: Rows, batch: Batch): R | Promise<R>
  readonly reverse?: boolean
  /** Rows whose time is over are deleted first. Otherwise `step` gets them too. */
  readonly expires?: boolean
  /** Returns the result for a row that is invalid, a duplicate or too large. Without it, the work fails. */
  readonly onRefused?: (path: string, error: unknown) => R
}

/** Yields the result of each batch of the span. */
export async function* inBatches<R>(all: Span, work: Work<R>): AsyncGenerator<R, void> {
  const { reverse = false, onRefused } = work
  const batches = new Batches()
  // Both are of the latest run.
  let [rows, isEnd]: [Rows, boolean] = [[], false]
  for (let span = all; !isEnd; ) {
    const attempt = async (transaction: Transaction, batch: Batch) => {
      const page = { limit: batch.limit, budget: batch.budget, reverse, isCompared: false }
      const listed = await (work.expires ? transaction : transaction.run).list(span, page)
      rows = listed
      isEnd = listed.length === 0 && batch.isLast(0)
      batch.take(listed)
      if (listed.length === 0) return null
      const result = await work.step(transaction, listed, batch)
      return { result, last: listed[batch.length - 1]?.[0] }
    }
    const refused = (error: unknown) => {
      const [path] = rows[0] ?? []
      if (path === undefined || onRefused === undefined) throw error
      return { result: onRefused(path, error), last: path }
    }
    rows = []
    const done = await batches.next<{ result: R; last: string | undefined } | null>(
      (begin) => work.call((transaction) => attempt(transaction, begin(transaction.run))),
      onRefused && refused,
    )
    if (done?.last === undefined) continue
    yield done.result
    span = beyond(span, done.last, reverse)
  }
}
