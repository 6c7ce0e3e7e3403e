// The filled cluster of the maintenance benchmark, and the client that keeps writing to it.
import { randomBytes, randomInt } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { EXEC_ARGV } from '../../dist/cli/dev/child.js'
import { LocalCluster } from '../../dist/cli/local/cluster.js'
import { op } from '../../dist/client/index.js'

export const STORES = {
  empty: { label: 'empty', keys: 0, valueBytes: 100 },
  '100k': { label: '100,000 keys', keys: 100_000, valueBytes: 100 },
  '1m': { label: 'a million keys', keys: 1_000_000, valueBytes: 100 },
  '1gb': { label: '1 GB', keys: 10_000, valueBytes: 100_000 },
}

/** A tenth of the default, so that a light load crosses snapshots as often as a load ten times higher. */
export const SNAPSHOT_ENTRIES = 1_024
export const WRITE_INTERVAL_MS = 50
export const WAIT_MS_MAX = 600_000

const VALUE_BYTES = 100
const FILL = { keysMax: 128, bytesMax: 400_000, bytesInFlight: 1_000_000, bytesPerKey: 200 }

const keyOf = (i) => `users/${String(i).padStart(10, '0')}`

/** The key and value of one of the writer's Puts. */
export const WRITE_BYTES = keyOf(0).length + VALUE_BYTES

export async function startFilled(protocol, store) {
  const cluster = await LocalCluster.start({
    protocol,
    execArgv: EXEC_ARGV,
    flags: ['--snapshot-count', String(SNAPSHOT_ENTRIES)],
    waitMsMax: WAIT_MS_MAX,
  })
  const client = cluster.newClient({ commandTimeoutMs: WAIT_MS_MAX })
  try {
    await fill(client, store)
    await cluster.converged()
    return cluster
  } catch (error) {
    await cluster.close()
    throw error
  } finally {
    client.close()
  }
}

async function fill(client, { keys, valueBytes }) {
  const keysPerTxn = Math.min(FILL.keysMax, Math.floor(FILL.bytesMax / valueBytes))
  const concurrency = Math.ceil(FILL.bytesInFlight / keysPerTxn / (valueBytes + FILL.bytesPerKey))
  let next = 0
  const work = async () => {
    while (next < keys) {
      const values = randomBytes(keysPerTxn * valueBytes)
      const success = Array.from({ length: Math.min(keysPerTxn, keys - next) }, (_, i) =>
        op.put(keyOf(next++), values.subarray(i * valueBytes, (i + 1) * valueBytes)),
      )
      await client.txn({ compare: [], success, failure: [] })
    }
  }
  await Promise.all(Array.from({ length: concurrency }, work))
}

/** Overwrites random keys one at a time, so each write is one log entry. */
export class Writer {
  intervalMs = WRITE_INTERVAL_MS
  /** The latency of each completed write. */
  latenciesMs = []
  /** Rejects if a write fails, and never resolves. */
  failure
  #client

  constructor(cluster, { keys }) {
    this.#client = cluster.newClient({ commandTimeoutMs: WAIT_MS_MAX })
    this.failure = this.#run(Math.max(1, keys))
  }

  async #run(keys) {
    for (;;) {
      const startedAt = performance.now()
      await this.#client.put(keyOf(randomInt(keys)), randomBytes(VALUE_BYTES))
      const latencyMs = performance.now() - startedAt
      this.latenciesMs.push(latencyMs)
      if (latencyMs < this.intervalMs) await sleep(this.intervalMs - latencyMs)
    }
  }

  /** Returns the highest latency of the writes that overlap with `work`. */
  async longestDuring(work) {
    const from = this.latenciesMs.length
    await work()
    await this.completed(1)
    return Math.max(...this.latenciesMs.slice(from))
  }

  /** Waits for this many further writes. */
  async completed(count) {
    const target = this.latenciesMs.length + count
    while (this.latenciesMs.length < target)
      await Promise.race([sleep(WRITE_INTERVAL_MS), this.failure])
  }

  /** Makes this many writes without any delay between them. */
  async burst(count) {
    this.intervalMs = 0
    await this.completed(count)
    this.intervalMs = WRITE_INTERVAL_MS
  }

  close() {
    this.#client.close()
  }
}
