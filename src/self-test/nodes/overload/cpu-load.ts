/**
 * Offers a healthy PBFT cluster more writes than its CPUs can verify. Overload may cost latency, but
 * not throughput, and it must leave no backlog.
 */
import { randomBytes } from 'node:crypto'
import { present } from '../../../base/assert.js'
import type { Client } from '../../../client/client.js'
import { DEFAULT_OPTIONS } from '../../../consensus/pbft/options.js'
import { nodeSuite } from '../../../crypto/node.js'
import { check } from '../../../sim/checkers/violation.js'
import type { Replacements } from '../../../tables/simulation/replace.js'
import { attempt, type Cluster } from '../cluster.js'
import { VERIFY_MS } from '../cpu.js'
import { CPU_OVERLOAD } from '../plan.js'

/** The baseline load, as a multiple of the rate at which the primary can verify single signatures. */
const PEAK_LOAD = 0.9
const PEAK_MS = 3_000
/** The required throughput under overload, as a share of that at the peak load. */
const THROUGHPUT_SHARE_MIN = 0.6
/** The throughput is measured after this time, when the queues have filled. */
const SETTLED_MS = 3_000
/** A write that starts this long after the load's last response has its normal latency. */
const DRAIN_MS_MAX = 2_000
const MEMORY_BYTES = 4 * 1024 ** 3
/**
 * The slowdown stands in for a load that is too large to simulate, so the limits on one step's work
 * shrink with it. A view change or one client's message, which take milliseconds on a real CPU, would
 * otherwise outlast the request timeout.
 */
const REPLICA_LIMITS = { checkpointInterval: 8 }
const CLIENT_LIMITS = { inflightMax: 64 }

export class CpuOverload {
  readonly #cluster: Cluster
  readonly #scene: { readonly slowdown: number; readonly clients: number; readonly load: number }
  #openWrites = 0
  #lastResponseAt = 0

  constructor(cluster: Cluster, struck: Map<string, number>, replacements: Replacements) {
    replacements.set(DEFAULT_OPTIONS, REPLICA_LIMITS)
    this.#cluster = cluster
    this.#scene = {
      slowdown: cluster.one(100, 150),
      clients: cluster.one(2, 8, 16),
      load: cluster.one(2, 4),
    }
    struck.set(CPU_OVERLOAD, 1)
    cluster.world.tell(() => JSON.stringify(this.#scene))
  }

  async run(forMs: number): Promise<void> {
    const cluster = this.#cluster
    const { world, measures } = cluster
    const clients = await this.#start()
    const normalMs = await this.#latencyMs(clients)
    const peak = await this.#offer(clients, PEAK_LOAD, PEAK_MS / 3, PEAK_MS)
    const overloaded = await this.#offer(clients, this.#scene.load, SETTLED_MS, SETTLED_MS + forMs)
    const endedAt = world.now
    const rates = `${overloaded.toFixed(0)} writes a second under overload, ${peak.toFixed(0)} before`
    this.#check('throughput', overloaded >= THROUGHPUT_SHARE_MIN * peak, rates)
    measures.set('throughput-percent', (100 * overloaded) / peak)

    const latencyMsMax = 2 * normalMs + 200
    let recoveryMs = 0
    while ((await this.#latencyMs(clients)) > latencyMsMax) {
      recoveryMs = Math.round(world.now - endedAt)
      const idleMs = Math.round(world.now - this.#lastResponseAt)
      const isInTime = this.#openWrites > 0 || idleMs <= DRAIN_MS_MAX + latencyMsMax
      this.#check('drains', isInTime, `writes are slow ${idleMs} ms after the last response`)
    }
    measures.set('recovery-ms', recoveryMs)
  }

  async #start(): Promise<Client[]> {
    const cluster = this.#cluster
    cluster.healedAt = cluster.world.now
    for (const member of cluster.members) {
      member.memoryBytes = MEMORY_BYTES
      member.start()
    }
    const clients: Client[] = []
    for (let n = 1; n <= this.#scene.clients; n++) {
      const signer = nodeSuite.signer(randomBytes(32))
      clients.push(await cluster.loadedQuorate(`c${n}`, undefined, signer, CLIENT_LIMITS))
    }
    await this.#latencyMs(clients)
    for (const { process } of cluster.members) present(process).slowdown = this.#scene.slowdown
    return clients
  }

  /** Offers a multiple of the capacity. Returns the successes per second from `fromMs` on. */
  async #offer(clients: readonly Client[], load: number, fromMs: number, forMs: number) {
    const cluster = this.#cluster
    const { world, history } = cluster
    const intervalMs = (VERIFY_MS * this.#scene.slowdown) / load
    const beganAt = world.now
    let written = 0
    const write = async (client: Client): Promise<void> => {
      const sentAt = world.now
      this.#openWrites++
      const result = await attempt(() => client.put('/key', 'v'))
      this.#openWrites--
      this.#lastResponseAt = world.now
      const outcome = result instanceof Error ? result.message : 'written'
      world.tell(() => `a write ends after ${Math.round(world.now - sentAt)} ms: ${outcome}`)
      if (result instanceof Error) return cluster.mark('load-shed')
      history.operations.ok++
      if (world.now >= beganAt + fromMs) written++
    }
    for (let i = 0; world.now < beganAt + forMs; await cluster.sleep(intervalMs))
      write(present(clients[i++ % clients.length])).catch(cluster.runtime.fail)
    return (1_000 * written) / (forMs - fromMs)
  }

  /** Returns the time in which each client completes one write. */
  async #latencyMs(clients: readonly Client[]): Promise<number> {
    const cluster = this.#cluster
    const beganAt = cluster.world.now
    await cluster.until('a write succeeds', () =>
      Promise.all(clients.map((client) => client.put('/key', 'v'))),
    )
    return cluster.world.now - beganAt
  }

  #check(invariant: string, holds: boolean, measured: string): void {
    this.#cluster.world.tell(() => `${invariant}: ${measured}`)
    check(holds, invariant, () => `${measured}, with ${JSON.stringify(this.#scene)}`)
  }
}
