/** An instance of the tables application, which uses a client or runs in a member's process. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { EtcdClient } from '../../../../client/etcd/client.js'
import { Database } from '../../../../tables/database.js'
import { queue, type Tables, table } from '../../../../tables/index.js'
import { attempt, type Cluster } from '../../cluster.js'
import type { SimProcess } from '../../runtime.js'
import { kill, optionsOf, startClientProcess, withLostResponses } from '../sources.js'

export interface Task {
  /** When the job is due, in simulated time without any clock offset. */
  readonly dueAt: number
  readonly ms: number
  readonly padding?: string
}

export const LAYOUT = {
  counters: table<number>(),
  holds: table<true, number>(),
  /** All instances work on this queue. */
  deliveries: queue<Task>(),
  /** The queue for stress scenarios, which start its workers themselves. */
  extra: queue<Task>(),
}
export type Db = Tables<typeof LAYOUT>

const CLOCK_OFFSET_MS_MAX = 200
/** The store counts as unhealthy if a Put and its watch event take longer than this. */
const ROUND_TRIP_MS_MAX = 500

export interface InstanceProcess {
  readonly process: SimProcess
  readonly client: EtcdClient
  readonly db: Db
  /** The counter value that the process's live query yielded last. */
  shown: number
}

export class Instance {
  readonly name: string
  /** The instance's current process, or null while it starts. */
  life: InstanceProcess | null = null
  /** Callbacks that run in each new process. */
  readonly duties: ((life: InstanceProcess) => void)[] = []
  readonly #cluster: Cluster
  readonly #distanceMs: number

  /** `distanceMs` delays each Txn and response, so that a modest load fills the commit queue. */
  constructor(cluster: Cluster, name: string, distanceMs: number) {
    this.#cluster = cluster
    this.name = name
    this.#distanceMs = distanceMs
  }

  /** Starts a separate process for the instance, and kills the previous one. */
  start(): void {
    if (this.life !== null) kill(this.#cluster, this.life.process)
    this.life = null
    startClientProcess(this.#cluster, this.name, CLOCK_OFFSET_MS_MAX, (client, process) =>
      this.serve(client, process),
    )
  }

  /** Opens the tables and runs the `duties`. Must be called in the instance's process. */
  serve(client: EtcdClient, process: SimProcess): void {
    const cluster = this.#cluster
    const travel = this.#distanceMs > 0 ? () => sleep(this.#distanceMs) : undefined
    const source = withLostResponses(cluster, client, travel)
    const db = new Database(source, LAYOUT, optionsOf(cluster), () => Date.now())
    this.life = { process, client, db, shown: 0 }
    for (const duty of this.duties) duty(this.life)
  }

  /** Runs `work` in the instance's process. The promise never settles if that process exits. */
  async call<T>(work: (life: InstanceProcess) => T | Promise<T>): Promise<T> {
    const life = await this.#cluster.until(`${this.name} runs`, () => this.life)
    return new Promise((resolve) => life.process.after(0, async () => resolve(work(life))))
  }

  /** Whether the instance's plain etcd client can write a key and see it in a watch. */
  async reachesStore(): Promise<boolean> {
    const key = `/witness/${this.name}`
    const trip = this.call(async ({ client }) => {
      const watch = client.watch(key)
      const timer = setTimeout(() => watch.close(), ROUND_TRIP_MS_MAX)
      const event = await attempt(async () => {
        await watch.created
        await client.put(key, '', { timeoutMs: ROUND_TRIP_MS_MAX })
        for await (const _ of watch) return true
        return false
      })
      clearTimeout(timer)
      watch.close()
      return event === true
    })
    return Promise.race([trip, this.#cluster.sleep(ROUND_TRIP_MS_MAX).then(() => false)])
  }
}
