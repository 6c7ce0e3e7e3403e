/** Implements `db.metrics`: the instance's own counters, and the gauges read from its store. */
import type { CallOptions } from '../api/api.js'
import { hasKind } from '../api/errors.js'
import type { Engine } from '../engine/engine.js'
import type { Transaction } from '../engine/transaction.js'
import { CRONS, NAME, queueOf, startingWith } from '../format/paths.js'
import { formatMetricFamily, type Gauges, gaugesText, QUEUES_MAX, readGauges } from './gauges.js'

/** Half of Prometheus's default scrape timeout. */
export const TIMEOUT_MS = 5_000

export async function metricsOf(
  engine: Engine,
  prefix: string,
  queues: readonly string[],
  { timeoutMs = TIMEOUT_MS, signal }: CallOptions = {},
): Promise<string> {
  const read = ({ run }: Transaction) =>
    run.peek(`${CRONS}/`, async (snapshot) => {
      const crons = await snapshot.list(startingWith(`${CRONS}/`), QUEUES_MAX)
      const named = crons.filter(({ path }) => NAME.test(path.slice(CRONS.length + 1)))
      return readGauges(
        {
          count: async (span) => Number((await snapshot.count(span))[0]?.text),
          first: async (span) => (await snapshot.list(span, 1))[0]?.path,
        },
        prefix,
        [...queues, ...named.map(({ path }) => queueOf(path))],
        engine.now(),
      )
    })
  // Still return the counters if the store is unreachable, which is when they matter most.
  const gauges: Gauges[] = await engine.read(read, { timeoutMs, signal }).then(
    (found) => [found],
    (error) => (hasKind(error, 'Unavailable', 'Refused') ? [] : Promise.reject(error)),
  )
  const { writes, conflicts } = engine.counters
  const worked = [...engine.counters.queues].slice(0, QUEUES_MAX)
  return [
    gaugesText(gauges),
    formatMetricFamily('store_up', 'Whether this instance could read its store.', [
      [{ prefix }, gauges.length],
    ]),
    formatMetricFamily('writes_total', 'Calls of write.', [[{ prefix }, writes]]),
    formatMetricFamily('conflicts_total', 'Writes retried after a conflict with another process.', [
      [{ prefix }, conflicts],
    ]),
    formatMetricFamily(
      'attempts_total',
      'Job handlers that have finished.',
      worked.flatMap(([queue, counts]) =>
        (['returned', 'threw'] as const).map(
          (outcome) => [{ prefix, queue, outcome }, counts[outcome]] as const,
        ),
      ),
    ),
    formatMetricFamily(
      'lost_claims_total',
      'Jobs that this instance took over because their claim had expired.',
      worked.map(([queue, { lostClaims }]) => [{ prefix, queue }, lostClaims]),
    ),
  ].join('')
}
