/** An application behind one proxy. It has more watches than the proxy allows streams. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, vi } from 'vitest'
import {
  EtcdClient,
  type EtcdClientOptions,
  type Lease,
  type Lock,
} from '../../../src/client/index.js'
import { openTables, table } from '../../../src/tables/index.js'

const WATCHES = 150
const TTL_S = 15
const LAYOUT = { counters: table<number>(), documents: table<string>() }
const BURST = 60
const WAIT = { timeout: 30_000, interval: 200 }

export class Application {
  disconnects = 0
  readonly #name: string
  readonly #client: EtcdClient
  readonly #db
  /** By watch: the versions of its key that it has delivered. */
  readonly #versions: number[][] = []
  readonly #errors: unknown[] = []
  #holds: (Lease | Lock)[] = []
  #rounds = 0
  #shown: number | undefined

  constructor(name: string, options: EtcdClientOptions) {
    this.#name = name
    this.#client = new EtcdClient({ ...options, keyPrefix: `${name}/` })
    this.#db = openTables(options, LAYOUT, { prefix: `/${name}/`, onError: () => {} })
  }

  async start(): Promise<this> {
    const client = this.#client
    // The watches come first, so that no earlier call has logged in for them.
    const onDisconnect = () => this.disconnects++
    const watches = Array.from({ length: WATCHES }, () => client.watch('key', { onDisconnect }))
    await Promise.all(watches.map(({ created }) => created))
    for (const watch of watches) {
      const versions: number[] = []
      this.#versions.push(versions)
      this.#follow(watch, ({ events }) => versions.push(...events.map(({ kv }) => kv.version)))
    }
    const lease = await vi.waitFor(() => client.lease(TTL_S), WAIT)
    await vi.waitFor(() => client.put('leased', '', { lease: lease.id }), WAIT)
    this.#holds = [lease, await vi.waitFor(() => client.lock('job', { ttl: TTL_S }), WAIT)]
    const query = this.#db.watch(({ counters }) => counters.get('rounds'))
    this.#follow(query, (rounds) => {
      this.#shown = rounds
    })
    await this.check()
    return this
  }

  /** Writes through the proxy, and expects that nothing was lost or repeated so far. */
  async check(): Promise<void> {
    const [client, name] = [this.#client, this.#name]
    await vi.waitFor(() => client.put('key', ''), WAIT)
    const round = ++this.#rounds
    await this.#db.write(
      async ({ counters }) =>
        void counters.set('rounds', ((await counters.get('rounds')) ?? 0) + 1),
      { timeoutMs: WAIT.timeout },
    )
    const { version } = (await client.get('key', { timeoutMs: WAIT.timeout }))!
    const all = Array.from({ length: version }, (_, at) => at + 1)
    await vi.waitFor(() => {
      expect(this.#errors, name).toEqual([])
      expect(new Set(this.#versions.map(String)), name).toEqual(new Set([String(all)]))
      expect(this.#shown, name).toBe(round)
    }, WAIT)
    expect(
      this.#holds.map(({ lost }) => lost.reason),
      name,
    ).toEqual([undefined, undefined])
    expect(await client.get('leased', { timeoutMs: WAIT.timeout }), name).not.toBeNull()
    expect(await vi.waitFor(() => client.tryLock('job'), WAIT), name).toBeNull()
  }

  /** Writes rows at once, which are committed in groups larger than nginx's default body limit. */
  async writeBurst(): Promise<void> {
    const text = 'x'.repeat(30_000)
    const store = (_: unknown, id: number) =>
      this.#db.write(({ documents }) => void documents.set(`d${id}`, text), {
        timeoutMs: WAIT.timeout,
      })
    await Promise.all(Array.from({ length: BURST }, store))
    expect(await this.#db.read(({ documents }) => documents.count()), this.#name).toBe(BURST)
  }

  /** Writes a value between nginx's default body limit and the node's. */
  async putLargeValue(): Promise<void> {
    await this.#client.put('large', new Uint8Array(1_400_000), { timeoutMs: WAIT.timeout })
  }

  /** Checks repeatedly, so that a lease which is not renewed expires meanwhile. */
  async checkBeyondTtl(): Promise<void> {
    for (const end = Date.now() + (TTL_S + 1) * 1_000; Date.now() < end; await sleep(4_000))
      await this.check()
    await this.check()
  }

  async close(): Promise<void> {
    this.#client.close()
    await this.#db.close()
  }

  #follow<T>(items: AsyncIterable<T>, take: (item: T) => unknown): void {
    const read = async () => {
      for await (const item of items) take(item)
    }
    read().catch((error) => this.#errors.push(error))
  }
}
