/**
 * Clients that write, read, lock and lease. Each key has one writer, which remembers what was
 * acknowledged.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { chance, nextInt, type RandomState } from '../../../../src/base/random.js'
import { ClientError, compare, EtcdClient, op } from '../../../../src/client/index.js'

export const PREFIX = 'soak/'
const DATA = `${PREFIX}data/`
const LEASED = `${PREFIX}leased/`
const COUNTER = `${PREFIX}counter`

const KEYS_PER_CLIENT = 300
const VALUE_BYTES_MAX = 1_000
const LEASE_S = 5
/** Time between the starts of a client's operations. The rate is the same on a quiet and on a busy machine. */
const PACE_MS = { min: 1, max: 160 } as const
/** A client makes up for so much of a delay. */
const BEHIND_MS_MAX = 5_000
/** Keys whose last write has an unknown outcome are deleted beyond this number, so that the store does not grow. */
const ABANDONED_MAX = 50
/** What happens while members are restarted. Any other error ends the run. */
const EXPECTED = new Set(['Indeterminate', 'NoLeader', 'Overloaded', 'Unavailable', 'LeaseLost'])

export class Load {
  /** Acknowledged values; null for deleted keys. */
  readonly acknowledged = new Map<string, string | null>()
  readonly counts = { done: 0, failed: 0, locks: 0, leases: 0 }
  /** When an operation succeeded last. */
  succeededAt = performance.now()
  /** Number of locked changes of the counter that succeeded, and of those that may have. */
  readonly counted = { certain: 0, possible: 0 }
  readonly #client: EtcdClient
  readonly #random: RandomState
  readonly #abandoned: string[] = []
  #isOver = false
  #lastKey = 0
  #lastValue = 0

  constructor(endpoints: readonly string[], random: RandomState) {
    this.#client = new EtcdClient({ endpoints })
    this.#random = random
  }

  /** Runs clients until `stop`. Rejects with the first wrong answer or unexpected error. */
  async run(clients: number): Promise<void> {
    await Promise.all(Array.from({ length: clients }, () => this.#work()))
  }

  stop(): void {
    this.#isOver = true
  }

  close(): void {
    this.#client.close()
  }

  /** Compares the final state with what was acknowledged. */
  async verify(): Promise<string[]> {
    const problems: string[] = []
    const { kvs } = await this.#client.range(PREFIX, { prefix: true })
    const found = new Map(kvs.map(({ key, value }) => [textOf(key), textOf(value)]))
    for (const [key, value] of this.acknowledged)
      if ((found.get(key) ?? null) !== value)
        problems.push(`${key} is ${short(found.get(key))} instead of ${short(value)}`)
    for (const key of found.keys())
      if (key.startsWith(LEASED)) problems.push(`${key} is there although its lease has expired`)
    const { certain, possible } = this.counted
    const counter = Number(found.get(COUNTER) ?? 0)
    if (counter < certain || counter > certain + possible)
      problems.push(`the locked counter is ${counter}: ${certain} changes and perhaps ${possible}`)
    return problems.slice(0, 20)
  }

  async #work(): Promise<void> {
    const random = this.#random
    const keys: string[] = []
    let dueAt = performance.now()
    while (!this.#isOver) {
      while (keys.length < KEYS_PER_CLIENT) keys.push(`${DATA}${++this.#lastKey}`)
      const at = nextInt(random, 0, keys.length - 1)
      const key = keys[at] ?? ''
      try {
        await this.#one(key)
        this.counts.done++
        this.succeededAt = performance.now()
      } catch (error) {
        if (!(error instanceof ClientError) || !EXPECTED.has(error.kind)) throw error
        this.counts.failed++
        // It may still be executed, so nothing is known of the key from now on.
        if (error.kind === 'Indeterminate') {
          this.acknowledged.delete(key)
          this.#abandoned.push(...keys.splice(at, 1))
        }
      }
      await this.#deleteAbandoned()
      const now = performance.now()
      dueAt = Math.max(dueAt, now - BEHIND_MS_MAX) + nextInt(random, PACE_MS.min, PACE_MS.max)
      await sleep(Math.max(0, dueAt - now))
    }
  }

  async #deleteAbandoned(): Promise<void> {
    const key = this.#abandoned.length > ABANDONED_MAX ? this.#abandoned.shift() : undefined
    if (key !== undefined) await this.#client.delete(key).catch(() => this.#abandoned.push(key))
  }

  #one(key: string): Promise<void> {
    const dice = nextInt(this.#random, 1, 100)
    if (dice <= 50) return this.#put(key)
    if (dice <= 70) return this.#exchange(key)
    if (dice <= 75) return this.#delete(key)
    if (dice <= 95) return this.#read(key)
    return dice <= 98 ? this.#lease() : this.#lock()
  }

  async #put(key: string): Promise<void> {
    const value = this.#newValue()
    await this.#client.put(key, value)
    this.acknowledged.set(key, value)
  }

  async #delete(key: string): Promise<void> {
    await this.#client.delete(key)
    this.acknowledged.set(key, null)
  }

  /** Changes the key if it has the acknowledged value. */
  async #exchange(key: string): Promise<void> {
    const before = this.acknowledged.get(key) ?? null
    const value = this.#newValue()
    const condition =
      before === null ? compare.version(key, '=', 0) : compare.value(key, '=', before)
    const { succeeded } = await this.#client
      .txn()
      .if(condition)
      .success(op.put(key, value))
      .commit()
    if (!succeeded) throw new Error(`${key} is not ${short(before)} any more`)
    this.acknowledged.set(key, value)
  }

  async #read(key: string): Promise<void> {
    const found = await this.#client.get(key)
    const value = found === null ? null : textOf(found.value)
    const wanted = this.acknowledged.get(key) ?? null
    if (value !== wanted)
      throw new Error(`${key} was read as ${short(value)}, not ${short(wanted)}`)
  }

  /** Puts keys with a lease, which is revoked or left to expire. */
  async #lease(): Promise<void> {
    const lease = await this.#client.lease(LEASE_S)
    try {
      for (let i = 0; i < 10; i++)
        await this.#client.put(`${LEASED}${lease.id}/${i}`, 'x', { lease: lease.id })
      if (chance(this.#random, 0.5)) await lease.revoke()
      this.counts.leases++
    } finally {
      lease.release()
    }
  }

  /** Counts under a lock: two holders at once would lose a change. */
  async #lock(): Promise<void> {
    const lock = await this.#client.lock(`${PREFIX}lock`, { ttl: LEASE_S })
    try {
      const count = Number(textOf((await this.#client.get(COUNTER))?.value ?? new Uint8Array()))
      const isHeld = compare.createRevision(lock.key, '=', lock.token)
      const change = this.#client
        .txn()
        .if(isHeld)
        .success(op.put(COUNTER, String(count + 1)))
      this.counted.possible++
      const { succeeded } = await change.commit()
      this.counted.possible--
      if (succeeded) this.counted.certain++
      this.counts.locks++
    } finally {
      await lock.release().catch(() => {})
    }
  }

  #newValue(): string {
    const padding = '-'.repeat(nextInt(this.#random, 0, VALUE_BYTES_MAX))
    return `${++this.#lastValue}${padding}`
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString()
}

function short(value: string | null | undefined): string {
  return value == null ? 'not there' : `'${value.slice(0, 20)}'`
}
