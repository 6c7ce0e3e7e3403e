/** A client that writes every 400 ms with default timeouts, and measures its outages. */
import { check } from '../../../sim/checkers/violation.js'
import { write } from '../clients/keys.js'
import type { Cluster } from '../cluster.js'

const INTERVAL_MS = 400
const KEY = '/modest'

type Put = (key: string, value: string) => ReturnType<Parameters<typeof write>[2]>

export class ModestClient {
  /** The longest time from the start of a write until that write or a later one succeeded. */
  longestOutageMs = 0
  readonly #cluster: Cluster
  readonly #put: Put
  readonly #starts: number[] = []
  /** The number of the first write after the newest successful one. */
  #firstUnserved = 0
  /** The number of each failed write, by its value. */
  readonly #failed = new Map<string, number>()
  #isStopped = false

  constructor(cluster: Cluster, put: Put) {
    this.#cluster = cluster
    this.#put = put
  }

  get failedShare(): number {
    return this.#failed.size / Math.max(1, this.#starts.length)
  }

  /** Lets a write end an outage if it is executed after its timeout, as a large write may be. */
  countLateWrites(): void {
    this.#cluster.history.listeners.add(({ value }) => {
      const count = this.#failed.get(value ?? '')
      if (count !== undefined) this.#serve(count)
    })
  }

  /** Starts writes without waiting for responses. Resolves when the last one has ended. */
  async run(outageMsMax: number): Promise<void> {
    const cluster = this.#cluster
    const writes: Promise<void>[] = []
    for (; !this.#isStopped; await cluster.sleep(INTERVAL_MS)) {
      const ms = this.#measureOutage()
      check(ms <= outageMsMax, 'outage', () => `no write succeeded for ${outageMsMax} ms`)
      writes.push(this.#write())
    }
    await Promise.all(writes)
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Resolves when a write that starts after this call has succeeded. */
  async served(): Promise<void> {
    const next = this.#starts.length
    while (this.#firstUnserved <= next) await this.#cluster.sleep(INTERVAL_MS / 4)
  }

  async #write(): Promise<void> {
    const cluster = this.#cluster
    const count = this.#starts.push(cluster.world.now)
    let sent = ''
    const error = await write(cluster, KEY, (value) => {
      sent = value
      return this.#put(KEY, value)
    })
    if (error === null) this.#serve(count)
    else this.#failed.set(sent, count)
  }

  #serve(count: number): void {
    this.#measureOutage()
    this.#firstUnserved = Math.max(this.#firstUnserved, count)
  }

  #measureOutage(): number {
    const { now } = this.#cluster.world
    const ms = now - (this.#starts[this.#firstUnserved] ?? now)
    this.longestOutageMs = Math.max(this.longestOutageMs, ms)
    return ms
  }
}
