/**
 * Counts and lists a queue's jobs by state, without needing a layout. Each job has a timer key that
 * sorts by due time, and each running job has a marker key, so counting reads no job data.
 */
import { inspect } from 'node:util'
import type { DeadJob, Key, ListOptions } from '../api/api.js'
import { requireCount, TablesError } from '../api/errors.js'
import type { JobCounts, JobListOptions, ListedJob } from '../api/job-api.js'
import type { TransactionRun } from '../commit/run.js'
import { spansOfQueue } from '../format/job-states.js'
import { dataOf, parseJob } from '../format/jobs.js'
import {
  deadFolderOf,
  dueFolderOf,
  pathOf,
  runningFolderOf,
  type Span,
  spanAfter,
  tableAndKeyOf,
} from '../format/paths.js'
import { dateOf, parseTimer } from '../format/timers.js'
import { list, type TransactionScope } from '../rows/rows.js'
import { failureOf } from './failures.js'

export async function countJobs(scope: TransactionScope, queue: string): Promise<JobCounts> {
  const { transaction } = scope
  const spans = spansOf(scope, queue)
  const [waiting, later, { length: running }, dead] = await Promise.all([
    transaction.run.count(spans.waiting),
    transaction.run.count(spans.delayed),
    claimsOf(transaction.run, queue, spans.running),
    transaction.count(spans.dead),
    followTime(scope, spans.delayed),
  ])
  return { waiting, delayed: later - running, running, dead }
}

export async function listJobs(
  scope: TransactionScope,
  queue: string,
  options: JobListOptions,
): Promise<ListedJob[]> {
  scope.checkOptions('list of a queue', options)
  const { state, after, limit = Number.POSITIVE_INFINITY } = options ?? {}
  const spans = spansOf(scope, queue)
  const invalid = (message: string) => new TablesError('Invalid', message, { table: queue })
  if (!Object.hasOwn(spans, state))
    throw invalid(`state must be waiting, delayed, running or dead, got ${inspect(state)}`)
  const dueAt = new Date(after?.dueAt ?? Number.NaN).getTime()
  const isJob = typeof after?.id === 'string' && (state === 'dead' || !Number.isNaN(dueAt))
  if (after !== undefined && after !== null && !isJob)
    throw invalid('`after` must be the last job of a page, with its `id` and `dueAt`')
  if (state === 'dead') return listDead(scope, queue, { after: after?.id, limit })
  requireCount('limit', limit, 0, { table: queue })
  const { run } = scope.transaction
  await followTime(scope, spans.delayed)
  const last = after
    ? `${dueFolderOf(queue)}/${dateOf(dueAt)}/${pathOf(queue, after.id)}`
    : undefined
  const claims = state === 'waiting' ? [] : await claimsOf(run, queue, spans.running)
  let timers = claims.filter((timer) => timer > (last ?? ''))
  if (state !== 'running') {
    const span = last === undefined ? spans[state] : spanAfter(spans[state], last)
    const [page, claimed] = [
      await run.list(span, { limit: limit + timers.length }),
      new Set(timers),
    ]
    timers = page.map(([timer]) => timer).filter((timer) => !claimed.has(timer))
  }
  const paths = timers.slice(0, limit).map((timer) => parseTimer(timer).path)
  const texts = await run.allBefore(paths)
  return run.convert([...paths.entries()], ([at, path]) => {
    const job = parseJob(texts[at])
    const { attempts, error } = job
    return {
      ...{
        id: String(tableAndKeyOf(path).key),
        data: dataOf(job),
        attempts: Number(attempts) || 0,
      },
      dueAt: new Date(parseTimer(timers[at] ?? '').date),
      ...(error && { error }),
    }
  })
}

export function listDead(
  scope: TransactionScope,
  queue: string,
  options?: ListOptions<Key>,
): Promise<DeadJob[]> {
  return list(scope, deadFolderOf(queue), options, (id, text) => {
    const job = parseJob(text)
    return { id: String(id), data: dataOf(job), ...failureOf(job) }
  })
}

function spansOf({ transaction, now }: TransactionScope, queue: string) {
  // Reject this in a write, whose commit could not validate the reads: deletions of timer keys are
  // not detected, and jobs change state as time passes.
  if (!transaction.run.isReadOnly) {
    const message = 'jobs can be counted and listed only in `read` or `watch`, not in a write'
    throw new TablesError('Invalid', message, { table: queue })
  }
  return spansOfQueue(queue, now())
}

/** Makes a live query run again when the next delayed job is due, or an earlier one is added. */
async function followTime({ transaction }: TransactionScope, later: Span): Promise<void> {
  if (transaction.validUntil === null) return
  const { run } = transaction
  // Read with `peek`, which is not tracked. Otherwise each change of this timer key would make the
  // live query resend an unchanged result.
  const [next] = await run.peek(later.from, (snapshot) => snapshot.list(later, 1))
  run.listings.push({ ...later, to: next?.path ?? later.to, isCompared: false, isEmpty: true })
  const dueAt = Date.parse(parseTimer(next?.path ?? '').date)
  if (dueAt < transaction.validUntil) transaction.validUntil = dueAt
}

/** Returns the timer keys of running jobs. Older stores can have markers without a job. */
async function claimsOf(run: TransactionRun, queue: string, span: Span): Promise<string[]> {
  const marks = await run.list(span, { limit: Number.POSITIVE_INFINITY })
  const timers = marks.map(
    ([mark]) => dueFolderOf(queue) + mark.slice(runningFolderOf(queue).length),
  )
  const found = await run.allBefore(timers)
  return timers.filter((_, at) => found[at] !== undefined)
}
