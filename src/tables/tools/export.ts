/** Exports a consistent snapshot of the tables as JSON lines, holding one page in memory. */
import type { EtcdClient } from '../../client/etcd/client.js'
import { CRONS, deadFolderOf, dueFolderOf, ONCE } from '../format/paths.js'
import { isExpired, timerOf } from '../format/timers.js'
import { EXPORT, type ExportedEntry, lineOf } from './export-lines.js'
import type { Inspector } from './inspector.js'
import type { Overview } from './inspector-api.js'
import { FixedRevisionReader } from './past.js'

export interface Totals extends Record<ExportedEntry['type'], number> {
  indexes: number
  /** The number of expired rows and dead jobs, which are skipped. */
  expired: number
}

export const noTotals = (): Totals => ({
  rows: 0,
  jobs: 0,
  crons: 0,
  once: 0,
  indexes: 0,
  expired: 0,
})

export interface ExportOptions {
  /** The tables and queues to export. Default: all, plus cron jobs and the results of `once`. */
  readonly only?: readonly string[] | undefined
  /** The timeout of each request. */
  readonly timeoutMs: number
  /** The export increments these counters. */
  readonly totals: Totals
  /** Called with the path of each skipped value that another tool has stored. */
  onForeign(path: string): void
}

/** Yields whole lines. The last line marks the export as complete. */
export async function* exportTables(
  { store }: Inspector,
  client: Pick<EtcdClient, 'watch'>,
  { revision, ...overview }: Overview,
  { only, timeoutMs, totals, onForeign }: ExportOptions,
): AsyncGenerator<string, void> {
  const isWanted = (name: string) => only?.includes(name) ?? true
  const parts = new Map<string, Pick<ExportedEntry, 'type' | 'name'>>()
  const queues = overview.queues.map(({ name }) => name).filter(isWanted)
  for (const { name } of overview.tables)
    if (isWanted(name)) parts.set(name, { type: 'rows', name })
  for (const name of queues)
    for (const folder of [name, deadFolderOf(name)]) parts.set(folder, { type: 'jobs', name })
  if (only === undefined) {
    for (const folder of [CRONS, deadFolderOf(CRONS)]) parts.set(folder, { type: 'crons' })
    parts.set(ONCE, { type: 'once' })
  }
  const [now, past] = [
    Date.now(),
    new FixedRevisionReader(
      store,
      revision,
      [...parts.keys(), ...queues.map(dueFolderOf)],
      timeoutMs,
    ),
  ]
  try {
    await past.open(client)
    const indexes = overview.indexes
      .filter(({ table, state }) => isWanted(table) && state !== 'dropping')
      .map(({ table, name, on, unique }) => ({ table, index: name, on, unique }))
    totals.indexes = indexes.length
    yield textOf([{ ...EXPORT, revision, at: new Date(now) }, ...indexes])
    for (const [folder, part] of [...parts].sort(([a], [b]) => (`${a}/` < `${b}/` ? -1 : 1)))
      for await (const page of past.pagesOf(folder)) {
        const timers = queues.includes(folder) ? page.map((job) => timerOf(...job)) : []
        const orders = await past.getAll(timers.filter((timer) => timer !== undefined))
        const lines = page.flatMap(([path, text], at) => {
          const order = Number(orders.get(timers[at] ?? '')) || 0
          const line = lineOf({ ...part, path, text, order })
          const isLeftOut = line === null || isExpired(text, now)
          if (line === null) onForeign(path)
          else totals[isLeftOut ? 'expired' : part.type]++
          return isLeftOut ? [] : [line]
        })
        yield textOf(lines)
      }
    yield textOf([{ end: true }])
  } finally {
    past.close()
  }
}

const textOf = (lines: readonly object[]): string =>
  lines.map((line) => `${JSON.stringify(line)}\n`).join('')
