/** Publishes writes and jobs on tracing channels. Without subscribers, it creates no messages. */
import { type TracingChannel, tracingChannel } from 'node:diagnostics_channel'
import type { Job } from '../api/api.js'
import type { JobTrace, WriteTrace } from '../api/trace-api.js'
import { dataOf, parseJob } from '../format/jobs.js'
import { cronScheduleOf } from '../format/plan.js'

const WRITES: TracingChannel<unknown, WriteTrace> = tracingChannel('quorate.tables.write')
const JOBS: TracingChannel<unknown, JobTrace> = tracingChannel('quorate.tables.job')

type Change<Tx, R> = (tx: Tx) => R | Promise<R>

export function traceWrite<Tx, R, T>(
  prefix: string,
  change: Change<Tx, R>,
  write: (change: Change<Tx, R>) => Promise<T>,
): Promise<T> {
  if (!WRITES.hasSubscribers) return write(change)
  const message = { prefix, name: String(change?.name), runs: 0 }
  const counted = (tx: Tx) => {
    message.runs++
    return change(tx)
  }
  return WRITES.tracePromise(() => write(counted), message)
}

export function traceJob(
  prefix: string,
  queue: string,
  { id, attempt }: Pick<Job<unknown>, 'id' | 'attempt'>,
  text: string,
  handle: () => unknown,
): unknown {
  if (!JOBS.hasSubscribers) return handle()
  const data = dataOf(parseJob(text))
  const run = queue.endsWith('~cron') ? `${id}@${cronScheduleOf({ data }).last}` : id
  const message = { prefix, queue, id: run, attempt, data }
  // The async wrapper makes subscribers get `asyncEnd` even if the handler throws synchronously.
  return JOBS.tracePromise(async () => handle(), message)
}
