/**
 * Deletes rows whose time is over. The store itself checks that a row still has the time of its
 * timer. So no row is read, no change of one fails the commit, and hundreds fit into one Txn.
 */
import { compare } from '../client/etcd/txn.js'
import type { RequestOp } from '../gen/etcd/api/etcdserverpb/rpc.js'
import type { Engine } from './engine.js'
import { deletionMarkOf, EXPIRY, folderOf, successorOf } from './paths.js'
import { Schedule } from './schedule.js'
import { nested, type Store } from './store.js'
import { parseTimer } from './timers.js'

export const EXPIRIES_MAX = 500
const TIMER_BYTES_MAX = 100_000
/** The longest lists of all levels of a Txn may add up to 128: here marks and chunks, and rows. */
const TABLES_MAX = 50
const CHUNK_LENGTH = 50
/** The pause between two commits that have left no overdue row. */
const GATHER_MS = 50

export function expirySchedule(engine: Engine): Schedule {
  return new Schedule(engine, EXPIRY, {
    gatherMs: GATHER_MS,
    isReady: () => true,
    async take(span, signal) {
      let runs = 0
      return engine.background('expiry', signal, async ({ run }) => {
        const listed = await run.list(span, { limit: EXPIRIES_MAX, isCompared: false })
        const timers = fitting(listed.map(([timer]) => timer))
        const [first, last] = [timers[0], timers.at(-1)]
        const isBeaten = runs++ > 0
        if (first === undefined || last === undefined) return { rest: span.to, isBeaten }
        // Of two instances that delete the same rows, one conflicts and steps back.
        await run.get(first)
        run.expired.push(...timers)
        const isAll = timers.length === listed.length && listed.length < EXPIRIES_MAX
        run.isRace = isAll
        return { rest: isAll ? span.to : successorOf(last), isBeaten }
      })
    },
  })
}

/** Returns the first timers, as many as fit into one Txn. */
export function fitting(timers: readonly string[]): string[] {
  const tables = new Set<string>()
  let bytes = 0
  const end = timers.findIndex((timer, at) => {
    bytes += timer.length
    tables.add(folderOf(parseTimer(timer).path))
    return at === EXPIRIES_MAX || tables.size > TABLES_MAX || (at > 0 && bytes > TIMER_BYTES_MAX)
  })
  return timers.slice(0, end < 0 ? undefined : end)
}

export function expiryOperations(store: Store, timers: readonly string[]): RequestOp[] {
  const marks = new Set<string>()
  const rows = timers.map((timer) => {
    const { date, path } = parseTimer(timer)
    marks.add(deletionMarkOf(folderOf(path)))
    const [key, start] = [store.keyOf(path), `{"expires":"${date}`]
    const dropTimer = store.set(timer, undefined)
    return nested({
      // The value goes on with a quotation mark, which sorts just before `#`.
      compare: [compare.value(key, '>', start), compare.value(key, '<', `${start}#`)],
      success: [dropTimer, store.set(path, undefined)],
      failure: [dropTimer],
    })
  })
  const operations = Array.from(marks, (mark) => store.set(mark, ''))
  while (rows.length > 0) operations.push(nested({ success: rows.splice(0, CHUNK_LENGTH) }))
  return operations
}
