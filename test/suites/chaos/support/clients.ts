/** Concurrent clients that each run one operation after the other until they are stopped. */
import { nextInt, type RandomState, seededRandom } from '../../../../src/base/random.js'
import type { LocalCluster } from '../../../../src/cli/local/cluster.js'
import type { Client } from '../../../../src/client/index.js'
import type { History } from './history.js'
import { Draw, isUnknown, kindOf, type Operation } from './operations.js'

export const CLIENTS = 10

/** The timeout of an operation. Its outcome is then unknown, or certainly none. */
const COMMAND_MS = 3_000
const ATTEMPT_MS = 1_000
/** The pause between two operations of a client: a run needs a steady rate, not the highest one. */
const PACE_MS = { min: 10, max: 50 } as const

interface Worker {
  readonly client: Client
  readonly next: () => Operation
  process: number
}

export class Workload {
  readonly #history: History
  readonly #random: RandomState
  readonly #draw: Draw
  readonly #workers: Worker[]
  readonly #running: Promise<void>[] = []
  #stopped = false
  /** Number of operations that succeeded so far. */
  acknowledged = 0
  /** Errors that no client should ever get. */
  readonly errors: Error[] = []

  constructor(history: History, cluster: LocalCluster, seed: number) {
    const { endpoints, protocol } = cluster
    this.#history = history
    this.#random = seededRandom(seed)
    this.#draw = new Draw(this.#random)
    this.#workers = Array.from({ length: CLIENTS }, (_, i) => {
      // Half of the clients only read, and know one node each. A write would redirect them to the leader; so
      // a leader that was deposed without knowing it keeps getting reads. A PBFT client needs all replicas.
      const turn = Math.floor(i / 2)
      const reader = i % 2 === 1
      const own = endpoints[turn % endpoints.length] ?? ''
      const known = reader && protocol === 'raft' ? [own] : endpoints
      const client = cluster.newClient({
        endpoints: known,
        commandTimeoutMs: COMMAND_MS,
        attemptTimeoutMs: ATTEMPT_MS,
        transport: turn % 2 === 0 ? 'unary' : 'stream',
      })
      const next = () => (reader ? this.#draw.nextRead() : this.#draw.next())
      return { client, next, process: i }
    })
  }

  start(): void {
    for (const worker of this.#workers)
      this.#running.push(
        this.#work(worker).catch((error: unknown) => {
          this.errors.push(error instanceof Error ? error : new Error(String(error)))
        }),
      )
  }

  /** Waits for every operation in progress. */
  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all(this.#running)
    for (const { client } of this.#workers) client.close()
  }

  async #work(worker: Worker): Promise<void> {
    while (!this.#stopped) {
      await this.#one(worker, worker.next())
      const ms = nextInt(this.#random, PACE_MS.min, PACE_MS.max)
      await new Promise((done) => setTimeout(done, ms))
    }
  }

  async #one(worker: Worker, operation: Operation): Promise<void> {
    const { f, key, value } = operation
    const { process } = worker
    this.#history.add({ process, type: 'invoke', f, key, value })
    try {
      const result = await operation.run(worker.client)
      this.#history.add({ process, type: result.type, f, key, value: result.value })
      if (result.type === 'ok') this.acknowledged++
    } catch (error) {
      const changes = f !== 'read' && f !== 'get'
      const unknown = isUnknown(error) && changes
      const type = unknown ? 'info' : 'fail'
      this.#history.add({ process, type, f, key, value, error: kindOf(error) })
      // The operation may still take effect, so the client continues under a new process id.
      if (unknown) worker.process += CLIENTS
    }
  }
}
