/** Metrics of the process, from prom-client. */
import { collectDefaultMetrics, Gauge, Registry } from 'prom-client'

/**
 * Interval at which the delay of the event loop is measured (ms). prom-client's default of 10 ms
 * would be half of an idle node's work.
 */
const SAMPLE_INTERVAL_MS = 100
const LAGS = ['min', 'max', 'mean', 'p50', 'p90', 'p99']
/** Larger event loop delays are dropped: without samples, the reported minimum is 2^63 ns. */
const SECONDS_MAX = 1e9

let shared: Registry | undefined

/**
 * Returns the process metrics. All nodes of a process share them, because their observers never
 * stop and would keep a closed node in memory.
 */
export function processMetrics(): Registry {
  if (shared === undefined) {
    shared = new Registry()
    registerProcessMetrics(shared)
  }
  return shared
}

function registerProcessMetrics(registry: Registry): void {
  collectDefaultMetrics({ register: registry, eventLoopMonitoringPrecision: SAMPLE_INTERVAL_MS })
  for (const name of LAGS) {
    const gauge = registry.getSingleMetric(`nodejs_eventloop_lag_${name}_seconds`)
    if (!(gauge instanceof Gauge)) continue
    // Subtract the interval: prom-client reports the whole time between two measurements as delay.
    const set = gauge.set.bind(gauge)
    gauge.set = (labels: object | number, seconds?: number) => {
      if (typeof labels === 'number' || seconds === undefined || !(seconds < SECONDS_MAX)) return
      set(labels, Math.max(0, seconds - SAMPLE_INTERVAL_MS / 1_000))
    }
  }
}
