/**
 * Retries and cancels exactly the jobs that the dashboard's user has confirmed. A queue keeps moving
 * while the user reads the confirmation, so each transaction checks its jobs again.
 */
import { createHash } from 'node:crypto'
import type {
  CountedJobs,
  JobState,
  JobsChangedAnswer,
  NamedJob,
} from '../../diagnostics/dashboard-tables.js'
import type { CallOptions } from '../../tables/api/api.js'
import { inBatches } from '../../tables/engine/batches.js'
import type { Transaction } from '../../tables/engine/transaction.js'
import { spansOfQueue } from '../../tables/format/job-states.js'
import { dataOf, parseJob } from '../../tables/format/jobs.js'
import { deadPathOf, dueFolderOf, pathOf, spanAfter } from '../../tables/format/paths.js'
import { parseTimer, timerOf } from '../../tables/format/timers.js'
import { retryJob } from '../../tables/jobs/queue.js'
import {
  type Inspector,
  isRunningAt,
  rejectWrongKind,
  requireName,
} from '../../tables/tools/inspector.js'

/** A request ends with the batch that reaches either limit. The page then sends the next one. */
const REQUEST_JOBS_MAX = 500
const REQUEST_MS_MAX = 1_000

export interface JobAction {
  readonly tables: Inspector
  readonly verb: 'retry' | 'cancel'
  readonly queue: string
  readonly state: JobState
  readonly options: CallOptions
}

/** Distinguishes a listed job from its later attempts, and from another job with its id. */
export function fingerprintOf(data: unknown, attempts: unknown): string {
  const text = JSON.stringify([data, Number(attempts) || 0])
  return createHash('sha256').update(text).digest('base64url')
}

/** Changes those of the jobs that are still as they were listed. */
export async function changeNamedJobs(
  action: JobAction,
  jobs: readonly NamedJob[],
): Promise<JobsChangedAnswer> {
  const { tables, queue, state, options } = action
  requireName(queue)
  const changeIfSame = async (transaction: Transaction, { id, fingerprint }: NamedJob) => {
    const path = pathOf(queue, id)
    const text = await transaction.get(state === 'dead' ? deadPathOf(path) : path)
    if (text === undefined) return false
    const job = parseJob(text)
    if (isRunningAt(job, Date.now()) !== (state === 'running')) return false
    if (fingerprintOf(dataOf(job), job.attempts) !== fingerprint) return false
    return change(action, transaction, path)
  }
  const results = await tables.write(async (transaction) => {
    await rejectWrongKind(transaction, queue, 'table')
    return Promise.all(jobs.map((job) => changeIfSame(transaction, job)))
  }, options)
  return { count: results.filter(Boolean).length, next: null }
}

/**
 * Changes the next part of the jobs that a count included, except those that were written since.
 * It finds no running job, because each renewal of a claim is a write.
 */
export async function changeCountedJobs(
  action: JobAction,
  counted: CountedJobs,
): Promise<JobsChangedAnswer> {
  const { tables, queue, state, options } = action
  const all = spansOfQueue(requireName(queue), counted.now)[state]
  const storedPathOf = (listed: string) => (state === 'dead' ? listed : parseTimer(listed).path)
  const changeIfCounted = async (transaction: Transaction, listed: string) => {
    const stored = storedPathOf(listed)
    const text = await transaction.run.get(stored)
    // A job has no revision if an earlier transaction of the same commit has written it.
    const revision = transaction.run.reads.get(stored) ?? Number.POSITIVE_INFINITY
    if (text === undefined || revision > counted.revision) return false
    if (state === 'dead')
      return change(action, transaction, queue + stored.slice(all.from.length - 1))
    // A timer key may be stale, and the range of delayed jobs includes the running ones.
    const timer = `${dueFolderOf(queue)}/${parseTimer(listed).date}/${stored}`
    const isRunning = state !== 'waiting' && parseJob(text).claim !== undefined
    return timerOf(stored, text) === timer && !isRunning && change(action, transaction, stored)
  }
  let [count, visited] = [0, 0]
  const endsAt = performance.now() + REQUEST_MS_MAX
  const batches = inBatches(counted.after === null ? all : spanAfter(all, counted.after), {
    call: (batch) => tables.write(batch, options),
    async step(transaction, rows, batch) {
      const paths = rows.slice(0, counted.count - count).map(([path]) => path)
      const { length } = await batch.fetch(transaction.run, paths.map(storedPathOf))
      const taken = paths.slice(0, length)
      const results = await Promise.all(taken.map((path) => changeIfCounted(transaction, path)))
      return { taken, changed: results.filter(Boolean).length }
    },
  })
  for await (const { taken, changed } of batches) {
    count += changed
    visited += taken.length
    if (count >= counted.count) break
    if (visited >= REQUEST_JOBS_MAX || performance.now() >= endsAt)
      return { count, next: taken.at(-1) ?? null }
  }
  return { count, next: null }
}

/** `path` is the job's path in its queue, also for a dead job. */
async function change(
  { verb, state }: JobAction,
  transaction: Transaction,
  path: string,
): Promise<boolean> {
  if (verb === 'retry') return retryJob(transaction, path, Date.now())
  transaction.set(state === 'dead' ? deadPathOf(path) : path, undefined)
  return true
}
