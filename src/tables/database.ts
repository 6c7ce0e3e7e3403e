/** Implements the `Tables` API for a layout on top of the engine, and owns the background work. */
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import type * as api from './api/api.js'
import { hasKind, requirePositive, TablesError } from './api/errors.js'
import type { IndexReport, StoredIndex, VerifyOptions } from './api/index-api.js'
import type { CronOptions, ListedCron } from './api/job-api.js'
import { optionCheck } from './api/options.js'
import type { RewriteOptions, RewriteReport } from './api/rewrite-api.js'
import { TRANSACTION_RULE, type TransactionRun } from './commit/run.js'
import { Engine } from './engine/engine.js'
import { expirySchedule } from './engine/expiry.js'
import { LiveQueries } from './engine/live.js'
import type { TimerSchedule } from './engine/schedule.js'
import type { Transaction, TransactionFunction } from './engine/transaction.js'
import { clear, each } from './engine/whole-table.js'
import { declaredIndexes, type IndexDefinition, isSameIndex } from './format/catalog.js'
import { parseJob } from './format/jobs.js'
import { ONCE, queueOf, tableAndKeyOf } from './format/paths.js'
import { checkPattern, cronScheduleOf, nextCronTime } from './format/plan.js'
import { decode } from './format/values.js'
import { CoverageChecker } from './indexes/coverage.js'
import { listIndexes, setIndexStateAndWait, verifyIndex } from './indexes/index-calls.js'
import { IndexMaintainer } from './indexes/keeper.js'
import { outdatedWarning } from './indexes/outdated.js'
import { cronPathOf, listCrons, removeCron, storeCron } from './jobs/crons.js'
import { type WorkerConfig, workerConfigOf } from './jobs/failures.js'
import { RunningJobs } from './jobs/running.js'
import { QueueWorker } from './jobs/worker.js'
import { checkLayout, txOf } from './layout.js'
import { metricsOf } from './monitoring/metrics.js'
import { traceJob, traceWrite } from './monitoring/tracing.js'
import { checkQuery, rejectFieldFilters } from './rows/query.js'
import { checkRewrite, rewrite } from './rows/rewrite.js'
import { rowsOf, type TransactionScope } from './rows/rows.js'
import { requirePrefix, type Source, Store } from './store/store.js'

const ONCE_MS = 24 * 3_600_000
const CRON_ATTEMPTS = 3
const WARNINGS_MAX = 1_000
const GRACE_MS = 5_000
/** The transaction whose function runs in this async context. Used to reject nested calls. */
const CALLING = new AsyncLocalStorage<TransactionRun>()
/** The job handler that is executing in this async context. */
const HANDLING = new AsyncLocalStorage<{ isRunning: boolean }>()

export class Database<L extends api.Layout> implements api.Tables<L> {
  readonly now: () => number
  protected readonly engine: Engine
  protected readonly expiry: TimerSchedule
  protected readonly keeper: IndexMaintainer
  protected readonly workers = new Set<QueueWorker>()
  readonly #layout: L
  readonly #prefix: string
  readonly #declared: readonly IndexDefinition[]
  readonly #live: LiveQueries
  readonly #running = new RunningJobs()
  readonly #coverage: CoverageChecker
  readonly #checkOptions = optionCheck()
  readonly #warned = new Set<string>()
  /** The tables for which this instance has begun a rewrite. */
  readonly #rewritten = new Set<string>()
  #unstoredCrons = 0
  #closed: Promise<void> | null = null

  constructor(
    source: Source,
    layout: L,
    options: api.TablesOptions,
    now: () => number,
    isAlone = false,
  ) {
    this.#checkOptions('openTables', options)
    const { prefix = '/tables/', onError = (error) => console.error(error) } = options
    requirePrefix(prefix)
    checkLayout(layout)
    this.#layout = layout
    this.#prefix = prefix
    this.#declared = declaredIndexes(layout)
    this.now = now
    const store = new Store(source, prefix)
    const waitForIndex = (waits: number, unchecked?: IndexDefinition): Promise<void> =>
      keeper.hurry(waits, unchecked)
    this.engine = new Engine(store, { now, onError, isAlone, waitForIndex })
    this.#coverage = new CoverageChecker(this.engine, layout, (index) => {
      if (!this.#rewritten.has(index.table)) this.#warn(outdatedWarning(index))
    })
    const keeper = new IndexMaintainer(this.engine, store, this.#coverage)
    this.keeper = keeper
    this.#live = new LiveQueries(this.engine)
    this.expiry = expirySchedule(this.engine)
    void this.expiry.follow()
    void keeper.follow(this.#declared)
  }

  write<R>(change: (tx: api.Tx<L>) => R | Promise<R>, options: api.WriteOptions = {}): Promise<R> {
    if (isNested()) return refuseNested('write')
    // Reject instead of throwing. An async function would slow down every write.
    try {
      this.#checkOptions('write', options)
    } catch (error) {
      return Promise.reject(error)
    }
    this.keeper.endTrial()
    this.engine.counters.writes++
    return traceWrite(this.#prefix, change, (traced) => this.#write(traced, options))
  }

  #write<R>(change: (tx: api.Tx<L>) => R | Promise<R>, options: api.WriteOptions): Promise<R> {
    const refusal = this.engine.refusal(options)
    if (refusal !== null) return refusal
    const { once, onceTtlMs = ONCE_MS } = options
    const bound = HANDLING.getStore()?.isRunning ? ofJob(this.bind(change)) : this.bind(change)
    return this.engine.write(
      once === undefined ? bound : this.#once(once, onceTtlMs, bound),
      options,
    )
  }

  async read<R>(
    query: (view: api.View<L>) => R | Promise<R>,
    options?: api.ReadOptions,
  ): Promise<R> {
    if (isNested()) return refuseNested('read')
    this.#checkOptions('read', options)
    return this.engine.read(this.#readOnly(query), options)
  }

  watch<R>(
    query: (view: api.View<L>) => R | Promise<R>,
    options: api.WatchOptions = {},
  ): AsyncGenerator<R, void> {
    this.#checkOptions('watch', options)
    return this.#live.watch(() => this.#readOnly(query), options)
  }

  async *each<N extends api.TableName<L>, Raw extends boolean = false>(
    table: N,
    options: api.EachOptions<api.KeyOf<L[N]>, Raw> = {},
  ): AsyncGenerator<[api.KeyOf<L[N]>, Raw extends false ? api.RowOf<L[N]> : unknown], void> {
    if (isNested()) await refuseNested('each')
    const { schema } = this.#table(table)
    const unknown = checkQuery(table, options)
    if (unknown.length > 0)
      await this.engine.read((one) => rejectFieldFilters(one, table, schema, unknown), options)
    this.#checkOptions('each', options)
    const range = options as api.EachOptions<api.Key>
    yield* each(
      this.engine,
      table,
      options.raw ? undefined : schema,
      range,
    ) as AsyncGenerator<never>
  }

  async clear<N extends api.TableName<L>>(
    table: N,
    options: api.KeyRange<api.KeyOf<L[N]>> & api.CallOptions = {},
  ): Promise<number> {
    if (isNested()) await refuseNested('clear')
    this.#table(table)
    if (Object.hasOwn(Object(options), 'equals')) checkQuery(table, options)
    return clear(this.engine, table, options as api.KeyRange<api.Key>)
  }

  async rewrite<N extends api.TableName<L>, Old = Record<string, unknown>>(
    table: N,
    options: RewriteOptions<api.KeyOf<L[N]>, Old> = {},
  ): Promise<RewriteReport<api.KeyOf<L[N]>>> {
    if (isNested()) await refuseNested('rewrite')
    // Suspend the creation of indexes first, so that even an invalid dry run creates none.
    this.keeper.beginTrial()
    const { schema } = this.#table(table)
    checkRewrite(table, options)
    if (!options.dryRun) {
      this.#rewritten.add(table)
      this.keeper.endTrial()
    }
    const declared = this.#declared.filter((index) => index.table === table)
    const rule = { table, schema, declared, warn: this.#warn }
    const report = await rewrite(this.engine, rule, options as RewriteOptions<api.Key, unknown>)
    return report as RewriteReport<api.KeyOf<L[N]>>
  }

  async indexes(options?: api.CallOptions): Promise<StoredIndex[]> {
    if (isNested()) return refuseNested('indexes')
    this.#checkOptions('indexes', options)
    const stored = await listIndexes(this.engine, options)
    const declared = this.keeper.wanted
    const coming = declared.filter((index) => !stored.some((one) => isSameIndex(one, index)))
    return structuredClone([
      ...stored,
      ...coming.map((one) => ({ ...one, state: 'filling' as const })),
    ])
  }

  async dropIndex(table: string, name: string, options?: api.CallOptions): Promise<boolean> {
    if (isNested()) return refuseNested('dropIndex')
    this.#checkOptions('dropIndex', options)
    return setIndexStateAndWait(this.engine, { table, name }, 'dropping', options)
  }

  async verifyIndex(table: string, name: string, options?: VerifyOptions): Promise<IndexReport> {
    if (isNested()) return refuseNested('verifyIndex')
    this.#checkOptions('verifyIndex', options)
    return verifyIndex(this.engine, { table, name, schema: this.#layout[table]?.schema }, options)
  }

  work<N extends api.QueueName<L>>(
    queue: N,
    handler: (data: api.DataOf<L[N]>, job: api.Job<L>) => unknown,
    options: api.WorkOptions = {},
  ): api.Worker {
    const part = this.#layout[queue]
    if (part?.kind !== 'queue' || typeof handler !== 'function')
      throw new TablesError('Invalid', 'expected a queue and a function', { table: queue })
    this.#checkOptions('work', options)
    return this.#startWorker(queue, workerConfigOf(options, { table: queue }), (text, job) => {
      const data = decode(text, 'data', part.schema, { table: queue, key: job.id })
      return handler(data as api.DataOf<L[N]>, job)
    })
  }

  cron(
    name: string,
    pattern: string,
    handler: (plannedAt: Date, job: api.Job<L>) => unknown,
    options: CronOptions = {},
  ): api.Worker {
    const path = cronPathOf(name)
    const { timezone = 'UTC', attempts = CRON_ATTEMPTS } = options
    checkPattern(name, { pattern, timezone })
    if (typeof handler !== 'function')
      throw new TablesError('Invalid', 'expected a function after the pattern', tableAndKeyOf(path))
    if ('timeZone' in options || 'tz' in options)
      throw new TablesError('Invalid', 'the option is spelt `timezone`', tableAndKeyOf(path))
    this.#checkOptions('cron', options)
    if (nextCronTime({ pattern, timezone }, this.now()) === undefined)
      this.#warn(`the cron job ${name} has no future runs: the last year of its pattern is over`)
    // Only warn, since a hot reload legitimately repeats the call.
    if ([...this.workers].some((worker) => worker.isOpenFor(queueOf(path))))
      this.#warn(
        `the cron job ${name} is started twice. Only the last pattern applies, and each run calls one handler`,
      )
    const config = workerConfigOf({ ...options, attempts, concurrency: 1 }, tableAndKeyOf(path))
    const worker = this.#startWorker(queueOf(path), config, (text, job) => {
      const { last = '' } = cronScheduleOf(parseJob(text))
      return handler(new Date(last), Object.assign(job, { id: `${name}@${last}` }))
    })
    this.#unstoredCrons++
    void storeCron(this.engine, path, { pattern, timezone }).finally(() => this.#unstoredCrons--)
    return worker
  }

  async crons(options?: api.ReadOptions): Promise<ListedCron[]> {
    if (isNested()) return refuseNested('crons')
    this.#checkOptions('crons', options)
    const list = (transaction: Transaction) => listCrons(transaction, this.now())
    if (this.#unstoredCrons === 0) return this.engine.read(list, options)
    // List through a write, which waits behind the pending writes of cron jobs. It changes nothing.
    return this.engine.write(list, options).catch((error) => {
      if (!hasKind(error, 'Indeterminate')) throw error
      options?.signal?.throwIfAborted()
      throw new TablesError('Unavailable', 'the cron jobs are not stored yet', { cause: error })
    })
  }

  async removeCron(name: string, options?: api.CallOptions): Promise<boolean> {
    if (isNested()) return refuseNested('removeCron')
    this.#checkOptions('removeCron', options)
    return this.engine.write((transaction) => removeCron(transaction, cronPathOf(name)), options)
  }

  async metrics(options?: api.CallOptions): Promise<string> {
    if (isNested()) return refuseNested('metrics')
    this.#checkOptions('metrics', options)
    const queues = Object.keys(this.#layout).filter((name) => this.#layout[name]?.kind === 'queue')
    return metricsOf(this.engine, this.#prefix, queues, options)
  }

  async close(options?: api.CloseOptions): Promise<void> {
    const graceMs = this.#graceMsOf(options)
    this.expiry.stop()
    this.#live.close()
    const workers = Array.from(this.workers, (worker) => worker.close(graceMs))
    this.#closed ??= Promise.all(workers).then(() => this.engine.close())
    return this.#closed
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  protected bind<R>(change: (tx: api.Tx<L>) => R | Promise<R>): TransactionFunction<R> {
    // Keep the caller's async context. The function would otherwise get that of another caller.
    const caller = new AsyncResource('quorate.tables')
    return (transaction) => {
      transaction.indexing.declared = this.#declared
      transaction.indexing.abandoned = this.keeper.abandoned
      transaction.indexing.passed = this.#coverage.passed
      const tx = txOf(this.#layout, this.#scopeOf(transaction))
      const { run } = transaction
      const result = caller.runInAsyncScope(() => CALLING.run(run, change, tx))
      return run.isReadOnly ? result : run.requireNoLateCall(result)
    }
  }

  #startWorker(
    queue: string,
    config: WorkerConfig,
    handler: (text: string, job: api.Job<L>) => unknown,
  ): api.Worker {
    if (this.#closed !== null) throw new TablesError('Closed', 'the tables are closed')
    this.keeper.endTrial()
    const { engine } = this
    const counts = engine.counters.of(queue)
    const worker = new QueueWorker(engine, this.#running, queue, config, async (text, job, end) => {
      const finish: api.Job<L>['finish'] = (change, options?: unknown) => {
        if (isNested()) return refuseNested('finish')
        this.#checkOptions('finish', options)
        const finished = traceWrite(this.#prefix, change, (traced) => end(this.bind(traced)))
        // A failure of `finish` fails the attempt, so the handler need not await it.
        finished.catch(() => {})
        return finished
      }
      const handling = { isRunning: true }
      try {
        await traceJob(this.#prefix, queue, job, text, () =>
          HANDLING.run(handling, handler, text, Object.assign(job, { finish })),
        )
        counts.returned++
      } catch (error) {
        counts.threw++
        throw error
      } finally {
        handling.isRunning = false
      }
    })
    this.workers.add(worker)
    const close = async (options?: api.CloseOptions): Promise<void> => {
      await worker.close(this.#graceMsOf(options))
      this.workers.delete(worker)
    }
    return { close, [Symbol.asyncDispose]: () => close() }
  }

  #table(name: string): api.Table<unknown, api.Key> {
    const part = this.#layout[name]
    if (part?.kind !== 'table')
      throw new TablesError('Invalid', 'expected a table', { table: name })
    return part
  }

  #scopeOf(transaction: Transaction): TransactionScope {
    return { transaction, now: this.now, checkOptions: this.#checkOptions, warn: this.#warn }
  }

  readonly #warn = (text: string): void => {
    if (this.#warned.has(text) || this.#warned.size === WARNINGS_MAX) return
    process.emitWarning(`tables: ${text}`, 'QuorateWarning')
    this.#warned.add(text)
  }

  /**
   * Returns the grace period for `close`. If `close` is used as an event listener, `options` is a
   * signal name or an event, which must not be rejected.
   */
  #graceMsOf(options: api.CloseOptions | undefined): number {
    if (options?.constructor?.name === 'Object') this.#checkOptions('close', options)
    const graceMs = options?.graceMs ?? GRACE_MS
    if (graceMs !== 0) requirePositive('graceMs', graceMs)
    return graceMs
  }

  #readOnly<R>(query: (view: api.View<L>) => R | Promise<R>): TransactionFunction<R> {
    const bound = this.bind((tx) => query(tx as api.View<L>))
    return (transaction) => {
      transaction.run.isReadOnly = true
      return bound(transaction)
    }
  }

  #once<R>(id: string, ttlMs: number, change: TransactionFunction<R>): TransactionFunction<R> {
    return async (transaction) => {
      // Reject an empty idempotency key, which would make all such requests duplicates.
      if (id === '') throw new TablesError('Invalid', '`once` must not be empty')
      requirePositive('onceTtlMs', ttlMs)
      const results = rowsOf(this.#scopeOf(transaction), ONCE)
      const known = (await results.get(id)) as { result: R } | undefined
      if (known !== undefined) return known.result
      const result = await change(transaction)
      results.set(id, { result }, { ttlMs })
      return result
    }
  }
}

/** Lets a job's writes use a full store's reserved space, or its queue could never drain. */
function ofJob<R>(change: TransactionFunction<R>): TransactionFunction<R> {
  return (transaction) => {
    transaction.run.freesSpace = true
    return change(transaction)
  }
}

const isNested = (): boolean => CALLING.getStore()?.isFunctionRunning === true

/**
 * Rejects a call made inside another transaction's function. It would commit even if the outer
 * transaction failed, and again on each retry of that transaction.
 */
async function refuseNested(call: string): Promise<never> {
  const message = `\`${call}\` was called inside another transaction; use that transaction's tables instead: ${TRANSACTION_RULE}`
  throw new TablesError('Invalid', message)
}
