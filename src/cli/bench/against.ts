/**
 * Measures the same load on a cluster of etcd and on one of Quorate, alternately in one run and
 * with the same client.
 */

import { messageOf } from '../../base/error-code.js'
import { EtcdClient } from '../../client/etcd/client.js'
import { CliError, EXIT } from '../errors.js'
import { LocalCluster } from '../local/cluster.js'
import { BenchCluster, READY_MS_MAX } from './cluster.js'
import { runLoad } from './load.js'
import { type Measurement, toMeasurement } from './report.js'

export const RIVALS = ['etcd', 'quorate'] as const
export type Rival = (typeof RIVALS)[number]

/** Number of measurements of each load on each cluster. */
const ROUNDS = 2
export const MEASUREMENTS_PER_ROW: number = ROUNDS * RIVALS.length
const CLIENTS = 4
const CONCURRENCIES = [1, 100, 500] as const
const VALUE = new Uint8Array(256).fill(0x76)
const KEYS_READ = 100

interface Work {
  readonly name: string
  readonly writes: boolean
  readonly concurrency: number
}

/** The compared workloads: puts of different keys, and linearizable reads of one key each. */
const WORKS: readonly Work[] = [true, false].flatMap((writes) =>
  CONCURRENCIES.map((concurrency) => ({
    name: `${writes ? 'put' : 'range'}-${concurrency}`,
    writes,
    concurrency,
  })),
)

/**
 * The load before the first measurement. JavaScript is slow until the JIT has compiled it, which
 * would take long with a single caller.
 */
const WARM_UP: Work = { name: 'warm-up', writes: true, concurrency: 100 }
const WARM_UP_MS = 4_000

export interface Comparison {
  readonly name: string
  /** The best round of measurements on each cluster. */
  readonly etcd: Measurement
  readonly quorate: Measurement
  /** Quorate's operations per second divided by etcd's. */
  readonly ratio: number
}

interface Times {
  readonly warmUpMs: number
  readonly measureMs: number
}

export class ComparedClusters {
  readonly #etcd: LocalCluster
  readonly #quorate: BenchCluster

  private constructor(etcd: LocalCluster, quorate: BenchCluster) {
    this.#etcd = etcd
    this.#quorate = quorate
  }

  static async start(parentDir: string | null): Promise<ComparedClusters> {
    const etcd = await startEtcd(parentDir)
    try {
      return new ComparedClusters(etcd, await BenchCluster.start('raft', parentDir))
    } catch (error) {
      await etcd.close()
      throw error
    }
  }

  /**
   * Measures each workload on both clusters. Throws CliError if an operation fails on either,
   * because the measurement would be invalid.
   */
  async compare(times: Times, report: (row: Comparison) => void): Promise<Comparison[]> {
    const rows: Comparison[] = []
    const warming = { warmUpMs: 0, measureMs: WARM_UP_MS }
    for (const rival of RIVALS) await this.#measure(rival, WARM_UP, warming, 0)
    for (const work of WORKS) {
      const best = new Map<Rival, Measurement>()
      for (let round = 0; round < ROUNDS; round++)
        for (const rival of RIVALS) {
          const seen = await this.#measure(rival, work, times, round)
          if (seen.opsPerSecond >= (best.get(rival)?.opsPerSecond ?? 0)) best.set(rival, seen)
        }
      const etcd = best.get('etcd')
      const quorate = best.get('quorate')
      if (etcd === undefined || quorate === undefined) throw new Error('both were measured')
      const ratio = Math.round((100 * quorate.opsPerSecond) / etcd.opsPerSecond) / 100
      rows.push({ name: work.name, etcd, quorate, ratio })
      report({ name: work.name, etcd, quorate, ratio })
    }
    return rows
  }

  async stop(): Promise<void> {
    await Promise.all([this.#etcd.close(), this.#quorate.stop()])
  }

  async #measure(rival: Rival, work: Work, times: Times, round: number): Promise<Measurement> {
    const { endpoints } = rival === 'etcd' ? this.#etcd : this.#quorate
    const clients = Array.from({ length: CLIENTS }, () => new EtcdClient({ endpoints }))
    const clientOf = (n: number): EtcdClient => {
      const client = clients[n % clients.length]
      if (client === undefined) throw new Error('a load has clients')
      return client
    }
    const operation = work.writes
      ? async (n: number) => {
          const { header } = await clientOf(n).put(`bench/${work.name}/${round}/${n}`, VALUE)
          return header?.revision ?? null
        }
      : async (n: number) => {
          await clientOf(n).range(`bench/put-1/0/${n % KEYS_READ}`)
          return null
        }
    try {
      const { concurrency } = work
      const result = await runLoad({ concurrency, ...times, operation })
      if (result.errors.size > 0)
        throw new CliError(
          EXIT.generic,
          `${work.name} on ${rival}: ${[...result.errors].map(([kind, count]) => `${count} times ${kind}`).join(', ')}`,
        )
      return toMeasurement(`${rival}-${work.name}`, result, null, [])
    } finally {
      for (const client of clients) client.close()
    }
  }
}

/** Throws CliError if etcd is not installed, or is not ready in time. */
async function startEtcd(parentDir: string | null): Promise<LocalCluster> {
  const flags = ['--logger', 'zap']
  try {
    return await LocalCluster.start({ program: 'etcd', flags, parentDir, waitMsMax: READY_MS_MAX })
  } catch (error) {
    const missing = /spawn etcd \w+/.exec(messageOf(error))?.[0]
    if (missing === undefined)
      throw new CliError(EXIT.unavailable, `etcd did not start: ${messageOf(error)}`)
    const next = 'install it: apt-get install etcd-server'
    throw new CliError(EXIT.usage, `etcd cannot be started: ${missing} (${next})`)
  }
}

export const COMPARED_HEAD = [
  'name',
  'etcd ops/s',
  'p50 ms',
  'p99 ms',
  'quorate ops/s',
  'p50 ms',
  'p99 ms',
  'ratio',
] as const

export function comparedCells({ name, etcd, quorate, ratio }: Comparison): string[] {
  const figures = (one: Measurement) => [
    one.opsPerSecond.toLocaleString('en-US'),
    one.p50Ms.toFixed(2),
    one.p99Ms.toFixed(2),
  ]
  return [name, ...figures(etcd), ...figures(quorate), ratio.toFixed(2)]
}
