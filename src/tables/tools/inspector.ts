/**
 * Inspects and edits tables without the application's layout, for `quorate tables`, the dashboard
 * and metrics. Its reads write nothing. Its writes are ordinary transactions, so they maintain
 * timers, deletion marks and the stored indexes. It cannot validate rows against a schema.
 */
import type { CallOptions, Key, ReadOptions, TablesOptions } from '../api/api.js'
import { type Place, TablesError } from '../api/errors.js'
import type { IndexReport, StoredIndex, VerifyOptions } from '../api/index-api.js'
import type { JobListOptions, JobState, ListedCron, ListedJob } from '../api/job-api.js'
import { inBatches } from '../engine/batches.js'
import { Engine } from '../engine/engine.js'
import type { Transaction, TransactionFunction } from '../engine/transaction.js'
import {
  canAddIndex,
  definitionConflict,
  INDEXES_MAX,
  type IndexDefinition,
  indexError,
  isSameIndex,
} from '../format/catalog.js'
import { spansOfQueue } from '../format/job-states.js'
import { parseJob, type StoredJob } from '../format/jobs.js'
import {
  deadFolderOf,
  dueFolderOf,
  NAME,
  pathOf,
  type Span,
  startingWith,
} from '../format/paths.js'
import { dateOf, isExpired, parseTimer, timerOf } from '../format/timers.js'
import { listIndexes, setIndexStateAndWait, verifyIndex } from '../indexes/index-calls.js'
import { IndexMaintainer } from '../indexes/keeper.js'
import { cronPathOf, listCrons, removeCron } from '../jobs/crons.js'
import { retryJob } from '../jobs/queue.js'
import { listJobs } from '../jobs/states.js'
import type { TransactionScope } from '../rows/rows.js'
import { requirePrefix, type Source, Store } from '../store/store.js'
import type {
  BatchOptions,
  EditOptions,
  Overview,
  RawRow,
  RowEdit,
  RowPage,
  RowQuery,
} from './inspector-api.js'
import { type Kind, kindOf, overviewOf } from './overview.js'
import { PAGE_LENGTH, pageOf, rawRowOf, textOfEdit } from './shown-rows.js'

export class RowChanged extends TablesError {
  constructor(place: Place, what: string) {
    super('Invalid', what, place)
  }
}

export class Inspector {
  readonly store: Store
  readonly #engine: Engine
  readonly #keeper: IndexMaintainer
  readonly #kinds = new Map<string, Kind>()
  /** The indexes that `addIndexes` has asked background index maintenance to add. */
  readonly #declared: IndexDefinition[] = []
  #isKeeping = false

  constructor(source: Source, options: TablesOptions & { readonly now?: () => number } = {}) {
    const { prefix = '/tables/', onError = () => {}, now = () => Date.now() } = options
    requirePrefix(prefix)
    this.store = new Store(source, prefix)
    const waitForIndex = (waits: number): Promise<void> => this.#keeper.hurry(waits)
    this.#engine = new Engine(this.store, { now, onError, isAlone: false, waitForIndex })
    this.#keeper = new IndexMaintainer(this.#engine, this.store)
  }

  overview(options?: ReadOptions): Promise<Overview> {
    return this.#read((scope) => overviewOf(scope, this.#kinds), options)
  }

  async rows(table: string, query: RowQuery = {}): Promise<RowPage> {
    requireName(table)
    return this.#read(({ transaction, now }) => pageOf(transaction.run, table, query, now()), query)
  }

  async get(table: string, key: Key, options?: ReadOptions): Promise<RawRow | undefined> {
    const path = pathOf(requireName(table), key)
    return this.#read(async ({ transaction, now }) => {
      const [entry] = await transaction.run.peek(path, (snapshot) => snapshot.get(path))
      return entry === undefined || isExpired(entry.text, now()) ? undefined : rawRowOf(entry)
    }, options)
  }

  async set(table: string, key: Key, edit: RowEdit, options: EditOptions = {}): Promise<void> {
    await this.#edit(table, key, options, (before) => textOfEdit(edit, before, { table, key }))
  }

  /** Returns false if the row does not exist. */
  delete(table: string, key: Key, options: EditOptions = {}): Promise<boolean> {
    return this.#edit(table, key, options, () => undefined)
  }

  async jobs(queue: string, options: JobListOptions & ReadOptions): Promise<ListedJob[]> {
    const { state, after, limit = PAGE_LENGTH.usual } = options
    const page = { state, after, limit: Math.min(limit, PAGE_LENGTH.max) }
    requireName(queue)
    return this.#read((scope) => listJobs(scope, queue, page), options)
  }

  /** Requeues a dead job. Returns false if there is none, or its id is in use by a newer job. */
  async retry(queue: string, id: string, options?: CallOptions): Promise<boolean> {
    const path = pathOf(requireName(queue), id)
    return this.write((transaction) => retryJob(transaction, path, this.#engine.now()), options)
  }

  /** Retries all dead jobs in batches, and returns how many it retried. */
  async retryAll(queue: string, options: BatchOptions = {}): Promise<number> {
    const dead = deadFolderOf(requireName(queue))
    return this.#forAll(
      startingWith(`${dead}/`),
      options,
      (path) => queue + path.slice(dead.length),
      (transaction, path) =>
        retryJob(transaction, queue + path.slice(dead.length), this.#engine.now()),
    )
  }

  /**
   * Removes a job, and reports whether it existed and was running. If a dead job and a newer job
   * have the same id, `state` selects which one to remove.
   */
  async cancel(
    queue: string,
    id: string,
    options: CallOptions & { readonly state?: JobState | undefined } = {},
  ): Promise<{ readonly existed: boolean; readonly wasRunning: boolean }> {
    const { state } = options
    const folders = [state !== 'dead' && queue, (state ?? 'dead') === 'dead' && deadFolderOf(queue)]
    const paths = folders.flatMap((folder) => (folder === false ? [] : pathOf(folder, id)))
    requireName(queue)
    return this.write(async (transaction) => {
      const [texts] = await Promise.all([
        transaction.run.allBefore(paths),
        rejectWrongKind(transaction, queue, 'table'),
      ])
      for (const path of paths) transaction.set(path, undefined)
      return {
        existed: texts.some((text) => text !== undefined),
        wasRunning: texts.some((text) => isRunningAt(parseJob(text), this.#engine.now())),
      }
    }, options)
  }

  /** Removes the jobs of a state, in batches. Returns their number. */
  async cancelAll(queue: string, state: JobState, options: BatchOptions = {}): Promise<number> {
    const spans = spansOfQueue(requireName(queue), this.#engine.now())
    if (!Object.hasOwn(spans, state))
      throw new TablesError('Invalid', 'expected waiting, delayed, running or dead', {
        table: queue,
      })
    const jobPathOf = (listed: string) => (state === 'dead' ? listed : parseTimer(listed).path)
    return this.#forAll(spans[state], options, jobPathOf, async (transaction, listed) => {
      const { path, date } = state === 'dead' ? { path: listed, date: '' } : parseTimer(listed)
      const text = await transaction.run.get(path)
      const isClaimed = parseJob(text).claim !== undefined
      // Check the job itself: its timer key may be stale, and running jobs are listed as delayed.
      const isInState =
        state === 'dead' ||
        (timerOf(path, text) === `${dueFolderOf(queue)}/${date}/${path}` &&
          (state === 'waiting' || isClaimed === (state === 'running')))
      if (isInState) transaction.set(path, undefined)
      return isInState
    })
  }

  crons(options?: ReadOptions): Promise<ListedCron[]> {
    return this.#read(({ transaction, now }) => listCrons(transaction, now()), options)
  }

  removeCron(name: string, options?: CallOptions): Promise<boolean> {
    return this.write((transaction) => removeCron(transaction, cronPathOf(name)), options)
  }

  indexes(options?: CallOptions): Promise<readonly StoredIndex[]> {
    return listIndexes(this.#engine, options)
  }

  /** Resolves when the indexes are filled. `onError` receives duplicates and unindexable rows. */
  async addIndexes(indexes: readonly IndexDefinition[], options?: CallOptions): Promise<void> {
    this.#declared.push(...indexes)
    try {
      for (let waits = 0; ; await this.#keeping().waitForIndex(waits++)) {
        const stored = await this.indexes(options)
        requireAddable(indexes, stored)
        const ready = stored.filter(({ state }) => state === 'ready')
        if (indexes.every((index) => ready.some((one) => isSameIndex(one, index)))) return
      }
    } finally {
      this.#declared.length = 0
    }
  }

  dropIndex(table: string, name: string, options?: CallOptions): Promise<boolean> {
    return setIndexStateAndWait(this.#keeping(), { table, name }, 'dropping', options)
  }

  verifyIndex(
    table: string,
    name: string,
    options?: VerifyOptions,
    onProgress?: (rowsAndEntries: number) => void,
  ): Promise<IndexReport> {
    return verifyIndex(this.#keeping(), { table, name }, options, onProgress)
  }

  write<R>(change: TransactionFunction<R>, options?: CallOptions): Promise<R> {
    return this.#keeping().write(change, options)
  }

  /** Waits for pending calls. The source stays open. */
  close(): Promise<void> {
    return this.#engine.close()
  }

  /** Starts index maintenance, since a write may need an index that no application is building. */
  #keeping(): Engine {
    if (!this.#isKeeping) void this.#keeper.follow(this.#declared)
    this.#isKeeping = true
    return this.#engine
  }

  #read<R>(query: (scope: TransactionScope) => Promise<R>, options?: ReadOptions): Promise<R> {
    return this.#engine.read((transaction) => {
      transaction.run.isReadOnly = true
      transaction.showsOverdue = true
      return query({ transaction, now: this.#engine.now, checkOptions() {}, warn() {} })
    }, options)
  }

  /** Replaces or deletes a row. Returns whether the row existed. */
  async #edit(
    table: string,
    key: Key,
    options: EditOptions,
    textAfter: (before: string | undefined) => string | undefined,
  ): Promise<boolean> {
    const [path, { ifRevision }] = [pathOf(requireName(table), key), options]
    return this.write(async (transaction) => {
      const [before] = await Promise.all([
        transaction.get(path),
        rejectWrongKind(transaction, table, 'queue'),
      ])
      // This also fails if an earlier write in the same commit set the row: it has no revision.
      if (ifRevision !== undefined && ifRevision !== transaction.run.reads.get(path)) {
        const since = before === undefined ? 'was deleted' : 'has changed'
        const what =
          ifRevision === 0 ? 'the row already exists' : `the row ${since} in the meantime`
        throw new RowChanged({ table, key }, what)
      }
      transaction.set(path, textAfter(before))
      return before !== undefined
    }, options)
  }

  /**
   * Calls `change` for each key in a range, in batches, and counts the true results. `jobPathOf`
   * maps each key to the job to prefetch.
   */
  async #forAll(
    all: Span,
    options: BatchOptions,
    jobPathOf: (path: string) => string,
    change: (transaction: Transaction, path: string) => Promise<boolean>,
  ): Promise<number> {
    const { limit: most = Number.POSITIVE_INFINITY } = options
    let done = 0
    if (most <= 0) return done
    const batches = inBatches(all, {
      call: (batch) => this.write(batch, options),
      async step(transaction, rows, batch) {
        const paths = rows.slice(0, Math.ceil(most - done)).map(([path]) => path)
        const { length } = await batch.fetch(transaction.run, paths.map(jobPathOf))
        return Promise.all(paths.slice(0, length).map((path) => change(transaction, path)))
      },
    })
    for await (const results of batches) {
      done += results.filter(Boolean).length
      options.onProgress?.(done)
      if (done >= most) break
    }
    return done
  }
}

/** A job with an expired claim is waiting, not running. */
export function isRunningAt({ claim, due = '' }: StoredJob, now: number): boolean {
  return claim !== undefined && due > dateOf(now)
}

export function requireName(name: string): string {
  if (typeof name === 'string' && NAME.test(name)) return name
  const message = `a name must have 1 to 64 letters, digits, _ and -, got ${JSON.stringify(name)}`
  throw new TablesError('Invalid', message)
}

export function requireAddable(
  indexes: readonly IndexDefinition[],
  stored: readonly StoredIndex[],
): void {
  const all = [...stored]
  for (const index of indexes) {
    const same = all.find((one) => isSameIndex(one, index))
    const clash = same === undefined ? null : definitionConflict(index, same)
    if (clash !== null) throw clash
    if (same !== undefined) continue
    if (!canAddIndex(all, index.table))
      throw indexError('TooLarge', index, `cannot be added: the limit is ${INDEXES_MAX} per table`)
    all.push({ ...index, state: 'filling' })
  }
}

/**
 * Throws if `name` is a table where a queue is expected, or vice versa. A row in a queue would
 * never run, and a job in a table would be unreadable.
 */
export async function rejectWrongKind(
  { run }: Transaction,
  name: string,
  wrong: Kind,
): Promise<void> {
  if ((await kindOf(run, name)) !== wrong) return
  const right = wrong === 'queue' ? 'table' : 'queue'
  throw new TablesError('Invalid', `this is a ${wrong}, not a ${right}`, { table: name })
}
