/** The types that a program sees. */
import type { By, IndexReport, StoredIndex, VerifyOptions } from './index-api.js'
import type { CronOptions, JobCounts, JobListOptions, ListedCron, ListedJob } from './job-api.js'
import type { RewriteOptions, RewriteReport } from './rewrite-api.js'

/** The key of a row: any string, a safe integer, or a tuple of them. Rows are ordered by it. */
export type Key = string | number | readonly (string | number)[]

/** `T`, with `never` in place of what JSON would change, except for `Kept`. */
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
      : // A mapped array is resolved at once, which never ends for a type that contains itself.
        T extends readonly (infer Element)[]
        ? readonly Element[] extends T
          ? readonly Json<Element, Kept>[]
          : Element[] extends T
            ? Json<Element, Kept>[]
            : { [K in keyof T]: Json<T[K], Kept> }
        : { [K in keyof T]: Json<T[K], Kept> }

/** A Standard Schema, as zod, valibot and arktype have it. It must be synchronous. */
export interface Schema<T> {
  /**
   * The part of the Standard Schema that tables use. `validate` returns the value or its issues.
   */
  readonly '~standard': {
    readonly validate: (value: unknown) => Validated<T> | Promise<Validated<T>>
  }
}

/** The compiler infers `Input` from it. If type arguments are given, any input type will do. */
export type SchemaOf<T, Input> = Schema<T> & {
  readonly '~standard': {
    readonly validate: unknown
    readonly types?: { readonly input: Input } | object | undefined
  }
}

/** What a schema returns: the value that it has parsed, or what is wrong with it. */
type Validated<T> =
  { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] }

/** One reason why a schema rejects a value. */
interface SchemaIssue {
  /** What is wrong. */
  readonly message: string
  /** The keys that lead to the wrong part. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined
}

/** The declaration of a table in a layout, with the types of its rows and keys. */
export interface Table<Row, K extends Key = string> {
  /** Tells a table from a queue. */
  readonly kind: 'table'
  /** Checks each row that is written or read. Undefined if the table has none. */
  readonly schema: Schema<Row> | undefined
  /** Carries the type of the keys for the compiler. It is never set. */
  readonly key?: K
}

/** The declaration of a queue in a layout, with the type of its jobs' data. */
export interface Queue<Data> {
  /** Tells a queue from a table. */
  readonly kind: 'queue'
  /** Checks the data when a job is added and when it runs. Undefined if the queue has none. */
  readonly schema: Schema<Data> | undefined
}

/** What `table` returns. */
export interface TableOf<Row, K extends Key, Input> extends Table<Row, K> {
  /** Carries the input type of the schema for the compiler. It is never set. */
  readonly input?: readonly [Input]
}

/** What `queue` returns. */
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

/** A part of a table or index. A bound that has only the first parts of a tuple stands for all that begin so. */
export interface Range<Bound> {
  /** Selects this value, or the tuples whose first parts equal it. `undefined` is refused. */
  readonly equals?: Bound
  /** A string selects the keys that begin with it, and a tuple those whose first parts equal it. */
  readonly prefix?: Bound | undefined
  /** Keys above it. No bound depends on `reverse`. */
  readonly gt?: Bound | undefined
  /** Keys from it on. */
  readonly gte?: Bound | undefined
  /** Keys below it. */
  readonly lt?: Bound | undefined
  /** Keys up to it. */
  readonly lte?: Bound | undefined
}

/** A tuple, or its first parts. */
export type Start<Parts> = Parts extends readonly [infer First, ...infer Rest]
  ? readonly [] | readonly [First, ...Start<Rest>]
  : Parts

/** A part of a table with keys of type `K`. */
export interface KeyRange<K> extends Omit<Range<K | Start<K>>, 'prefix'> {
  /** A string selects the keys that begin with it, and a tuple those whose first parts equal it. */
  readonly prefix?: Key | undefined
}

/** Which rows `list` returns. */
export interface ListOptions<K> extends KeyRange<K> {
  /** The last key of the previous page. */
  readonly after?: K | null | undefined
  /** Returns at most so many rows. Default: all. */
  readonly limit?: number | undefined
  /** Lists from the highest key down. Default: false. */
  readonly reverse?: boolean | undefined
}

/** A table as the function of a `read` sees it. */
export interface Rows<Row, K> {
  /** Returns a copy of the row, or undefined if there is none. */
  get(key: K): Promise<Row | undefined>
  /** Returns keys and rows in the order of the keys. */
  list(options?: ListOptions<K>): Promise<[K, Row][]>
  /** Returns the number of rows, without fetching them. */
  count(range?: KeyRange<K>): Promise<number>
  /** The rows as they are stored, so that a migration can read those that the schema rejects. */
  readonly raw: Pick<Rows<unknown, K>, 'get' | 'list'>
}

/** Some fields of a row. */
export type Patch<Row> = unknown extends Row
  ? Readonly<Record<string, unknown>>
  : Row extends string | number | boolean | null | undefined | Date | readonly unknown[]
    ? never
    : {
        readonly [F in keyof Row]?:
          | Json<Row[F], Date>
          | (undefined extends Row[F] ? undefined : never)
      }

/**
 * A table as the function of a `write` sees it. Its reads include what the function has changed.
 */
export interface WritableRows<Row, K, Input = Row> extends Rows<Row, K> {
  /** Replaces the row and its expiry. Without `ttlMs` it does not expire. */
  set(key: K, row: Json<Row> | Json<Input>, options?: { readonly ttlMs?: number | undefined }): void
  /**
   * Replaces the named top-level fields, and removes those that are `undefined`. It keeps the fields
   * that the schema does not know, and without `ttlMs` the expiry. Returns the new row, or undefined
   * if there is none.
   *
   *     await db.write(({ users }) => users.update(id, { name }))
   */
  update(
    key: K,
    fields: Patch<Row> | Patch<Input>,
    options?: { readonly ttlMs?: number | undefined },
  ): Promise<Row | undefined>
  /** Removes the row, if there is one. */
  delete(key: K): void
}

/** A job that has failed and gets no further attempt, unless `retry` is called. */
export interface DeadJob {
  /** The id that `add` has returned. `retry` and `cancel` take it. */
  readonly id: string
  /** As stored, since it may be what the schema has rejected. */
  readonly data: unknown
  /** The number of attempts that were made. */
  readonly attempts: number
  /** Why the last attempt failed. */
  readonly error: string
  /** When that was. It is absent if a worker of 0.4.0 has run the job. */
  readonly failedAt?: Date
  /** The stack of what the handler threw, with those of its causes. A full store leaves it out. */
  readonly stack?: string
}

/** A queue as the function of a `read` sees it. */
export interface Jobs {
  /** Returns whether a job with this id waits or runs. */
  has(id: string): Promise<boolean>
  /** Returns how many jobs each state has, without reading them. Not in a write. */
  counts(): Promise<JobCounts>
  /** Returns the jobs of a state in the order of their times, and dead ones by id. Not in a write. */
  list(options: JobListOptions): Promise<ListedJob[]>
  /** Returns the jobs that get no further attempt, in the order of their ids. */
  dead(options?: ListOptions<string>): Promise<DeadJob[]>
}

/** The options of a new job. */
export interface AddOptions {
  /**
   * A job that waits or runs with this id is replaced. The new one starts after the handler of the
   * old one has ended. Default: a new UUID.
   */
  readonly id?: string | undefined
  /** When the job is due. Default: now. */
  readonly at?: Date | undefined
}

/**
 * A queue as the function of a `write` sees it. Its changes are committed with those of the rows.
 */
export interface WritableJobs<Data, Input = Data> extends Jobs {
  /** Adds a job, and returns its id. */
  add(data: Json<Data> | Json<Input>, options?: AddOptions): string
  /** Removes a job that waits, runs or is dead. One that runs can no longer `finish`. */
  cancel(id: string): void
  /** Gives a dead job new attempts. Returns false if there is none, or a job with this id waits or runs. */
  retry(id: string): Promise<boolean>
}

/** What the function of a `read` or `watch` receives. */
export type View<L> = {
  readonly [N in keyof L]: L[N] extends Table<infer Row, infer K>
    ? Rows<Row, K> & By<L[N], Row, K>
    : Jobs
}

/** What the function of a `write` receives. */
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

/** The options that limit the wait for a call. */
export interface CallOptions {
  /** Rejects the call with its reason, or as `Indeterminate` if the commit is under way. */
  readonly signal?: AbortSignal | undefined
  /** The time for the call over all its attempts. Default 15,000. */
  readonly timeoutMs?: number | undefined
}

/** The options of `db.write`. */
export interface WriteOptions extends CallOptions {
  /**
   * The id of a request. For `onceTtlMs` after it has committed, a write with the same id returns
   * the first result and changes nothing. The result must be JSON or undefined.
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
  /** Ends the results, without an error. */
  readonly signal?: AbortSignal | undefined
  /**
   * The name of the query. All calls with this name share the function of the first, which runs once
   * for each change. They get the same objects, and must not change them. Put all that the function
   * depends on into the name, as in `room ${id}`.
   */
  readonly share?: string | undefined
}

/** Which rows `db.each` yields. `timeoutMs` is for each batch. */
export interface EachOptions<K, Raw = boolean> extends KeyRange<K>, CallOptions {
  /** Yields from the highest key down. Default: false. */
  readonly reverse?: boolean | undefined
  /** Yields the rows as they are stored, without the schema. */
  readonly raw?: Raw | undefined
}

/** How a worker runs its jobs, and repeats those that fail. All times are in ms. */
export interface WorkOptions {
  /** Jobs that this worker runs at a time. Default 1. */
  readonly concurrency?: number | undefined
  /** A job is dead after so many attempts. Default 20. */
  readonly attempts?: number | undefined
  /** Another worker takes a job over after this one has been silent so long. Default 15,000. */
  readonly claimMs?: number | undefined
  /** An attempt fails if its handler takes longer, and its signal is aborted. Default: no limit. */
  readonly timeoutMs?: number | undefined
  /**
   * The pause after a failed attempt, or a function that returns it. By default, and if the function
   * returns undefined, the pauses double from a second to an hour.
   */
  readonly backoffMs?:
    | number
    | ((attempt: number, error: unknown) => number | undefined)
    | undefined
  /** Lengthens each pause at random by up to this part of it, between 0 and 1. Default 0. */
  readonly jitter?: number | undefined
  /** A dead job is deleted after so long. Default: it is kept. */
  readonly deadTtlMs?: number | undefined
}

/** One attempt of a job, as its handler gets it. */
export interface Job<L> {
  /** The same in each attempt. Pass it to the receiver as an idempotency key. */
  readonly id: string
  /** The number of this attempt, counted from 1. */
  readonly attempt: number
  /**
   * Aborted when this worker may no longer have the job. If the handler uses the signal and resolves
   * after that, the job is not done, unless it calls `finish`.
   */
  readonly signal: AbortSignal
  /**
   * Ends the job and commits these changes in one transaction, so they happen exactly once. Rejects
   * as `ClaimLost` if this worker no longer has the job.
   */
  finish(change: (tx: Tx<L>) => unknown): Promise<void>
}

/** The options for closing tables or a worker. */
export interface CloseOptions {
  /** Jobs that run get so long. Then their signals are aborted, and they are handed back. Default 5,000. */
  readonly graceMs?: number | undefined
}

/** What `db.work` and `db.cron` return. It runs jobs until it or its tables are closed. */
export interface Worker extends AsyncDisposable {
  /** Claims no more jobs, and waits for those that run. */
  close(options?: CloseOptions): Promise<void>
}

/** The last argument of `openTables` and `testTables`. */
export interface TablesOptions {
  /** All keys begin with it. It ends with a slash. Default `/tables/`. */
  readonly prefix?: string | undefined
  /** Receives the errors that have no caller, such as those of jobs. Default: `console.error`. */
  readonly onError?: ((error: Error) => void) | undefined
}

/**
 * The tables and queues of a layout, as `openTables` returns them. A function that is passed to
 * `write`, `read` or `watch` may run more than once. So it awaits only the tables, and touches
 * nothing else. A call rejects with what its function threw, or with a TablesError.
 */
export interface Tables<L> extends AsyncDisposable {
  /**
   * Runs a strictly serializable transaction. If the function throws, nothing is changed.
   *
   *     await db.write(async ({ visits }) => visits.set('/', ((await visits.get('/')) ?? 0) + 1))
   */
  write<R>(change: (tx: Tx<L>) => R | Promise<R>, options?: WriteOptions): Promise<R>
  /**
   * Runs a function that only reads. All that it sees is of one revision.
   *
   *     const ada = await db.read(({ users }) => users.get('ada'))
   */
  read<R>(query: (view: View<L>) => R | Promise<R>, options?: ReadOptions): Promise<R>
  /**
   * Yields the result now, and again when what the function read has changed. A slow reader gets
   * the newest result. It waits through outages, and ends with the signal or with `close`.
   *
   *     for await (const rows of db.watch(({ seats }) => seats.list())) show(rows)
   */
  watch<R>(
    query: (view: View<L>) => R | Promise<R>,
    options?: WatchOptions,
  ): AsyncGenerator<R, void>
  /**
   * Yields the keys and rows of a table of any size. Each batch has a revision of its own, so a row
   * that is written meanwhile may or may not be among them.
   *
   *     for await (const [id, user] of db.each('users')) await send(user.email)
   */
  each<N extends TableName<L>, Raw extends boolean = false>(
    table: N,
    options?: EachOptions<KeyOf<L[N]>, Raw>,
  ): AsyncGenerator<[KeyOf<L[N]>, Raw extends false ? RowOf<L[N]> : unknown], void>
  /**
   * Deletes the rows of a table or of a range, and returns their number. It is not atomic: if it
   * fails, the batches before stay deleted. `timeoutMs` is for each batch.
   */
  clear<N extends TableName<L>>(
    table: N,
    options?: KeyRange<KeyOf<L[N]>> & CallOptions,
  ): Promise<number>
  /**
   * Stores each row as this schema reads it, and keeps its expiry and unknown fields. It works in batches beside other
   * writes, and can be repeated. A row that cannot be written is listed, and stops no other.
   *
   *     const { rejected, duplicates } = await db.rewrite('users', { dryRun: true })
   */
  rewrite<N extends TableName<L>, Old = Record<string, unknown>>(
    table: N,
    options?: RewriteOptions<KeyOf<L[N]>, Old>,
  ): Promise<RewriteReport<KeyOf<L[N]>>>
  /** Returns the indexes that the store has, and as `filling` those of this layout that it still lacks. */
  indexes(options?: CallOptions): Promise<StoredIndex[]>
  /**
   * Removes an index from the store, and waits until its entries are deleted. Returns false if there
   * is none. An instance whose layout still declares it adds it again.
   */
  dropIndex(table: string, name: string, options?: CallOptions): Promise<boolean>
  /** Compares an index with its table, which another tool may have written. */
  verifyIndex(table: string, name: string, options?: VerifyOptions): Promise<IndexReport>
  /**
   * Runs the jobs of a queue, each at least once. A job ends when the handler resolves.
   *
   *     db.work('mail', (mail, job) => send(mail, { idempotencyKey: job.id }))
   */
  work<N extends QueueName<L>>(
    queue: N,
    handler: (data: DataOf<L[N]>, job: Job<L>) => unknown,
    options?: WorkOptions,
  ): Worker
  /**
   * Runs the handler once for each time of the pattern, on one of the instances that make this call.
   * The pattern of the last call applies to all. Throws if it or the time zone is invalid.
   *
   *     db.cron('digest', '0 8 * * *', sendDigest, { timezone: 'Europe/Paris' })
   */
  cron(
    name: string,
    pattern: string,
    handler: (plannedAt: Date, job: Job<L>) => unknown,
    options?: CronOptions,
  ): Worker
  /** Returns the crons of all instances, in the order of their names. */
  crons(options?: ReadOptions): Promise<ListedCron[]>
  /** Stops a cron on all instances, until one calls `cron` again. Returns false if there is none. */
  removeCron(name: string, options?: CallOptions): Promise<boolean>
  /**
   * Returns the metrics of queues, expiry and this instance's writes in Prometheus's text format. If
   * the store does not answer within `timeoutMs`, by default 5 s, it returns only the instance's own.
   * Tables that were opened with a `dataDir` add the problems of their node, which may take 2 s more.
   */
  metrics(options?: CallOptions): Promise<string>
  /** The time by which rows expire and jobs are due: `Date.now()`, unless a test has advanced it. */
  now(): number
  /** Ends workers and live queries, and waits for open calls. The node or client stays open. */
  close(options?: CloseOptions): Promise<void>
}

/** Tables in memory with a clock that a test moves, as `testTables` returns them. */
export interface TestTables<L> extends Tables<L> {
  /** Moves the time on. Resolves when all rows and jobs that are due until then are dealt with. */
  advance(ms: number): Promise<void>
}
