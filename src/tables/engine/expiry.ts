/**
 * Deletes expired rows. Each expiring row has a timer: a key that sorts by the expiry time. Each
 * deletion is a nested Txn that checks that the row still has the timer's expiry time. A concurrent
 * update therefore cannot fail the commit, and hundreds of deletions fit into one Txn. A row is
 * read first only if its table has indexes.
 */
import { compare } from '../../client/etcd/txn.js'
import { CONDITIONAL_OPERATIONS_MAX, type TransactionRun } from '../commit/run.js'
import { indexEntryIfValid } from '../format/entries.js'
import {
  contains,
  deletionMarkOf,
  EXPIRY,
  folderOf,
  type Span,
  spanAfter,
  successorOf,
} from '../format/paths.js'
import { dueTimers, isExpired, parseTimer, timerOf } from '../format/timers.js'
import { parseStoredValue } from '../format/values.js'
import { ByteBudget } from '../store/budget.js'
import { type Entry, nestedTxn } from '../store/store.js'
import { BATCH_BYTES, BatchSizer } from './batches.js'
import type { Engine } from './engine.js'
import { TimerSchedule } from './schedule.js'
import type { Transaction } from './transaction.js'

export const EXPIRIES_MAX = CONDITIONAL_OPERATIONS_MAX
/** After all due rows are deleted, wait this long so that the next commit has more to do. */
const BATCH_DELAY_MS = 50
/** The page length when scanning the due expiry timers of all tables for those of one table. */
const SEARCH_LENGTH = 5_000

export function expirySchedule(engine: Engine): TimerSchedule {
  return new TimerSchedule(engine, EXPIRY, {
    batchDelayMs: BATCH_DELAY_MS,
    isReady: () => true,
    async take(span, signal) {
      let runs = 0
      return engine.background('expiry', signal, async (transaction) => {
        const { run } = transaction
        const listed = await run.list(span, { limit: EXPIRIES_MAX, isCompared: false })
        const timers = listed.map(([timer]) => timer)
        const lostRace = runs++ > 0
        if (timers[0] === undefined) return { rest: span.to, lostRace }
        // Add the first timer key to the read set, so that of two racing instances one backs off.
        const [, count] = await Promise.all([
          run.get(timers[0]),
          deleteExpiredRows(transaction, timers),
        ])
        const isAll = count === listed.length && count < EXPIRIES_MAX
        run.isRace = isAll
        return { rest: isAll ? span.to : successorOf(timers[count - 1] ?? ''), lostRace }
      })
    },
  })
}

/**
 * Returns the expiry timers of some expired rows in `span`, if there are any. Other tables may have
 * very many due timers, so it scans timers and rows alternately until either scan is complete.
 */
export async function findExpiredTimers(
  run: TransactionRun,
  span: Span,
  now: number,
): Promise<string[]> {
  const [batches, found] = [new BatchSizer(), new Set<string>()]
  const scan = (part: Span, limit: number, budget: ByteBudget) =>
    run.peek(span.from, (snapshot) => snapshot.scan(part, limit, false, budget))
  let [due, rows] = [dueTimers(EXPIRY, Math.floor(now)), span]
  let timers = await run.peek(span.from, (snapshot) => snapshot.list(due, EXPIRIES_MAX))
  for (let isLast = timers.length < EXPIRIES_MAX; ; isLast = timers.length === 0) {
    for (const { path } of timers) if (contains(span, parseTimer(path).path)) found.add(path)
    if (isLast || found.size >= EXPIRIES_MAX) return [...found]
    const hasAllRows = await batches.next(async (begin) => {
      const batch = begin()
      const entries = await scan(rows, batch.limit, batch.budget)
      batch.take(entries.map(({ path, text }) => [path, text]))
      for (const { path, text } of entries)
        if (isExpired(text, now)) found.add(timerOf(path, text) ?? '')
      rows = spanAfter(rows, entries.at(-1)?.path ?? '')
      return batch.isLast(entries.length) || rows.from >= rows.to
    })
    if (hasAllRows) return [...found]
    due = spanAfter(due, timers.at(-1)?.path ?? '')
    timers = await scan(due, SEARCH_LENGTH, new ByteBudget(BATCH_BYTES))
  }
}

/** Deletes as many of these expiry timers and their rows as fit into one Txn. Returns the count. */
export async function deleteExpiredRows({ run, indexing }: Transaction, timers: readonly string[]) {
  const { store } = run.snapshot
  const paths = timers.map((timer) => parseTimer(timer).path)
  // `indexing.of` prefetches the rows that it is given, so pass only one row per table.
  const indexes = await indexing.of([
    ...new Map(paths.map((path) => [folderOf(path), path])).values(),
  ])
  const indexesOf = (path: string) => indexes.filter(({ table }) => table === folderOf(path))
  const indexed = paths.filter((path) => indexesOf(path).length > 0)
  const rows = await firstRows(run, indexed)
  for (const [at, timer] of timers.entries()) {
    const { date, path } = parseTimer(timer)
    if (indexesOf(path).length > 0 && !rows.has(path)) return at
    const [key, start, row] = [store.keyOf(path), `{"expires":"${date}`, rows.get(path)]
    const members = parseStoredValue(row?.text)
    const entries = indexesOf(path).flatMap(
      (index) => indexEntryIfValid(index, path, members) ?? [],
    )
    const all = [timer, path, ...entries].map((one) => store.set(one, undefined))
    // Skip a row that changed since it was read, because its index entries may differ. The write
    // that changed the row has also rewritten its expiry timer.
    const isUnchanged = compare.modRevision(key, '=', row?.revision ?? 0)
    const operation = nestedTxn({
      // Tests that the value begins with `start`. A quote follows, which sorts just before `#`.
      compare: [compare.value(key, '>', start), compare.value(key, '<', `${start}#`)],
      success:
        indexesOf(path).length > 0 ? [nestedTxn({ compare: [isUnchanged], success: all })] : all,
      failure: all.slice(0, 1),
    })
    if (!run.addOperation(timer, operation)) return at
    for (const deleted of [path, ...entries]) run.set(deletionMarkOf(folderOf(deleted)), '')
  }
  return timers.length
}

/** Reads the first rows of `paths` in two batches. A short first batch measures the row size. */
async function firstRows(run: TransactionRun, paths: readonly string[]) {
  const [batches, rows] = [new BatchSizer(), [] as (Entry | undefined)[]]
  for (let nth = 0; nth < 2; nth++)
    await batches.next(async (begin) => {
      const batch = begin()
      rows.push(...(await batch.fetch(run, paths.slice(rows.length, rows.length + batch.limit))))
    })
  return new Map(rows.map((row, at) => [paths[at], row]))
}
