/** Discovers a store's tables and queues from its keys, and counts their rows and jobs. */
import type { TransactionRun } from '../commit/run.js'
import { readCatalog } from '../engine/stored-catalog.js'
import {
  deadFolderOf,
  deletionMarkOf,
  dueFolderOf,
  EXPIRY,
  NAME,
  type Span,
  startingWith,
} from '../format/paths.js'
import { dateOf, parseTimer } from '../format/timers.js'
import { listCrons } from '../jobs/crons.js'
import { countJobs } from '../jobs/states.js'
import type { TransactionScope } from '../rows/rows.js'
import type { Overview, QueueSummary } from './inspector-api.js'

export type Kind = 'table' | 'queue' | 'empty'

/** Summarizes the store. `known` remembers whether an emptied name was a table or a queue. */
export async function overviewOf(
  scope: TransactionScope,
  known: Map<string, Kind>,
): Promise<Overview> {
  const { transaction, now } = scope
  const { run } = transaction
  const due = { from: `${EXPIRY}/`, to: `${EXPIRY}/${dateOf(now() + 1)}` }
  const [found, catalog, crons, timers, since] = await Promise.all([
    namesIn(run),
    readCatalog(run),
    listCrons(transaction, now()),
    run.count(due),
    firstTimeIn(run, due),
  ])
  const indexes = catalog ?? []
  const indexed = new Set(indexes.map(({ table }) => table))
  const names = [...new Set([...found, ...indexed])].sort()
  const stored = await Promise.all(names.map((name) => kindOf(run, name)))
  const kinds = names.map((name, at): [string, Kind] => {
    const kind = indexed.has(name) ? 'table' : (stored[at] ?? 'empty')
    return [name, kind === 'empty' ? (known.get(name) ?? kind) : kind]
  })
  known.clear()
  for (const [name, kind] of kinds) known.set(name, kind)
  const all = (wanted: Kind) => kinds.flatMap(([name, kind]) => (kind === wanted ? name : []))
  const tableOf = async (name: string) => ({ name, rows: await run.count(rowsIn(name)) })
  const [tables, queues] = await Promise.all([
    Promise.all(all('table').map(tableOf)),
    Promise.all(all('queue').map((name) => summaryOf(scope, name))),
  ])
  const overdue = { timers, ...(since && { since }) }
  const { revision } = run.snapshot
  return { revision, tables, queues, empty: all('empty'), indexes, crons, overdue }
}

/**
 * Returns whether `name` is a table or a queue, which has due times or dead jobs. A commit does not
 * validate these reads.
 */
export async function kindOf(run: TransactionRun, name: string): Promise<Kind> {
  const [rows = 0, ...ofQueue] = await run.peek(`${name}/`, async (snapshot) => {
    const count = async (folder: string) => Number((await snapshot.count(rowsIn(folder)))[0]?.text)
    const hadDead = snapshot.get(deletionMarkOf(deadFolderOf(name))).then(({ length }) => length)
    return Promise.all([count(name), count(dueFolderOf(name)), count(deadFolderOf(name)), hadDead])
  })
  if (ofQueue.some((count) => count > 0)) return 'queue'
  return rows > 0 ? 'table' : 'empty'
}

const rowsIn = (folder: string): Span => startingWith(`${folder}/`)

/** Lists all tables and queues. It reads one key of each, and skips to the next key prefix. */
async function namesIn(run: TransactionRun): Promise<string[]> {
  const names: string[] = []
  for (let from = ''; ;) {
    const span = { from, to: '~' }
    const [entry] = await run.peek(from, (snapshot) => snapshot.list(span, 1))
    if (entry === undefined) return names
    const [start = '', name = '', separator] = /^([^/~]*)(~cron~|[/~])?/.exec(entry.path) ?? []
    if (separator?.length === 1 && NAME.test(name)) names.push(name)
    from = separator === undefined ? `${start}\0` : `${start}\xff`
  }
}

async function summaryOf(scope: TransactionScope, name: string): Promise<QueueSummary> {
  const [counts, first] = await Promise.all([
    countJobs(scope, name),
    firstTimeIn(scope.transaction.run, rowsIn(dueFolderOf(name))),
  ])
  return { name, ...counts, ...(counts.waiting > 0 && first && { oldestDueAt: first }) }
}

async function firstTimeIn(run: TransactionRun, timers: Span): Promise<Date | undefined> {
  const [first] = await run.list(timers, { limit: 1 })
  return first && new Date(parseTimer(first[0]).date)
}
