/** Metrics of the queues in which expensive requests wait (rpc/work-queue.ts). */
import type { WorkQueue } from '../../../rpc/work-queue.js'
import type { MetricRegistrar } from './register.js'

/** The work queues, by the value of their metrics' `queue` label. */
export type WorkQueues = Readonly<Record<string, WorkQueue>>

export function registerWorkMetrics(to: MetricRegistrar, queues: WorkQueues): void {
  const each = (read: (queue: WorkQueue) => number) => () =>
    Object.entries(queues).map(([name, queue]) => ({ labels: { queue: name }, value: read(queue) }))
  to.gauges(
    'quorate_work_waiting',
    'Costly requests that wait for their turn.',
    ['queue'],
    each(({ waiting }) => waiting),
  )
  to.gauges(
    'quorate_work_reserved_bytes',
    'Memory reserved for large responses that are being built or sent.',
    ['queue'],
    each(({ reservedBytes }) => reservedBytes),
  )
  to.counters(
    'quorate_work_abandoned_total',
    'Costly requests that were stopped because their caller left or their deadline passed.',
    ['queue'],
    each(({ counts }) => counts.abandoned),
  )
  to.counters(
    'quorate_work_rejected_total',
    'Costly requests that were rejected because their queue was full.',
    ['queue'],
    each(({ counts }) => counts.rejected),
  )
}
