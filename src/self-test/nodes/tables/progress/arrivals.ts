/** An open-loop load: calls arrive regardless of whether earlier ones have completed. */
import { setTimeout as sleep } from 'node:timers/promises'
import { check } from '../../../../sim/checkers/violation.js'
import { hasKind, messageOf } from '../../../../tables/api/errors.js'
import type { Job, Tx } from '../../../../tables/index.js'
import type { Cluster } from '../../cluster.js'
import type { LivenessChecks } from './deadlines.js'
import type { Db, Instance, InstanceProcess, LAYOUT, Task } from './instance.js'

export const CLAIM_MS = 3_000
const TIMEOUT_MS = 3_000
const MEAN_GAP_MS = 400
/** Job slots per worker: more than this load can fill. */
const CONCURRENCY = 50

type Change = (tx: Tx<typeof LAYOUT>) => unknown

export class OpenLoopLoad {
  /** Whether writes may be refused for lack of space. */
  mayBeFull = false
  isOver = false
  hasWritten = false
  readonly #cluster: Cluster
  readonly #deadlines: LivenessChecks
  readonly #counts = { committed: 0, unknown: 0, open: 0 }
  #lastId = 0

  constructor(cluster: Cluster, deadlines: LivenessChecks) {
    this.#cluster = cluster
    this.#deadlines = deadlines
  }

  /** Starts an instance's worker, live query and load. Call it in the instance's process. */
  serve(instance: Instance, life: InstanceProcess): void {
    const { db } = life
    db.work('deliveries', this.handle, { concurrency: CONCURRENCY, claimMs: CLAIM_MS })
    void this.#show(life)
    void this.#arrive(instance, db)
  }

  /** A well-behaved job handler, which reports its start and any interruption to the checks. */
  readonly handle = async ({ ms }: Task, job: Job<typeof LAYOUT>): Promise<void> => {
    // The check runs outside the handler, where a violation would only fail the attempt.
    const { outside } = this.#cluster.runtime
    outside.after(0, () => this.#deadlines.jobStarted(job.id))
    await sleep(ms)
    if (job.signal.aborted) outside.after(0, () => this.#deadlines.jobInterrupted(job.id))
  }

  job(queue: 'deliveries' | 'extra', delayMs: number, ms: number, padding = ''): Change {
    const [id, dueAt] = [`j${++this.#lastId}`, this.#cluster.world.now + delayMs]
    const at = new Date(Date.now() + delayMs)
    return (tx) => tx[queue].add({ dueAt, ms, padding }, { id, at })
  }

  hold(ttlMs: number): Change {
    const id = ++this.#lastId
    return ({ holds }) => holds.set(id, true, { ttlMs })
  }

  /** Runs a write transaction, and resolves with its error, or with null on success. */
  async write(instance: Instance, db: Db, change: Change, timeoutMs = TIMEOUT_MS) {
    const error = await this.#judge(instance, db.write(change, { timeoutMs }), this.mayBeFull)
    if (error === null) this.hasWritten = true
    return error
  }

  async read(instance: Instance, db: Db, table: 'counters' | 'holds'): Promise<void> {
    const list = db.read<unknown>((view) => view[table].list(), { timeoutMs: TIMEOUT_MS })
    await this.#judge(instance, list, false)
  }

  /** Checks that each acknowledged increment counted once, and that no rejected one counted. */
  checkCounter(): void {
    const { committed, unknown, open } = this.#counts
    const value = JSON.parse(this.#deadlines.stored('counters').get('shared') ?? '{"row":0}').row
    const isRight = value >= committed && value <= committed + unknown + open
    check(isRight, 'exactly-once', () => `the counter is ${value} after ${committed} increments`)
  }

  async #arrive(instance: Instance, db: Db): Promise<void> {
    const cluster = this.#cluster
    const { world } = cluster
    const write = (change: Change) => this.write(instance, db, change)
    const calls = [
      () => this.#count(instance, db),
      () => write(this.job('deliveries', cluster.one(0, world.int(1, 1_500)), cluster.one(1, 300))),
      () => write(this.hold(world.int(1, 2_000))),
      () => this.read(instance, db, 'counters'),
    ]
    for (; !this.isOver; await sleep(world.exponential(MEAN_GAP_MS))) void cluster.one(...calls)()
  }

  async #count(instance: Instance, db: Db): Promise<void> {
    let value = 0
    this.#counts.open++
    const error = await this.write(instance, db, async ({ counters }) => {
      value = ((await counters.get('shared')) ?? 0) + 1
      counters.set('shared', value)
    })
    this.#counts.open--
    if (hasKind(error, 'Indeterminate')) this.#counts.unknown++
    if (error !== null) return
    this.#counts.committed++
    this.#deadlines.counted(value)
  }

  async #show(life: InstanceProcess): Promise<void> {
    try {
      for await (const value of life.db.watch(({ counters }) => counters.get('shared')))
        life.shown = value ?? 0
    } catch (error) {
      if (!hasKind(error, 'Closed')) throw error
    }
  }

  async #judge(instance: Instance, call: Promise<unknown>, mayBeFull: boolean): Promise<unknown> {
    const { history, world } = this.#cluster
    const calledAt = world.now
    try {
      await call
      history.operations.ok++
      return null
    } catch (error) {
      world.tell(() => `${instance.name}: ${messageOf(error)}`)
      history.operations[hasKind(error, 'Indeterminate') ? 'unknown' : 'failed']++
      if (hasKind(error, 'Refused') && mayBeFull) return error
      check(!hasKind(error, 'Refused'), 'drains', () => `${instance.name}: ${messageOf(error)}`)
      if (!hasKind(error, 'Unavailable', 'Indeterminate', 'Closed')) throw error
      this.#deadlines.callFailed(instance, calledAt, error)
      return error
    }
  }
}
