/**
 * Registers metrics that are read at scrape time, so that a counter on the hot path is a plain
 * number.
 */
import { Counter, Gauge, type Metric, type Registry } from 'prom-client'

type Labels = Readonly<Record<string, string>>

export interface Sample {
  readonly labels: Labels
  readonly value: number
}

/** One labelled histogram: the count of each bucket (the last is unbounded), and the sum. */
export interface Buckets {
  readonly labels: Labels
  readonly counts: readonly number[]
  readonly sum: number
}

export class MetricRegistrar {
  readonly registry: Registry

  constructor(registry: Registry) {
    this.registry = registry
  }

  gauge(name: string, help: string, read: () => number): void {
    new Gauge({
      name,
      help,
      registers: [this.registry],
      collect() {
        this.set(read())
      },
    })
  }

  counter(name: string, help: string, read: () => number): void {
    new Counter({
      name,
      help,
      registers: [this.registry],
      collect() {
        this.reset()
        this.inc(read())
      },
    })
  }

  /** Registers an info metric: a constant gauge of 1 whose labels carry the information. */
  fact(name: string, help: string, labels: Labels): void {
    const labelNames = Object.keys(labels)
    new Gauge({ name, help, labelNames, registers: [this.registry] }).set(labels, 1)
  }

  gauges(name: string, help: string, labelNames: string[], read: () => Iterable<Sample>): void {
    new Gauge({
      name,
      help,
      labelNames,
      registers: [this.registry],
      collect() {
        this.reset()
        // Remove the unlabelled value, which `reset` sets to 0, so that the gauge can be absent.
        this.remove({})
        for (const { labels, value } of read()) this.set(labels, value)
      },
    })
  }

  counters(name: string, help: string, labelNames: string[], read: () => Iterable<Sample>): void {
    new Counter({
      name,
      help,
      labelNames,
      registers: [this.registry],
      collect() {
        this.reset()
        for (const { labels, value } of read()) this.inc(labels, value)
      },
    })
  }

  /** Registers histograms. `bounds` has the upper limits of all buckets but the last. */
  histograms(
    about: { readonly name: string; readonly help: string; readonly bounds: readonly number[] },
    read: () => Iterable<Buckets>,
  ): void {
    const { name, help, bounds } = about
    // Build the metric by hand: prom-client's histogram accepts single values, not existing counts.
    const metric = {
      name,
      get: () => ({
        ...{ name, help, type: 'histogram', aggregator: 'sum' },
        values: [...read()].flatMap((one) => linesOf(name, bounds, one)),
      }),
    }
    this.registry.registerMetric(metric as unknown as Metric)
  }
}

function linesOf(name: string, bounds: readonly number[], { labels, counts, sum }: Buckets) {
  let value = 0
  const buckets = counts.map((count, i) => {
    value += count
    return { metricName: `${name}_bucket`, labels: { ...labels, le: bounds[i] ?? '+Inf' }, value }
  })
  const sumLine = { metricName: `${name}_sum`, labels, value: sum }
  return [...buckets, sumLine, { metricName: `${name}_count`, labels, value }]
}
