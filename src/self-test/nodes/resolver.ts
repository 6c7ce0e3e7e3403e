/** Simulated DNS. Each process has a small thread pool, so a hanging lookup delays others. */
import { HUNG_NAME_PAUSE_MS, Resolver } from '../../rpc/resolver.js'
import { check } from '../../sim/checkers/violation.js'
import type { World } from '../../sim/world.js'
import type { SimProcess } from './runtime.js'
import { type StreamOwner, systemError } from './stream.js'

/** The number of concurrent lookups per process: half of Node's four pool threads. */
const POOL_SIZE = 2
const ANSWER_MS = 0.5

/** An outage in which the DNS server does not respond for some names. */
interface Silence {
  readonly covers: (host: string) => boolean
  readonly timeoutMs: number
  /** Callbacks that retry the hanging lookups when the outage ends. */
  readonly onEnd: (() => void)[]
}

export class SimDns {
  readonly #world: World
  readonly #hosts: ReadonlyMap<string, string>
  readonly #silences = new Set<Silence>()
  /** For each name, the time at which its last hanging lookup times out. */
  readonly #hungUntil = new Map<string, number>()
  /** The clients share one simulated process, but each machine has its own pool. */
  readonly #pools = new WeakMap<SimProcess, Map<string, LookupPool>>()

  /** `hosts` overrides the default, by which a name resolves to the machine of the same name. */
  constructor(world: World, hosts: ReadonlyMap<string, string>) {
    this.#world = world
    this.#hosts = hosts
  }

  poolOf({ machine, process }: StreamOwner): LookupPool {
    const pools = this.#pools.get(process) ?? new Map<string, LookupPool>()
    const pool = pools.get(machine) ?? new LookupPool(process, this)
    this.#pools.set(process, pools.set(machine, pool))
    return pool
  }

  /** Starts an outage, and returns a function that ends it. Pending lookups then succeed. */
  silence(covers: Silence['covers'], timeoutMs: number): () => void {
    const silence: Silence = { covers, timeoutMs, onEnd: [] }
    this.#silences.add(silence)
    return () => {
      this.#silences.delete(silence)
      for (const askAgain of silence.onEnd.splice(0)) askAgain()
    }
  }

  /** Whether a process may have used a cached address for this name, because a lookup hung. */
  hasHung(host: string, since: number): boolean {
    return (this.#hungUntil.get(host) ?? Number.NEGATIVE_INFINITY) + HUNG_NAME_PAUSE_MS >= since
  }

  /** Calls `done` once, with the machine of the name, or with null after a timeout. */
  ask(host: string, done: (machine: string | null) => void): void {
    const silence = [...this.#silences].find(({ covers }) => covers(host))
    if (silence === undefined)
      return this.#world.after(ANSWER_MS, () => done(this.#hosts.get(host) ?? host))
    let isOver = false
    const until = this.#world.now + silence.timeoutMs
    this.#hungUntil.set(host, Math.max(until, this.#hungUntil.get(host) ?? 0))
    const first = (task: () => void) => (): void => {
      if (!isOver) task()
      isOver = true
    }
    silence.onEnd.push(first(() => this.ask(host, done)))
    this.#world.after(
      silence.timeoutMs,
      first(() => done(null)),
    )
  }
}

export class LookupPool {
  readonly resolver: Resolver = new Resolver((host) => this.lookUp(host))
  readonly #process: SimProcess
  readonly #dns: SimDns
  readonly #hosts = new Set<string>()
  readonly #queue: (() => void)[] = []
  #free = POOL_SIZE

  constructor(process: SimProcess, dns: SimDns) {
    this.#process = process
    this.#dns = dns
  }

  /** Simulates `dns.lookup`. A machine's address is its name. */
  lookUp(host: string): Promise<readonly string[]> {
    check(!this.#hosts.has(host), 'one-lookup', () => `${host} is looked up twice at a time`)
    this.#hosts.add(host)
    return new Promise((resolve, reject) => {
      this.#queue.push(() =>
        this.#dns.ask(host, (machine) => {
          this.#free++
          this.#next()
          // The result needs a separate event, because each event belongs to one process.
          this.#process.after(0, () => {
            this.#hosts.delete(host)
            if (machine === null) reject(systemError('EAI_AGAIN'))
            else resolve([machine])
          })
        }),
      )
      this.#next()
    })
  }

  #next(): void {
    if (this.#free === 0 || this.#queue.length === 0) return
    this.#free--
    this.#queue.shift()?.()
  }
}
