/** One execution of a transaction function on a snapshot: its read set, writes and outcome. */
import { RequestOp } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { hasKind, TablesError } from '../api/errors.js'
import { contains, type Span, successorOf, tableAndKeyOf } from '../format/paths.js'
import type { ByteBudget } from '../store/budget.js'
import type { TimeSlicer } from '../store/slices.js'
import type { Snapshot } from '../store/snapshot.js'
import type { Entry } from '../store/store.js'
import { AwaitTrackingPromise, afterMicrotasks, never } from '../store/waiting.js'
import type { Call } from './call.js'
import { SortedPaths } from './sorted-paths.js'

/**
 * etcd allows a Txn 128 operations per list and 1.5 MiB. These limits are lower, to leave room for
 * the bookkeeping keys that writer.ts and ticket-queue.ts add.
 */
export const OPERATIONS_MAX = 120
/** Nested Txns allow a commit to write more keys than OPERATIONS_MAX (group.ts). */
export const KEYS_MAX = 10_000
export const BYTES_MAX = 1_400_000
/** The maximum number of conditional operations (`TransactionRun.guarded`) in one commit. */
export const CONDITIONAL_OPERATIONS_MAX = 500
const GUARDED_BYTES_MAX = 700_000
/** Limits a transaction's reads, to stop a loop that polls a row: its snapshot never changes. */
const READS_MAX = 10_000
/** The number of rows that `convert` processes before it yields to other work. */
const ROWS_PER_STEP = 500
/** This many listings visit every write. Later ones search the sorted paths of the writes. */
const SCANNING_LISTINGS = 16
export const TRANSACTION_RULE =
  'a transaction may only await its own tables, and must have no side effects'
const UNAWAITED = 'the transaction returned with a pending read or `update`; await it first'

/** The value to store under each key. Undefined deletes the key. */
export type Writes = Map<string, string | undefined>

export type TransactionBody<R = unknown> = (run: TransactionRun) => Promise<R>

export type RunOutcome<R = unknown> =
  | { readonly type: 'Returned'; readonly value: R }
  | { readonly type: 'Threw'; readonly error: unknown }
  /** The library aborted the transaction, for example at a limit. The function did not throw. */
  | { readonly type: 'Failed'; readonly error: unknown }
  /** The store was unavailable for a read. */
  | { readonly type: 'Interrupted'; readonly error: unknown }

interface Listing extends Span {
  /** True if the commit checks that this key range has not changed. */
  readonly isCompared: boolean
  /** The key range was empty in the snapshot, so no deletion can affect it. */
  readonly isEmpty: boolean
}

interface Request {
  readonly send: (snapshot: Snapshot) => Promise<readonly Entry[]>
  entries?: readonly Entry[]
}

export interface PageOptions {
  readonly limit: number
  readonly reverse?: boolean
  readonly isCompared?: boolean
  /** Additional writes within the span, which the listing treats as the transaction's own. */
  readonly pending?: Writes | undefined
  /** A byte budget. The page ends early when it is exhausted. */
  readonly budget?: ByteBudget | undefined
}

export class TransactionRun {
  readonly snapshot: Snapshot
  /** The read set: the revision of each key read from the snapshot, or 0 if it was absent. */
  readonly reads = new Map<string, number>()
  readonly listings: Listing[] = []
  readonly writes: Writes = new Map()
  /**
   * Conditional operations (nested Txns), which cannot fail the commit. Operations with the same
   * name are identical, so a group commit keeps only one. Reads do not see their effects.
   */
  readonly guarded = new Map<string, { readonly operation: RequestOp; readonly bytes: number }>()
  isReadOnly = false
  /** True if the commit may use a full store's reserved space: it shrinks rows or is for a job. */
  freesSpace = false
  /** True if this commit must never use the space that a full store keeps in reserve. */
  needsSpace = false
  /** True if other processes attempt the same work, so a conflict means that the work is done. */
  isRace = false
  /** The transaction has called `peek`, whose reads the commit does not validate. */
  hasPeeked = false
  /** True if listings that the commit does not validate may come from a stale snapshot. */
  acceptsOldHints = false
  /** True until the transaction function settles, which may be after it was aborted. */
  isFunctionRunning = true
  /** The number of sequential rounds of reads. Concurrent reads count as one round. */
  steps = 0
  onStep: (() => void) | null = null
  readonly #slices: TimeSlicer
  readonly #call: Call
  /** The writes of the earlier transactions in the same group commit. */
  readonly #earlier: Writes
  readonly #requests: Request[] = []
  /** The values that the method `before` has read from the snapshot, by path. */
  readonly #texts: Writes = new Map()
  readonly #writeListeners: ((path: string) => void)[] = []
  #scansLeft = SCANNING_LISTINGS
  #writtenPaths: SortedPaths | undefined
  #end: ((outcome: RunOutcome<never>) => void) | null = null
  /** The error with which the library aborted this transaction. */
  #failure: TablesError | null = null
  /** The application's function has returned, so any further call comes from unawaited code. */
  #refusesCalls = false
  readonly #failedCalls: { call: AwaitTrackingPromise<unknown>; error: unknown }[] = []
  #openReads = 0
  #readsLeft = READS_MAX
  /** The key count and total length of the puts in `writes`. */
  #stored = { keys: 0, length: 0 }
  #guardedBytes = 0
  #lastPath: string | null = null

  constructor(snapshot: Snapshot, slices: TimeSlicer, call: Call, earlier: Writes = new Map()) {
    this.snapshot = snapshot
    this.#slices = slices
    this.#call = call
    this.#earlier = earlier
  }

  get conflicts(): number {
    return this.#call.conflicts
  }

  execute<R>(body: TransactionBody<R>): Promise<RunOutcome<R>> {
    return new Promise((resolve) => {
      const end = (outcome: RunOutcome<R>): void => {
        if (this.#end === null) return
        this.#end = null
        if (outcome.type !== 'Returned') for (const all of [this.writes, this.guarded]) all.clear()
        resolve(outcome)
      }
      this.#end = end
      const ended = (outcome: RunOutcome<R>): void => {
        this.isFunctionRunning = false
        end(outcome)
      }
      body(this).then(
        (value) => ended({ type: 'Returned', value }),
        (error) => ended({ type: 'Threw', error }),
      )
      this.#expectProgress()
    })
  }

  get(path: string): Promise<string | undefined> {
    if (!this.writes.has(path)) return this.before(path)
    return this.#read(path, async () => this.writes.get(path))
  }

  /** Returns the value that the path had before this transaction's own writes. */
  before(path: string): Promise<string | undefined> {
    return this.#read(path, async () => {
      if (this.#earlier.has(path)) return this.#earlier.get(path)
      const [entry] = await this.#fetch((snapshot) => snapshot.get(path))
      if (this.#end !== null) this.reads.set(path, entry?.revision ?? 0)
      this.#texts.set(path, entry?.text)
      return entry?.text
    })
  }

  /** Returns the values that the paths had before this transaction's writes. Counts as one read. */
  async allBefore(paths: readonly string[]): Promise<(string | undefined)[]> {
    const [first] = paths
    if (first === undefined) return []
    return this.#read(first, async () => {
      const stored = await this.#fetchAll(paths.filter((path) => !this.#earlier.has(path)))
      return paths.map((path) => {
        if (this.#earlier.has(path)) return this.#earlier.get(path)
        if (this.#end !== null) this.reads.set(path, stored.get(path)?.revision ?? 0)
        return stored.get(path)?.text
      })
    })
  }

  /** Returns the paths' values from before this transaction, or null unless all are cached. */
  knownBefore(paths: readonly string[]): (string | undefined)[] | null {
    const texts = this.#texts
    return paths.every((path) => texts.has(path)) ? paths.map((path) => texts.get(path)) : null
  }

  /** Reads the snapshot without recording the read, so commits and live queries ignore it. */
  peek<T>(path: string, read: (snapshot: Snapshot) => Promise<T>): Promise<T> {
    this.hasPeeked = true
    return this.#read(path, () => read(this.snapshot))
  }

  count(span: Span, pending?: Writes): Promise<number> {
    return this.#read(span.from, async () => {
      if (span.from >= span.to) return 0
      const written = this.#writtenIn(span, { pending })
      const [[counted], replaced] = await Promise.all([
        this.#fetch((snapshot) => snapshot.count(span)),
        this.#fetchAll([...written.keys()]),
      ])
      if (this.#end !== null) this.listings.push({ ...span, isCompared: true, isEmpty: false })
      const puts = [...written.values()].filter((text) => text !== undefined)
      return Number(counted?.text) - replaced.size + puts.length
    })
  }

  list(span: Span, page: PageOptions): Promise<[path: string, text: string][]> {
    const { limit, reverse = false, isCompared = true, budget } = page
    return this.#read(span.from, async () => {
      if (limit === 0 || span.from >= span.to) return []
      const written = this.#writtenIn(span, page)
      const deletions = [...written.values()].filter((text) => text === undefined).length
      const entries = await this.#fetch((snapshot) =>
        snapshot.list(span, limit + deletions, reverse, budget),
      )
      let rows = entries.map(({ path, text }): [string, string] => [path, text])
      if (written.size > 0) {
        rows = rows.filter(([path]) => !written.has(path))
        const end = budget?.isSpent ? entries.at(-1)?.path : undefined
        const isUnread = (path: string) => end !== undefined && (reverse ? path < end : path > end)
        for (const [path, text] of written)
          if (text !== undefined && !isUnread(path)) rows.push([path, text])
        rows = rows.sort(([a], [b]) => (a < b === reverse ? 1 : -1)).slice(0, limit)
      }
      // Keys after the last row of a full page cannot affect the page, so do not validate them.
      const [last] = rows[limit - 1] ?? []
      const cut = last === undefined ? {} : reverse ? { from: last } : { to: successorOf(last) }
      if (this.#end !== null)
        this.listings.push({ ...span, ...cut, isCompared, isEmpty: entries.length === 0 })
      return rows
    })
  }

  /** Like `Array.map`, but yields periodically so that it does not block the event loop. */
  async convert<T, U>(items: readonly T[], convert: (item: T) => U): Promise<U[]> {
    const results: U[] = []
    for (const item of items)
      if (results.push(convert(item)) % ROWS_PER_STEP === 0)
        await this.#waitFor(this.#slices.next())
    return results
  }

  /**
   * Buffers a write, or a deletion if `text` is undefined. It rejects an oversized transaction
   * early, with approximate sizes. `CommitGroup.add` does the exact check.
   */
  set(path: string, text: string | undefined): void {
    if (!this.#use(path)) return
    if (this.isReadOnly) throw this.#fail('Invalid', 'a read cannot write')
    const [stored, old] = [this.#stored, this.writes.get(path)]
    stored.keys += Number(text !== undefined) - Number(old !== undefined)
    stored.length += (text?.length ?? 0) - (old?.length ?? 0)
    this.writes.set(path, text)
    for (const listener of this.#writeListeners) listener(path)
    const over = (what: string, limit: number) =>
      this.#fail(
        'TooLarge',
        `the transaction ${what}, and the limit is ${limit}`,
        [...this.writes.keys()][0],
      )
    if (stored.keys > KEYS_MAX) throw over(`writes at least ${stored.keys} keys`, KEYS_MAX)
    if (stored.length > BYTES_MAX) throw over(`has at least ${stored.length} bytes`, BYTES_MAX)
    // Limit deletions too. Even deleting an absent row, which writes nothing, costs a read.
    if (this.writes.size - stored.keys > KEYS_MAX)
      throw over(`deletes over ${KEYS_MAX} keys`, KEYS_MAX)
  }

  /** Calls the listener with each written path: now, and whenever its write changes. */
  followWrites(listener: (path: string) => void): void {
    for (const path of this.writes.keys()) listener(path)
    this.#writeListeners.push(listener)
  }

  /** Adds a conditional operation. Returns false if it would exceed the count or byte limit. */
  addOperation(name: string, operation: RequestOp): boolean {
    const bytes = RequestOp.encode(operation).finish().length
    if (
      this.guarded.size === CONDITIONAL_OPERATIONS_MAX ||
      this.#guardedBytes + bytes > GUARDED_BYTES_MAX
    )
      return false
    this.guarded.set(name, { operation, bytes })
    this.#guardedBytes += bytes
    return true
  }

  /** Aborts the transaction with this error. Never settles, so the awaiting function stops. */
  stop(error: unknown): Promise<never> {
    return this.#waitFor(Promise.reject(error))
  }

  /** Starts all recorded reads on another snapshot, so that a re-execution finds them cached. */
  prefetch(snapshot: Snapshot): void {
    if (snapshot.isDirect) return
    for (const { send } of this.#requests) send(snapshot).catch(() => {})
  }

  /**
   * True if both executions read the same data. Compares values as well as revisions, because after
   * a restore the same revision may hold another value.
   */
  hasReadTheSameAs(other: TransactionRun): boolean {
    const isSame = (a: Entry, b: Entry | undefined) =>
      a.revision === b?.revision && a.path === b.path && a.text === b.text
    return (
      this.#requests.length === other.#requests.length &&
      this.#requests.every(({ entries = [] }, nth) => {
        const others = other.#requests[nth]?.entries ?? []
        return entries.length === others.length && entries.every((a, at) => isSame(a, others[at]))
      })
    )
  }

  hasRead(path: string): boolean {
    return this.reads.has(path) || this.listings.some((span) => contains(span, path))
  }

  /** Fails the transaction if a read is pending: writes after a missing `await` would be lost. */
  requireNoOpenRead(): void {
    if (this.#openReads > 0) throw this.#fail('Invalid', UNAWAITED)
  }

  /**
   * Awaits the application's function, and fails the transaction if it left unawaited work.
   * Checking only for pending reads would miss this late write:
   * 1. The function sets a row, and updates it without `await`. That read completes immediately.
   * 2. The function returns, and the update writes a few microtasks later.
   */
  async requireNoLateCall<R>(returned: R | Promise<R>): Promise<R> {
    const result = await returned
    this.#refusesCalls = true
    this.requireNoOpenRead()
    await this.#waitFor(new Promise<void>(afterMicrotasks))
    this.#refusesCalls = false
    // Allow for the library's own remaining reads: at most one per key, to check unique indexes.
    this.#readsLeft += KEYS_MAX
    for (const { call, error } of this.#failedCalls.splice(0)) if (!call.isAwaited) throw error
    return result
  }

  /** Tracks an async write. If it fails and was never awaited, the transaction gets its error. */
  trackWrite<T>(work: Promise<T>): Promise<T> {
    if (this.#end === null || this.isReadOnly) return work
    const call: AwaitTrackingPromise<T> = new AwaitTrackingPromise((resolve, reject) =>
      work.then(resolve, (error) => {
        call.onRejection(() => this.#failedCalls.push({ call, error }))
        reject(error)
      }),
    )
    return call
  }

  /**
   * Returns false once the transaction has ended. A call that arrives after the transaction
   * function has returned fails the transaction.
   */
  acceptsCall(path: string): boolean {
    if (this.#refusesCalls && this.#end !== null) this.#fail('Invalid', UNAWAITED, path)
    return this.#end !== null
  }

  /** Runs a function and discards its writes and its outcome. */
  async dryRun(work: () => Promise<unknown>): Promise<void> {
    const before = [...this.writes]
    await work().then(
      () => this.requireNoOpenRead(),
      () => {},
    )
    if (this.#end === null) return never()
    for (const path of this.writes.keys())
      for (const listener of this.#writeListeners) listener(path)
    this.writes.clear()
    this.#stored = { keys: 0, length: 0 }
    for (const [path, text] of before) this.set(path, text)
    this.#readsLeft = READS_MAX
  }

  /** Returns the writes in a span, up to the `limit` first puts if that saves work. */
  #writtenIn(span: Span, page: Partial<PageOptions>): Writes {
    const { limit = Number.POSITIVE_INFINITY, reverse = false, pending } = page
    const written: Writes = new Map()
    if (this.#scansLeft-- > 0) {
      for (const writes of [this.#earlier, this.writes])
        for (const path of writes.keys())
          if (contains(span, path)) written.set(path, writes.get(path))
    } else {
      let puts = 0
      for (const path of this.#sortedPaths().within(span, reverse)) {
        const writes = this.writes.has(path) ? this.writes : this.#earlier
        if (writes.has(path)) written.set(path, writes.get(path))
        if (writes.get(path) !== undefined && !pending?.has(path) && ++puts >= limit) break
      }
    }
    for (const [path, text] of pending ?? []) written.set(path, text)
    return written
  }

  #sortedPaths(): SortedPaths {
    if (this.#writtenPaths !== undefined) return this.#writtenPaths
    const paths = new SortedPaths()
    for (const path of this.#earlier.keys()) paths.add(path)
    this.followWrites((path) => paths.add(path))
    this.#writtenPaths = paths
    return paths
  }

  async #fetchAll(paths: readonly string[]): Promise<Map<string, Entry>> {
    const entries = await this.#fetch((snapshot) => snapshot.getAll(paths))
    return new Map(entries.map((entry) => [entry.path, entry]))
  }

  async #fetch(send: Request['send']): Promise<readonly Entry[]> {
    const request: Request = { send }
    this.#requests.push(request)
    request.entries = await send(this.snapshot)
    // One response can resume hundreds of functions, so spread them over time slices.
    await this.#slices.next()
    return request.entries
  }

  #read<T>(path: string, fetch: () => Promise<T>): Promise<T> {
    if (!this.#use(path)) return never()
    if (this.#readsLeft-- === 0)
      throw this.#fail('TooLarge', `the function reads more than ${READS_MAX} times`)
    if (this.#openReads === 0) this.steps++
    this.onStep?.()
    return this.#waitFor(fetch())
  }

  /**
   * Waits for a read. If the read fails, the transaction is aborted and the promise never settles.
   * Otherwise the application could catch the error, treat the row as absent, and commit.
   */
  #waitFor<T>(read: Promise<T>): Promise<T> {
    this.#openReads++
    return new Promise((resolve) => {
      read.then(
        (result) => {
          this.#openReads--
          if (this.#call.isOver) this.#end?.({ type: 'Interrupted', error: this.#call.lastError })
          this.#expectProgress()
          if (this.#end !== null) resolve(result)
        },
        (error) => {
          this.#end?.({ type: hasKind(error, 'Unavailable') ? 'Interrupted' : 'Failed', error })
        },
      )
    })
  }

  /**
   * Checks that the transaction is still usable. If its function has already returned, this returns
   * false instead of throwing, which would cause an unhandled rejection.
   */
  #use(path: string): boolean {
    if (this.#refusesCalls) return this.acceptsCall(path)
    if (this.#failure !== null) throw this.#failure
    if (this.#end === null)
      throw new TablesError(
        'Invalid',
        `the transaction has ended: ${TRANSACTION_RULE}`,
        tableAndKeyOf(path),
      )
    this.#lastPath = path
    return true
  }

  /**
   * Fails the transaction if its function awaits anything but a read, since it would block the
   * process's other writes. The check runs before any I/O completes, so it is deterministic.
   */
  #expectProgress(): void {
    if (this.#openReads > 0 || this.#end === null) return
    afterMicrotasks(() => {
      if (this.#openReads === 0 && this.#end !== null)
        this.#fail('Invalid', `the function hangs: ${TRANSACTION_RULE}`)
    })
  }

  #fail(kind: 'Invalid' | 'TooLarge', message: string, path = this.#lastPath): TablesError {
    const place = path === null ? {} : tableAndKeyOf(path)
    this.#failure = new TablesError(kind, message, place)
    this.#end?.({ type: 'Failed', error: this.#failure })
    return this.#failure
  }
}
