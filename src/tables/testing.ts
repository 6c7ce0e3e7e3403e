/** The test helpers for applications: in-memory tables, and the entry point of the simulator. */
import type { Layout, TablesOptions, TestTables, Tx } from './api/api.js'
import { TablesError } from './api/errors.js'
import { Database } from './database.js'
import type { TransactionFunction } from './engine/transaction.js'
import type { Simulation, SimulationReport } from './simulation/api.js'
import { MemorySource } from './store/memory-source.js'
import { nextTurn } from './store/waiting.js'

/**
 * Opens tables on an empty in-memory store. Each function runs twice, to expose side effects.
 *
 *     await using db = testTables(layout)
 *     await db.write(({ seats }) => seats.set('A1', { email }, { ttlMs: 600_000 }))
 *     await db.advance(600_000)
 */
export function testTables<L extends Layout>(
  layout: L,
  options: TablesOptions = {},
): TestTables<L> {
  return new TestDatabase(layout, options)
}

/**
 * Runs several instances of an application in simulated time, with kills, pauses, lost responses,
 * outages and clock skew. Rejects with a SimulationError that has the seed and a failure trace.
 *
 *     await simulateTables(layout, {
 *       instance: (db) => ({ buy: (id: string) => db.write((tx) => buy(tx, id), { once: id }) }),
 *       client: (shop, { name }) => shop.buy(name),
 *       always: async ({ stock }) => assert.ok((await stock.get('lamp')) !== -1),
 *     })
 */
export async function simulateTables<
  L extends Layout,
  Outside = undefined,
  // TypeScript checks `deploy` against this default before it infers an untyped `instance`.
  Service = unknown,
  Next extends Layout = L,
>(layout: L, simulation: Simulation<L, Outside, Service, Next>): Promise<SimulationReport> {
  // Load the simulator lazily, so that production code does not pay for it.
  const { search } = await import('./simulation/search.js')
  return search(layout, simulation)
}

class TestDatabase<L extends Layout> extends Database<L> {
  readonly #clock: { aheadMs: number }

  constructor(layout: L, options: TablesOptions) {
    const clock = { aheadMs: 0 }
    super(new MemorySource(), layout, options, () => Date.now() + clock.aheadMs, true)
    this.#clock = clock
  }

  /** Advances from one due job or expiry to the next, since a job may add another that is due. */
  async advance(ms: number): Promise<void> {
    if (!Number.isFinite(ms) || ms < 0)
      throw new TablesError('Invalid', `the time cannot advance by ${ms} ms`)
    await this.#settle()
    for (let leftMs = Math.ceil(ms); leftMs > 0; await this.#settle()) {
      const nextAt = Math.min(...this.#schedules.map(({ nextAt }) => nextAt))
      const stepMs = Math.min(leftMs, Math.max(1, nextAt - this.now()))
      this.#clock.aheadMs += stepMs
      leftMs -= stepMs
    }
  }

  protected override bind<R>(change: (tx: Tx<L>) => R | Promise<R>): TransactionFunction<R> {
    const bound = super.bind(change)
    return async (transaction) => {
      await transaction.run.dryRun(async () => bound(transaction))
      return bound(transaction)
    }
  }

  get #schedules() {
    return [this.expiry, ...Array.from(this.workers, ({ schedule }) => schedule)]
  }

  async #settle(): Promise<void> {
    for (const { sleeper } of this.#schedules) sleeper.wake()
    for (const sleeper of this.engine.liveSleepers) sleeper.wake()
    do await nextTurn()
    while (this.engine.openCalls > 0 || [...this.workers].some(({ attempts }) => attempts.size > 0))
  }
}
