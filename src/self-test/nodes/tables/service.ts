/** The operations of the simulated service, and the invariants that their results must satisfy. */
import { setTimeout as sleep } from 'node:timers/promises'
import { check } from '../../../sim/checkers/violation.js'
import { hasKind, messageOf } from '../../../tables/api/errors.js'
import { type Job, queue, type Tables, table, type View } from '../../../tables/index.js'
import type { Cluster } from '../cluster.js'
import type { SimProcess } from '../runtime.js'
import { LIST_TABLES, ListHistory, type ListOperation, readList, transactionFor } from './lists.js'
import { rethrowWithoutStack } from './sources.js'

export const LAYOUT = {
  ...LIST_TABLES,
  /** The balances add up to 0. An account with a balance of 0 is deleted. */
  accounts: table<number, number>(),
  /** Has one or two rows after the first write. A phantom read in `list` would break that rule. */
  guards: table<true, number>(),
  holds: table<true, number>(),
  /** How often the job of each order has finished. */
  orders: table<number, number>(),
  deliveries: queue<number>(),
}
export type Db = Tables<typeof LAYOUT>

const CALLERS = 3
const PLANNED = new Error('a planned failure')

export class TablesService {
  readonly #cluster: Cluster
  readonly #lists = new ListHistory()
  readonly #orders = new Set<number>()
  readonly #holds = new Set<number>()
  readonly #expired = new Set<number>()
  readonly #instances: { readonly process: SimProcess; callers: number; shown: string }[] = []
  readonly #steps: readonly ((db: Db) => Promise<unknown>)[]
  #hasGuards = false
  #lastId = 0

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    const all = [this.#useLists, this.#transfer, this.#changeGuards, this.#hold, this.#order]
    // Let one operation make up half of the load, so that its transactions conflict.
    const favourite = cluster.one(...all)
    this.#steps = [...all, favourite, favourite, favourite].map((step) => step.bind(this))
  }

  /** Runs an instance's callers, live query and worker. Call it in the instance's process. */
  serve(db: Db, process: SimProcess): void {
    const cluster = this.#cluster
    const instance = { process, callers: CALLERS, shown: '' }
    this.#instances.push(instance)
    const call = async (): Promise<void> => {
      while (!cluster.isOver) {
        await this.#tolerate(cluster.one(...this.#steps)(db))
        // Align all instances' calls in time, so that they conflict.
        await sleep(500 - (cluster.world.now % 500) + cluster.world.exponential(5))
      }
      instance.callers--
    }
    const watch = async (): Promise<void> => {
      for await (const rows of db.watch(balances)) instance.shown = audited(rows)
    }
    for (let i = 0; i < CALLERS; i++) void call()
    void this.#tolerate(watch())
    const options = { concurrency: 4, attempts: 3, claimMs: 1_500 }
    db.work(
      'deliveries',
      (order, job) => this.#deliver(order, job).catch(rethrowWithoutStack),
      options,
    )
  }

  async judge(db: Db): Promise<void> {
    const until = <T>(what: string, step: () => Promise<T | false>) =>
      this.#cluster.until(what, () => this.#tolerate(step()))
    const alive = () => this.#instances.filter(({ process }) => process.isAlive)
    await until('all calls end', async () => alive().every(({ callers }) => callers === 0))
    await until('each order is delivered', () => this.#areDelivered(db))
    await until('live queries show the last state', async () => {
      const last = audited(await db.read(balances))
      return alive().every(({ shown }) => shown === last)
    })
    const client = this.#cluster.etcd('judge')
    for (const folder of ['holds', 'deliveries', 'deliveries~due', 'deliveries~running'])
      await this.#cluster.until(`${folder} becomes empty`, async () => {
        return (await client.range(`/tables/${folder}/`, { prefix: true })).count === 0
      })
    const all = [0, 1, 2, 3].map((list): ListOperation => ['r', list, null])
    await until('the lists are read', () => this.#lists.record(all, db.write(transactionFor(all))))
    this.#lists.check()
  }

  /** Counts a call's outcome. Returns its result, or null after an error that faults may cause. */
  async #tolerate<T>(call: Promise<T>): Promise<T | null> {
    const { operations } = this.#cluster.history
    try {
      const result = await call
      operations.ok++
      return result
    } catch (error) {
      this.#cluster.world.tell(() => `tables: ${messageOf(error)}`)
      if (hasKind(error, 'Indeterminate')) operations.unknown++
      else if (error === PLANNED || hasKind(error, 'Unavailable', 'Closed')) operations.failed++
      else throw error
      return null
    }
  }

  #useLists(db: Db): Promise<true> {
    const cluster = this.#cluster
    const { world } = cluster
    const accesses = Array.from({ length: world.int(1, 3) }, (): ListOperation => {
      const list = world.int(0, 3)
      return world.chance(0.5) ? ['append', list, ++this.#lastId] : ['r', list, null]
    })
    const change = transactionFor(accesses)
    const timeoutMs = cluster.one(20, 500, 15_000, 15_000)
    if (accesses.every(([action]) => action === 'r')) {
      const read = (view: View<typeof LAYOUT>) =>
        Promise.all(accesses.map(([, list]) => readList(view, list)))
      return this.#lists.record(accesses, db.read(read))
    }
    if (world.chance(0.1)) {
      const failing = db.write((tx) => change(tx).then(() => Promise.reject(PLANNED)))
      return this.#lists.record(accesses, failing)
    }
    if (world.chance(0.7)) return this.#lists.record(accesses, db.write(change, { timeoutMs }))
    const once = `request-${this.#lastId}`
    const repeated = db.write(change, { once, timeoutMs }).catch((first) => {
      if (!hasKind(first, 'Indeterminate')) throw first
      cluster.mark('write-repeated')
      return db.write(change, { once }).catch(() => Promise.reject(first))
    })
    return this.#lists.record(accesses, repeated)
  }

  #transfer(db: Db): Promise<void> {
    const moves = [-1, 1].map((amount) => ({ account: this.#cluster.world.int(1, 4), amount }))
    return db.write(async ({ accounts }) => {
      for (const { account, amount } of moves) {
        const balance = ((await accounts.get(account)) ?? 0) + amount
        if (balance === 0) accounts.delete(account)
        else accounts.set(account, balance)
      }
    })
  }

  async #changeGuards(db: Db): Promise<void> {
    const [id, least] = [++this.#lastId, Number(this.#hasGuards)]
    const found = await db.write(async ({ guards }) => {
      const ids = (await guards.list()).map(([one]) => one)
      if (ids.length < 2) guards.set(id, true)
      else guards.delete(this.#cluster.one(...ids))
      return ids.length
    })
    this.#hasGuards = true
    check(found >= least && found <= 2, 'no-phantom', () => `there are ${found} guards`)
  }

  /** Checks that a row seen as expired by one instance stays absent for all, despite clock skew. */
  async #hold(db: Db): Promise<void> {
    const [known, expired] = [[...this.#holds], new Set(this.#expired)]
    const held = new Map(await db.read(({ holds }) => holds.list()))
    for (const id of known)
      if (held.has(id)) check(!expired.has(id), 'stays-expired', () => `hold ${id} has returned`)
      else this.#expired.add(id)
    if (this.#expired.size > 0) this.#cluster.mark('row-expired')
    const [id, ttlMs] = [++this.#lastId, this.#cluster.world.int(1, 3_000)]
    await db.write(({ holds }) => holds.set(id, true, { ttlMs }))
    this.#holds.add(id)
  }

  async #order(db: Db): Promise<void> {
    const id = ++this.#lastId
    await db.write(({ orders, deliveries }) => {
      orders.set(id, 0)
      deliveries.add(id, { at: new Date(db.now() + this.#cluster.one(0, 0, 1_000)) })
    })
    this.#orders.add(id)
  }

  /** The delivery job's handler. It deliberately ignores the job's abort signal. */
  async #deliver(order: number, job: Job<typeof LAYOUT>): Promise<void> {
    const cluster = this.#cluster
    await sleep(cluster.isOver ? 1 : cluster.one(1, 100, 1_000, 4_000))
    if (!cluster.isOver && cluster.world.chance(0.2)) throw PLANNED
    try {
      await job.finish(async ({ orders }) =>
        orders.set(order, ((await orders.get(order)) ?? 1) + 1),
      )
    } catch (error) {
      if (hasKind(error, 'ClaimLost')) cluster.mark('claim-lost')
      throw error
    }
  }

  async #areDelivered(db: Db): Promise<boolean> {
    for (const { id } of await db.read(({ deliveries }) => deliveries.dead())) {
      await db.write(({ deliveries }) => deliveries.retry(id))
      this.#cluster.mark('dead-job-retried')
    }
    const orders = new Map(await db.read(({ orders }) => orders.list()))
    for (const id of this.#orders)
      check(orders.has(id), 'acknowledged', () => `order ${id} is lost`)
    for (const [id, times] of orders)
      check(times <= 1, 'finished-once', () => `order ${id} was delivered ${times} times`)
    return [...orders.values()].every((times) => times === 1)
  }
}

const balances = ({ accounts }: View<typeof LAYOUT>) => accounts.list()

function audited(rows: readonly [number, number][]): string {
  const sum = rows.reduce((sum, [, balance]) => sum + balance, 0)
  check(sum === 0, 'balanced', () => `the accounts add up to ${sum}`)
  return JSON.stringify(rows)
}
