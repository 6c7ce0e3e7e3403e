/**
 * The gauges that a node or an instance computes from the tables' keys. They need only range counts
 * and first keys, so their cost does not grow with the rows and jobs.
 */

import type { JobState } from '../api/job-api.js'
import { spansOfQueue } from '../format/job-states.js'
import { EXPIRY, type Span } from '../format/paths.js'
import { dueTimers, parseTimer } from '../format/timers.js'

/** The maximum number of queues and cron jobs per prefix that get their own time series. */
export const QUEUES_MAX = 100
const CRON = '~cron'

export interface KeyRangeReader {
  count(span: Span): number | Promise<number>
  first(span: Span): string | undefined | Promise<string | undefined>
}

export interface Gauges {
  readonly prefix: string
  /** A cron job appears as the queue `NAME~cron`. */
  readonly queues: readonly QueueGauges[]
  readonly overdueRows: number
  readonly overdueMs: number
}

interface QueueGauges {
  readonly queue: string
  readonly jobs: Readonly<Record<JobState, number>>
  /** How long the oldest waiting job has been due. */
  readonly waitedMs: number
}

export async function readGauges(
  paths: KeyRangeReader,
  prefix: string,
  queues: readonly string[],
  now: number,
): Promise<Gauges> {
  const lateMs = async (due: Span): Promise<number> => {
    const timer = await paths.first(due)
    return timer === undefined ? 0 : now - Date.parse(parseTimer(timer).date) || 0
  }
  const ofQueue = async (queue: string): Promise<QueueGauges> => {
    const spans = spansOfQueue(queue, now)
    const [waiting, notDue, marks, dead, waitedMs] = await Promise.all([
      paths.count(spans.waiting),
      paths.count(spans.delayed),
      paths.count(spans.running),
      paths.count(spans.dead),
      lateMs(spans.waiting),
    ])
    // Cap the count, because older stores can have running-job markers without a job.
    const running = Math.min(marks, notDue)
    return { queue, jobs: { waiting, delayed: notDue - running, running, dead }, waitedMs }
  }
  const overdue = dueTimers(EXPIRY, now)
  const [overdueRows, overdueMs, ...measured] = await Promise.all([
    paths.count(overdue),
    lateMs(overdue),
    ...queues.slice(0, QUEUES_MAX).map(ofQueue),
  ])
  return { prefix, queues: measured, overdueRows, overdueMs }
}

export function gaugesText(all: readonly Gauges[]): string {
  const every = all.flatMap(({ prefix, queues }) => queues.map((one) => ({ prefix, ...one })))
  const queues = every.filter(({ queue }) => !queue.endsWith(CRON))
  const crons = every.filter(({ queue }) => queue.endsWith(CRON))
  return [
    formatMetricFamily(
      'jobs',
      'Jobs by state.',
      queues.flatMap(({ prefix, queue, jobs }) =>
        Object.entries(jobs).map(([state, count]) => [{ prefix, queue, state }, count] as const),
      ),
    ),
    formatMetricFamily(
      'oldest_job_age_seconds',
      'How long the oldest waiting job has been due.',
      queues.map(({ prefix, queue, waitedMs }) => [{ prefix, queue }, waitedMs / 1_000]),
    ),
    formatMetricFamily(
      'late_cron_age_seconds',
      'How long a run has been due without starting.',
      crons.map(({ prefix, queue, waitedMs }) => [
        { prefix, cron: queue.slice(0, -CRON.length) },
        waitedMs / 1_000,
      ]),
    ),
    formatMetricFamily(
      'overdue_rows',
      'Rows that have expired, and are not deleted yet.',
      all.map(({ prefix, overdueRows }) => [{ prefix }, overdueRows]),
    ),
    formatMetricFamily(
      'overdue_row_age_seconds',
      'How long the oldest expired row has been waiting for deletion.',
      all.map(({ prefix, overdueMs }) => [{ prefix }, overdueMs / 1_000]),
    ),
  ].join('')
}

type Series = readonly [labels: Readonly<Record<string, string>>, value: number]

/** Formats one metric for Prometheus, so that the tables need not load prom-client. */
export function formatMetricFamily(
  suffix: string,
  help: string,
  series: readonly Series[],
): string {
  if (series.length === 0) return ''
  const name = `quorate_tables_${suffix}`
  const lines = series.map(([labels, value]) => {
    const pairs = Object.entries(labels).map(
      ([label, text]) => `${label}="${text.replace(/[\\"]/g, '\\$&').replaceAll('\n', '\\n')}"`,
    )
    return `${name}{${pairs.join()}} ${value}\n`
  })
  const type = name.endsWith('_total') ? 'counter' : 'gauge'
  return `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join('')}`
}
