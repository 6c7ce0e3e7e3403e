/** Stores, lists and removes cron jobs. Ordinary workers run them. */
import { hasKind, TablesError } from '../api/errors.js'
import type { ListedCron } from '../api/job-api.js'
import type { Engine } from '../engine/engine.js'
import type { Transaction, TransactionFunction } from '../engine/transaction.js'
import { parseJob, serializeJob } from '../format/jobs.js'
import {
  CRONS,
  deadFolderOf,
  deadPathOf,
  NAME,
  startingWith,
  tableAndKeyOf,
} from '../format/paths.js'
import { type CronPatternInZone, cronScheduleOf, withCronPattern } from '../format/plan.js'
import { pause } from '../store/waiting.js'
import { failureOf } from './failures.js'

export function cronPathOf(name: string): string {
  if (typeof name === 'string' && NAME.test(name)) return `${CRONS}/${name}`
  const place = { table: CRONS, key: String(name) }
  throw new TablesError('Invalid', 'a name must have 1 to 64 letters, digits, _ and -', place)
}

/** Stores the cron job's pattern if it has changed. Retries until the tables are closed. */
export async function storeCron(
  engine: Engine,
  path: string,
  pattern: CronPatternInZone,
): Promise<void> {
  const calledAt = engine.now()
  const change: TransactionFunction = async (transaction) => {
    const job = parseJob(await transaction.get(path))
    const stored = cronScheduleOf(job)
    if (stored.pattern === pattern.pattern && stored.timezone === pattern.timezone) return
    transaction.set(path, serializeJob(withCronPattern(job, pattern, calledAt, engine.now())))
    // Allow this write in a full store, since the cron job may be what frees space.
    transaction.run.freesSpace = true
  }
  for (let failures = 0; ; await pause(failures++)) {
    try {
      // Queue with the application's writes, so that a later `removeCron` commits after this write.
      await engine.background('calls', engine.closed, change)
      return
    } catch (error) {
      if (hasKind(error, 'Closed')) return
      if (failures === 0) engine.report(error)
    }
  }
}

export async function removeCron(transaction: Transaction, path: string): Promise<boolean> {
  const text = await transaction.get(path)
  transaction.set(path, undefined)
  transaction.set(deadPathOf(path), undefined)
  return text !== undefined
}

export async function listCrons(transaction: Transaction, now: number): Promise<ListedCron[]> {
  const all = (folder: string) =>
    transaction.list(startingWith(`${folder}/`), { limit: Number.POSITIVE_INFINITY })
  const [crons, failures] = await Promise.all([all(CRONS), all(deadFolderOf(CRONS))])
  const dead = new Map(failures)
  return crons.map(([path, text]) => {
    const job = parseJob(text)
    const { pattern, timezone, next, last } = cronScheduleOf(job)
    const failure = dead.get(deadPathOf(path))
    return {
      ...{ name: String(tableAndKeyOf(path).key), pattern, timezone },
      ...(next && { nextAt: new Date(next) }),
      ...(last && { lastAt: new Date(last) }),
      isRunning: job.claim !== undefined && Date.parse(job.due ?? '') > now,
      ...(failure && { failure: failureOf(parseJob(failure)) }),
    }
  })
}
