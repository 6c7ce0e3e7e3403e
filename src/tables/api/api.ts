/** The public types of `quorate/tables`. */
import type { By, IndexReport, StoredIndex, VerifyOptions } from './index-api.js'
import type { CronOptions, JobCounts, JobListOptions, ListedCron, ListedJob } from './job-api.js'
import type { RewriteOptions, RewriteReport } from './rewrite-api.js'

/** The key of a row: any string, a safe integer, or a tuple of them. Rows are ordered by it. */
export type Key = string | number | readonly (string | number)[]

/** `T`, with `never` in place of each type that would not survive JSON, except for `Kept`. */
export type Json<T, Kept = Date> = unknown extends T
  ? T
  : T extends string | number | boolean | null | undefined | Kept
    ? T
    : T extends
          | bigint
          | symbol
          | ReadonlySet<unknown>
          | ReadonlyMap<unknown, unknown>
          | ((...values: never[]) => unknown)
      ? never
      : // Mapped arrays are resolved eagerly, which never ends for a recursive type.
        T extends readonly (infer Element)[]
        ? readonly Element[] extends T
          ? readonly Json<Element, Kept>[]
          : Element[] extends T
            ? Json<Element, Kept>[]
            : { [K in keyof T]: Json<T[K], Kept> }
        : { [K in keyof T]: Json<T[K], Kept> }

/** A Standard Schema, as implemented by zod, valibot and arktype. It must be synchronous. */
export interface Schema<T> {
  /** The subset of Standard Schema that tables use. `validate` returns the value or its issues. */
  readonly '~standard': {
    readonly validate: (value: unknown) => Validated<T> | Promise<Validated<T>>
  }
}

/** A schema from which TypeScript infers `Input`. With explicit type arguments, any input fits. */
export type SchemaOf<T, Input> = Schema<T> & {
  readonly '~standard': {
    readonly validate: unknown
    readonly types?: { readonly input: Input } | object | undefined
  }
}

/** The result of validation: the parsed value, or a list of issues. */
type Validated<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

/** One reason why a schema rejects a value. */
interface SchemaIssue {
  /** A description of the issue. */
  readonly message: string
  /** The path to the invalid part of the value. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** The declaration of a table in a layout, with the types of its rows and keys. */
export interface Table<Row, K extends Key = string> {
  /** Distinguishes a table from a queue. */
  readonly kind: 'table'
  /** Validates each row that is written or read. Undefined if the table has no schema. */
  readonly schema: Schema<Row> | undefined
  /** Carries the type of the keys for the compiler. It is never set. */
  readonly key?: K
}

/** The declaration of a queue in a layout, with the type of its jobs' data. */
export interface Queue<Data> {
  /** Distinguishes a queue from a table. */
  readonly kind: 'queue'
  /** Validates a job's data when it is added and when it runs. Undefined if there is no schema. */
  readonly schema: Schema<Data> | undefined
}

/** The table declaration that `table()` returns. */
export interface TableOf<Row, K extends Key, Input> extends Table<Row, K> {
  /** Carries the input type of the schema for the compiler. It is never set. */
  readonly input?: readonly [Input]
}

/** The queue declaration that `queue()` returns. */
export interface QueueOf<Data, Input> extends Queue<Data> {
  /** Carries the input type of the schema for the compiler. It is never set. */
  readonly input?: readonly [Input]
}

/** The input type of the schema of a table or queue. */
type InputOf<Part, Output> = 'input' extends keyof Part
  ? Part extends { readonly input?: readonly [infer Input] }
    ? Input
    : Output
  : Output

/** Tables and queues by name. A name has up to 64 letters, digits, `_` and `-`. */
export type Layout = Readonly<Record<string, Table<unknown, Key> | Queue<unknown>>>

/** A range of a table or index. A partial tuple as a bound covers all tuples that start with it. */
export interface Range<Bound> {
  /** Selects this value, or the tuples that start with these parts. `undefined` is rejected. */
  readonly equals?: Bound
  /** Selects the keys that start with this string or these parts. `undefined` is rejected. */
  readonly prefix?: Bound
  /** Selects keys greater than this bound. `reverse` does not change the meaning of any bound. */
  readonly gt?: Bound | undefined
  /** Selects keys greater than or equal to this bound. */
  readonly gte?: Bound | undefined
  /** Selects keys less than this bound. */
  readonly lt?: Bound | undefined
  /** Selects keys less than or equal to this bound. */
  readonly lte?: Bound | undefined
}

/** A tuple, or any prefix of it. */
export type Start<Parts> = Parts extends readonly [infer First, ...infer Rest]
  ? readonly [] | readonly [First, ...Start<Rest>]
  : Parts

/** A range of a table whose keys have the type `K`. */
export interface KeyRange<K> extends Omit<Range<K | Start<K>>, 'prefix'> {
  /** Selects the keys that start with this string or these parts. `undefined` is rejected. */
  readonly prefix?: Key
}

/** Which rows `list` returns. */
export interface ListOptions<K> extends KeyRange<K> {
  /** The last key of the previous page. */
  readonly after?: K | null | undefined
  /** The maximum number of rows. Default: no limit. */
  readonly limit?: number | undefined
  /** Lists in descending key order. Default: false. */
  readonly reverse?: boolean | undefined
}

/** A table inside `db.read` or `db.watch`. */
export interface Rows<Row, K> {
  /** Returns a copy of the row, or undefined if there is none. */
  get(key: K): Promise<Row | undefined>
  /** Returns `[key, row]` pairs in key order. */
  list(options?: ListOptions<K>): Promise<[K, Row][]>
  /** Returns the number of rows, without fetching them. */
  count(range?: KeyRange<K>): Promise<number>
  /** Reads rows without applying the schema, so that a migration can read rows that it rejects. */
  readonly raw: Pick<Rows<unknown, K>, 'get' | 'list'>
}

/** A partial row, as passed to `update`. */
export type Patch<Row> = unknown extends Row
  ? Readonly<Record<string, unknown>>
  : Row extends string | number | boolean | null | undefined | Date | readonly unknown[]
    ? never
    : {
        readonly [F in keyof Row]?:
          | Json<Row[F], Date>
          | (undefined extends Row[F] ? undefined : never)
      }

/** A partial row that also removes fields that the row's type lacks, such as an old name. */
type Removing<Row> = Patch<Row> & Readonly<Record<string, undefined>>

/** A table inside `db.write`. Reads include the transaction's own writes. */
export interface WritableRows<Row, K, Input = Row> extends Rows<Row, K> {
  /** Creates or replaces a row, including its expiry. Without `ttlMs`, the row does not expire. */
  set(key: K, row: Json<Row> | Json<Input>, options?: { readonly ttlMs?: number | undefined }): void
  /**
   * Replaces the named top-level fields, and removes those that are `undefined`. Fields that the
   * schema does not know are kept, and so is the expiry unless `ttlMs` is given. Returns the new
   * row, or undefined if the row does not exist. Throws `Invalid` if a stored field that you do not
   * name, such as an old name, would override the update: pass that field as `undefined`.
   *
   *     await db.write(({ users }) => users.update(id, { name }))
   */
  update(
    key: K,
    fields: Patch<Row> | Patch<Input> | Removing<Row>,
    options?: { readonly ttlMs?: number | undefined },
  ): Promise<Row | undefined>
  /** Removes the row, if there is one. */
  delete(key: K): void
}

/** A job that has failed permanently. It runs again only if `retry` is called. */
export interface DeadJob {
  /** The id that `add` returned. Pass it to `retry` or `cancel`. */
  readonly id: string
  /** The data as stored. The schema is not applied, since it may be why the job failed. */
  readonly data: unknown
  /** The number of attempts that were made. */
  readonly attempts: number
  /** Why the last attempt failed. */
  readonly error: string
  /** When the last attempt failed. Absent in older jobs. */
  readonly failedAt?: Date
  /** The stack trace of the handler's error and its causes. Omitted if the store was full. */
  readonly stack?: string
}

/** A queue inside `db.read` or `db.watch`. */
export interface Jobs {
  /** Returns whether a job with this id is waiting, delayed or running. */
  has(id: string): Promise<boolean>
  /** Counts the jobs in each state without reading them. Not available inside a write. */
  counts(): Promise<JobCounts>
  /** Lists the jobs in one state by due time, or dead jobs by id. Not available inside a write. */
  list(options: JobListOptions): Promise<ListedJob[]>
  /** Lists the dead jobs, ordered by id. */
  dead(options?: ListOptions<string>): Promise<DeadJob[]>
}

/** The options of a new job. */
export interface AddOptions {
  /**
   * Replaces any pending or running job with this id. The new job starts only after the old job's
   * handler has ended. Default: a new UUID.
   */
  readonly id?: string | undefined
  /** When the job is due. Default: now. */
  readonly at?: Date | undefined
}

/** A queue inside `db.write`. Its changes commit atomically with the changes to rows. */
export interface WritableJobs<Data, Input = Data> extends Jobs {
  /** Adds a job, and returns its id. */
  add(data: Json<Data> | Json<Input>, options?: AddOptions): string
  /** Removes a job in any state. A running job can no longer call `finish` successfully. */
  cancel(id: string): void
  /** Requeues a dead job. Returns false if there is none, or its id is in use by a newer job. */
  retry(id: string): Promise<boolean>
}

/** The tables and queues that a `read` or `watch` callback receives. */
export type View<L> = {
  readonly [N in keyof L]: L[N] extends Table<infer Row, infer K>
    ? Rows<Row, K> & By<L[N], Row, K>
    : Jobs
}

/** The tables and queues that a `write` callback receives. */
export type Tx<L> = {
  readonly [N in keyof L]: L[N] extends Table<infer Row, infer K>
    ? WritableRows<Row, K, InputOf<L[N], Row>> & By<L[N], Row, K>
    : WritableJobs<DataOf<L[N]>, InputOf<L[N], DataOf<L[N]>>>
}

/** The type of a table's rows, as in `RowOf<typeof layout.users>`. */
export type RowOf<T> = T extends Table<infer Row, Key> ? Row : never
/** The type of a table's keys, as in `KeyOf<typeof layout.users>`. */
export type KeyOf<T> = T extends Table<unknown, infer K> ? K : never
/** The names of the tables in a layout. */
export type TableName<L> = {
  [N in keyof L]: L[N] extends Table<unknown, Key> ? N : never
}[keyof L] &
  string
/** The type of the data of a queue's jobs, as in `DataOf<typeof layout.mail>`. */
export type DataOf<Q> = Q extends Queue<infer Data> ? Data : never
/** The names of the queues in a layout. */
export type QueueName<L> = { [N in keyof L]: L[N] extends Queue<unknown> ? N : never }[keyof L] &
  string

/** Options that limit how long a call may take. */
export interface CallOptions {
  /** Aborts the call with the signal's reason, or as `Indeterminate` if its commit is in flight. */
  readonly signal?: AbortSignal | undefined
  /** The timeout of the call, including all retries. Default: 15,000. */
  readonly timeoutMs?: number | undefined
}

/** The options of `db.write`. */
export interface WriteOptions extends CallOptions {
  /**
   * An idempotency key. For `onceTtlMs` after the commit, a write with the same key returns the
   * first result and changes nothing. The result must be JSON or undefined.
   */
  readonly once?: string | undefined
  /** How long the result of `once` is stored. Default: a day. */
  readonly onceTtlMs?: number | undefined
}

/** The options of `db.read`. */
export interface ReadOptions extends CallOptions {
  /** `stale` reads what one member has applied so far. Default: `linearizable`. */
  readonly consistency?: 'linearizable' | 'stale' | undefined
}

/** The options of a live query. */
export interface WatchOptions {
  /** Ends the iteration without an error. */
  readonly signal?: AbortSignal | undefined
  /**
   * A name under which to share the query. All calls with this name use the first call's function,
   * which runs once per change. They receive the same objects and must not modify them. The name
   * must include everything that the function depends on, as in `room ${id}`.
   */
  readonly share?: string | undefined
}

/** Selects the rows that `db.each` yields. `timeoutMs` applies to each batch. */
export interface EachOptions<K, Raw = boolean> extends KeyRange<K>, CallOptions {
  /** Yields in descending key order. Default: false. */
  readonly reverse?: boolean | undefined
  /** Yields the rows as they are stored, without the schema. */
  readonly raw?: Raw | undefined
}

/** How a worker runs jobs and retries failed ones. All durations are in ms. */
export interface WorkOptions {
  /** The maximum number of jobs that this worker runs concurrently. Default: 1. */
  readonly concurrency?: number | undefined
  /** The maximum number of attempts, after which a job is dead. Default: 20. */
  readonly attempts?: number | undefined
  /** How long a claim lasts without renewal. Another worker then takes over. Default: 15,000. */
  readonly claimMs?: number | undefined
  /** The time limit of a handler. The attempt then fails and its signal aborts. Default: none. */
  readonly timeoutMs?: number | undefined
  /**
   * The delay before a retry, or a function that returns it. By default, or if the function returns
   * undefined, the delay doubles from one second up to one hour.
   */
  readonly backoffMs?:
    | number
    | ((attempt: number, error: unknown) => number | undefined)
    | undefined
  /** Randomly lengthens each delay by up to this fraction, between 0 and 1. Default: 0. */
  readonly jitter?: number | undefined
  /** How long a dead job is kept before it is deleted. Default: forever. */
  readonly deadTtlMs?: number | undefined
}

/** One attempt of a job, as passed to its handler. */
export interface Job<L> {
  /** The job's id, which is the same in each attempt. Use it as an idempotency key. */
  readonly id: string
  /** The number of this attempt, counted from 1. */
  readonly attempt: number
  /**
   * Aborted when this worker may have lost the job. If the handler has accessed the signal and
   * resolves after the abort, the job does not count as done unless the handler calls `finish`.
   */
  readonly signal: AbortSignal
  /**
   * Completes the job and commits these changes in one transaction, so they happen exactly once.
   * Rejects as `ClaimLost` if this worker no longer holds the job.
   */
  finish(change: (tx: Tx<L>) => unknown): Promise<void>
}

/** The options for closing tables or a worker. */
export interface CloseOptions {
  /** How long running jobs may continue before they are aborted and released. Default: 5,000. */
  readonly graceMs?: number | undefined
}

/** A worker from `db.work` or `db.cron`. It runs jobs until it or its tables are closed. */
export interface Worker extends AsyncDisposable {
  /** Stops claiming jobs, and waits for the running ones. */
  close(options?: CloseOptions): Promise<void>
}

/** The last argument of `openTables` and `testTables`. */
export interface TablesOptions {
  /** The prefix of all keys. It must end with a slash. Default: `/tables/`. */
  readonly prefix?: string | undefined
  /** Receives background errors, such as failed jobs. Default: `console.error`. */
  readonly onError?: ((error: Error) => void) | undefined
}

/**
 * The tables and queues of a layout, as returned by `openTables`. A function passed to `write`,
 * `read` or `watch` may run more than once, so it must await only the tables and have no side
 * effects. A call rejects with the function's exception, or with a TablesError.
 */
export interface Tables<L> extends AsyncDisposable {
  /**
   * Runs a strictly serializable transaction. If the function throws, nothing is changed.
   *
   *     await db.write(async ({ visits }) => visits.set('/', ((await visits.get('/')) ?? 0) + 1))
   */
  write<R>(change: (tx: Tx<L>) => R | Promise<R>, options?: WriteOptions): Promise<R>
  /**
   * Runs a read-only function on a consistent snapshot.
   *
   *     const ada = await db.read(({ users }) => users.get('ada'))
   */
  read<R>(query: (view: View<L>) => R | Promise<R>, options?: ReadOptions): Promise<R>
  /**
   * A live query: yields the function's result now, and again whenever the data it read changes. A
   * slow consumer skips to the latest result. It survives outages, and ends on abort or `close`.
   *
   *     for await (const rows of db.watch(({ seats }) => seats.list())) show(rows)
   */
  watch<R>(
    query: (view: View<L>) => R | Promise<R>,
    options?: WatchOptions,
  ): AsyncGenerator<R, void>
  /**
   * Yields the keys and rows of a table of any size. Each batch is read at its own revision, so
   * rows that are written meanwhile may or may not be included.
   *
   *     for await (const [id, user] of db.each('users')) await send(user.email)
   */
  each<N extends TableName<L>, Raw extends boolean = false>(
    table: N,
    options?: EachOptions<KeyOf<L[N]>, Raw>,
  ): AsyncGenerator<[KeyOf<L[N]>, Raw extends false ? RowOf<L[N]> : unknown], void>
  /**
   * Deletes the rows of a table or range, and returns how many it deleted. It is not atomic: after
   * a failure, earlier batches stay deleted. `timeoutMs` applies to each batch.
   */
  clear<N extends TableName<L>>(
    table: N,
    options?: KeyRange<KeyOf<L[N]>> & CallOptions,
  ): Promise<number>
  /**
   * Migrates a table: stores each row as the current schema reads it, keeping its expiry and
   * unknown fields. It runs in batches alongside other writes, and is safe to repeat. Rows that
   * cannot be written are reported and skipped.
   *
   *     const { rejected, duplicates } = await db.rewrite('users', { dryRun: true })
   */
  rewrite<N extends TableName<L>, Old = Record<string, unknown>>(
    table: N,
    options?: RewriteOptions<KeyOf<L[N]>, Old>,
  ): Promise<RewriteReport<KeyOf<L[N]>>>
  /** Lists the stored indexes. Declared indexes that are not stored yet appear as `filling`. */
  indexes(options?: CallOptions): Promise<StoredIndex[]>
  /**
   * Removes an index from the store, and waits until its entries are deleted. Returns false if there
   * is none. An instance whose layout still declares it adds it again.
   */
  dropIndex(table: string, name: string, options?: CallOptions): Promise<boolean>
  /** Checks an index against its table, which another tool may have modified. */
  verifyIndex(table: string, name: string, options?: VerifyOptions): Promise<IndexReport>
  /**
   * Runs the jobs of a queue, each at least once. A job is done when the handler resolves.
   *
   *     db.work('mail', (mail, job) => send(mail, { idempotencyKey: job.id }))
   */
  work<N extends QueueName<L>>(
    queue: N,
    handler: (data: DataOf<L[N]>, job: Job<L>) => unknown,
    options?: WorkOptions,
  ): Worker
  /**
   * Runs the handler at each time that matches the pattern, on one of the instances that registered
   * it. The most recently registered pattern applies to all. Throws for an invalid pattern or zone.
   *
   *     db.cron('digest', '0 8 * * *', sendDigest, { timezone: 'Europe/Paris' })
   */
  cron(
    name: string,
    pattern: string,
    handler: (plannedAt: Date, job: Job<L>) => unknown,
    options?: CronOptions,
  ): Worker
  /** Lists the cron jobs of all instances, ordered by name. */
  crons(options?: ReadOptions): Promise<ListedCron[]>
  /** Stops a cron job on all instances until one calls `cron` again. Returns whether it existed. */
  removeCron(name: string, options?: CallOptions): Promise<boolean>
  /**
   * Returns the metrics of queues, expiry and this instance's writes in Prometheus's text format. If
   * the store does not respond within `timeoutMs` (default: 5 s), only the instance's counters are
   * returned. Tables that were opened with a `dataDir` add the problems of their node, which may
   * take 2 s more.
   */
  metrics(options?: CallOptions): Promise<string>
  /** The clock for row expiry and job scheduling: `Date.now()`, unless a test has advanced it. */
  now(): number
  /** Stops workers and live queries, and waits for pending calls. The node or client stays open. */
  close(options?: CloseOptions): Promise<void>
}

/** In-memory tables with a clock that the test controls, as returned by `testTables`. */
export interface TestTables<L> extends Tables<L> {
  /** Advances the clock. Resolves once all expiries and jobs due by then have been processed. */
  advance(ms: number): Promise<void>
}
