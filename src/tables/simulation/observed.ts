/** The tables of a simulated instance. They record the application's calls in the trace. */
import type * as api from '../api/api.js'
import { hasKind } from '../api/errors.js'
import type { CronOptions } from '../api/job-api.js'
import type { TransactionRun } from '../commit/run.js'
import { Database } from '../database.js'
import type { TransactionFunction } from '../engine/transaction.js'
import { folderOf, pathOf } from '../format/paths.js'
import { cronPathOf } from '../jobs/crons.js'
import type { SimulatedConnection } from './link.js'
import type { Process } from './runtime.js'
import type { SeedRun } from './seed.js'
import { formatError, formatValue, isApplicationKey, jobName, rowName } from './words.js'

type Layout = api.Layout
type Function<T, R> = (tables: T) => R | Promise<R>
type Handler<T> = (data: T, job: api.Job<Layout>) => unknown

export interface Attempt {
  readonly path: string
  readonly number: number
  readonly beganAt: number
}

export class ObservedTables extends Database<Layout> {
  /** The job attempts whose handlers are still running. */
  readonly attempts = new Set<Attempt>()
  readonly #seed: SeedRun
  readonly #process: Process
  readonly #link: SimulatedConnection
  readonly #onAttempt: (name: string) => void
  /** The current execution of the application's transaction function. */
  #run: TransactionRun | null = null

  constructor(
    seed: SeedRun,
    process: Process,
    link: SimulatedConnection,
    layout: Layout,
    onAttempt: (name: string) => void,
  ) {
    const onError = (error: Error) =>
      seed.runtime.tell(`${process.name} reports ${formatError(error)}`)
    super(link, layout, { onError }, () => process.wall)
    this.#seed = seed
    this.#process = process
    this.#link = link
    this.#onAttempt = onAttempt
  }

  override write<R>(change: Function<api.Tx<Layout>, R>, options?: api.WriteOptions): Promise<R> {
    let runs = 0
    const observed = this.#observed(change, () => runs++)
    return this.#call(
      'db.write',
      () => super.write(observed, options),
      (whose, result) => {
        if (runs > 1 && whose !== '') return `has run the function of a write ${runs} times${whose}`
        return runs > 0
          ? null
          : `finds the result of once ${formatValue(options?.once)}${whose}: ${formatValue(result)}`
      },
    )
  }

  override read<R>(query: Function<api.View<Layout>, R>, options?: api.ReadOptions): Promise<R> {
    let last: TransactionRun | undefined
    const observed = this.#observed(query, (run) => (last = run))
    return this.#call(
      'db.read',
      () => super.read(observed, options),
      (whose, result) => {
        const rows = [...(last?.reads.keys() ?? [])].filter(isApplicationKey).map(rowName)
        const tables = (last?.listings ?? []).map(({ from }) => folderOf(from).replace(/~.*/, ''))
        return `reads ${[...new Set([...tables, ...rows])].join(', ')}${whose}: ${formatValue(result)}`
      },
    )
  }

  override work<N extends api.QueueName<Layout>>(
    queue: N,
    handler: Handler<api.DataOf<Layout[N]>>,
    options?: api.WorkOptions,
  ): api.Worker {
    return super.work(
      queue,
      this.#handling(handler, (id) => pathOf(queue, id)),
      options,
    )
  }

  override cron(
    name: string,
    pattern: string,
    handler: Handler<Date>,
    options?: CronOptions,
  ): api.Worker {
    return super.cron(
      name,
      pattern,
      this.#handling(handler, () => cronPathOf(name)),
      options,
    )
  }

  protected override bind<R>(change: Function<api.Tx<Layout>, R>): TransactionFunction<R> {
    const bound = super.bind(change)
    return (transaction) => {
      this.#run = transaction.run
      return bound(transaction)
    }
  }

  /** Runs and traces a tables call. It uses the process's random generator, not the caller's. */
  #call<R>(
    name: string,
    call: () => Promise<R>,
    lineOf: (whose: string, result: R) => string | null,
  ): Promise<R> {
    const { runtime } = this.#seed
    // Real I/O can resume the application after the seed has ended. Stop it here.
    if (runtime.isOver) return new Promise(() => {})
    const [who, caller] = [this.#process.name, runtime.actor.name]
    const whose = caller === who ? '' : ` for ${caller}`
    return runtime.as(this.#process.main, call).then(
      (result) => {
        const line = lineOf(whose, result)
        if (line !== null) runtime.tell(`${who} ${line}`)
        return result
      },
      (error) => {
        const why = hasKind(error, 'Unavailable', 'Indeterminate') ? error.kind : formatError(error)
        runtime.tell(`${who}: ${name}${whose} rejects with ${why}`)
        throw error
      },
    )
  }

  #observed<T, R>(change: Function<T, R>, onRun?: (run: TransactionRun) => void): Function<T, R> {
    const { runtime } = this.#seed
    const { actor } = runtime
    return async (tables) => {
      const run = this.#run
      if (run !== null) onRun?.(run)
      const result = await runtime.as(actor, () => change(tables))
      for (const path of run?.writes.keys() ?? [])
        if (isApplicationKey(path)) this.#link.authors.set(path, actor.name)
      return result
    }
  }

  #handling<T>(handler: Handler<T>, pathOfJob: (id: string) => string): Handler<T> {
    // Pass an invalid handler through, so that the tables reject it.
    if (typeof handler !== 'function') return handler
    const { runtime } = this.#seed
    return async (data, job) => {
      const attempt = { path: pathOfJob(job.id), number: job.attempt, beganAt: runtime.world.now }
      const name = jobName(attempt.path)
      const { finish } = job
      job.finish = (change) => {
        const observed = this.#observed(change)
        const finished = this.#call(
          'job.finish',
          () => finish(observed),
          () => null,
        )
        // As in production, a failed `finish` fails the attempt, not the process.
        finished.catch(() => {})
        return finished
      }
      const nth = this.#seed.countAttempt(`${name} ${job.id}`)
      const actor = this.#process.actor(name, `${name} ${job.id} ${nth}`)
      const line = `${this.#process.name} starts ${name}, attempt ${job.attempt}`
      runtime.tell(line, nth === 1 && job.attempt === 1 ? { plainJobs: [name] } : {})
      this.#onAttempt(name)
      this.attempts.add(attempt)
      this.#seed.thrown.delete(attempt.path)
      try {
        await runtime.as(actor, () => handler(data, job))
      } catch (error) {
        this.#seed.thrown.set(attempt.path, error)
        this.#seed.failIfAssertion(error, `the handler of ${name}`)
        throw error
      } finally {
        this.attempts.delete(attempt)
      }
    }
  }
}

/** The tables that the `always` check reads. They delete an expired row only when it is read. */
export class CheckTables extends Database<Layout> {
  constructor(link: SimulatedConnection, layout: Layout, now: () => number) {
    super(link, layout, { onError() {} }, now)
    this.expiry.stop()
  }
}
