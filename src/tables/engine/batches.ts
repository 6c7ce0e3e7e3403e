/**
 * Splits large operations into batches, each of which is one read or write. `BatchSizer` adapts the
 * batch size, and `inBatches` uses it to iterate over a key range.
 */
import { hasKind } from '../api/errors.js'
import type { TransactionRun } from '../commit/run.js'
import { type Span, spanAfter } from '../format/paths.js'
import { ByteBudget } from '../store/budget.js'
import type { Entry } from '../store/store.js'
import type { Transaction, TransactionFunction } from './transaction.js'

/** Each read of a batch stops after the row that brings it to this many bytes. */
export const BATCH_BYTES = 1_000_000
export const BATCH_LENGTH_MAX = 500
const FIRST_LENGTH = 16
/**
 * The maximum batch length after a conflict. It is small enough for the commit to validate each row
 * separately. A longer batch may be validated as one key range, which conflicts more often
 * (group.ts).
 */
export const CONTENDED_LENGTH = 40
/** After a failure, this many batches must succeed before the failed length is tried again. */
const CAPPED_BATCHES = 16

export type Rows = readonly (readonly [path: string, text: string])[]

/** One attempt at a batch. */
export class Batch {
  /** The byte budget for listing the batch's rows. */
  readonly budget: ByteBudget = new ByteBudget(BATCH_BYTES)
  /** The maximum number of rows. */
  readonly limit: number
  /** The actual number of rows. */
  length: number
  /** The average row size. If the batch made several reads, the largest of their averages. */
  rowBytes = 0

  constructor(limit: number) {
    this.limit = limit
    this.length = limit
  }

  /** True if a listing that returned `listed` rows has reached the end of its key range. */
  isLast(listed: number): boolean {
    return listed < this.limit && !this.budget.isSpent
  }

  take(rows: Rows): void {
    const bytes = rows.reduce((sum, [path, text]) => sum + path.length + Buffer.byteLength(text), 0)
    this.length = rows.length
    this.rowBytes = Math.max(this.rowBytes, bytes / rows.length || 0)
  }

  /** Reads paths in order until the byte budget is spent. The commit does not validate them. */
  async fetch(run: TransactionRun, paths: readonly string[]): Promise<(Entry | undefined)[]> {
    if (paths[0] === undefined) return []
    const found = await run.peek(paths[0], (snapshot) => snapshot.getFirst(paths, BATCH_BYTES))
    this.take(found.map((entry) => [entry?.path ?? '', entry?.text ?? '']))
    return found
  }
}

export class BatchSizer {
  #limit = FIRST_LENGTH
  /** The cap on the batch length after a failure, and for how many more batches the cap applies. */
  #cap: { readonly lengthMax: number; batches: number } | null = null

  /**
   * Processes one batch, and retries with half as many rows while the batch is rejected. `work`
   * must call `begin` each time that its transaction function runs. If `onRefused` is given,
   * halving also narrows down an invalid row, and `onRefused` turns that row's error into a result.
   */
  async next<R>(
    work: (begin: (run?: TransactionRun) => Batch) => Promise<R>,
    onRefused?: (error: unknown) => R,
  ): Promise<R> {
    for (;;) {
      let [batch, conflicts] = [new Batch(0), 0]
      const begin = (run?: TransactionRun): Batch => {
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
        // Even a single row fails, so the length was not the cause. Lift the cap.
        if (this.#cap !== null) this.#cap.batches = 0
        if (isOfRow && batch.length === 1) return onRefused(error)
        throw error
      }
    }
  }

  #halve({ length }: Batch, lengthMax = Math.ceil(length / 2)): void {
    this.#limit = Math.min(lengthMax, Math.ceil(length / 2))
    this.#cap = { lengthMax, batches: CAPPED_BATCHES }
  }

  /** Sizes the next batch from this batch's row size, since an oversized response is discarded. */
  #grow({ limit, rowBytes }: Batch): void {
    const cap = this.#cap
    const limits = [BATCH_LENGTH_MAX, Math.max(1, Math.floor(BATCH_BYTES / rowBytes))]
    if (cap !== null) limits.push(2 * limit)
    if (cap !== null && cap.batches-- > 0) limits.push(cap.lengthMax)
    this.#limit = Math.min(...limits)
  }
}

interface Work<R> {
  /** Runs one batch as a read or a write. */
  call<T>(change: TransactionFunction<T>): Promise<T>
  /**
   * Processes one batch of at least one row, and may run several times. The commit does not
   * validate `rows`. To have a row validated, read it through `transaction`; the snapshot's cache
   * serves that read.
   */
  step(transaction: Transaction, rows: Rows, batch: Batch): R | Promise<R>
  readonly reverse?: boolean
  /** If true, expired rows are deleted first. Otherwise `step` also receives them. */
  readonly expires?: boolean
  /** Returns the result for an invalid, duplicate or oversized row. By default, such rows throw. */
  readonly onRefused?: (path: string, error: unknown) => R
}

/** Processes the key range `all` in batches, and yields the result of each batch. */
export async function* inBatches<R>(all: Span, work: Work<R>): AsyncGenerator<R, void> {
  const { reverse = false, onRefused } = work
  const batches = new BatchSizer()
  // These variables describe the latest attempt at a batch. Each attempt overwrites them.
  let [rows, isEnd]: [Rows, boolean] = [[], false]
  for (let span = all; !isEnd;) {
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
    span = spanAfter(span, done.last, reverse)
  }
}
