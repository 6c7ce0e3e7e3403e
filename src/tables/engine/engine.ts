/** Runs reads and writes to completion, retrying after outages and after deleting expired rows. */
import type { CallOptions, ReadOptions } from '../api/api.js'
import { hasKind, messageOf, TablesError, withCallerStack } from '../api/errors.js'
import { type LaneName, OVERLOADED } from '../commit/backlog.js'
import { Call, TIMEOUT_MS } from '../commit/call.js'
import { CommitQueue } from '../commit/commit-queue.js'
import { type RunOutcome, type TransactionBody, TransactionRun } from '../commit/run.js'
import { TicketQueue } from '../commit/ticket-queue.js'
import type { IndexDefinition } from '../format/catalog.js'
import { tableAndKeyOf } from '../format/paths.js'
import { parseTimer } from '../format/timers.js'
import { ChangeFeed } from '../store/feed.js'
import { TimeSlicer } from '../store/slices.js'
import { Snapshot } from '../store/snapshot.js'
import { isFull, type Store } from '../store/store.js'
import { nextTurn, pause, Sleeper } from '../store/waiting.js'
import { deleteExpiredRows, EXPIRIES_MAX } from './expiry.js'
import { IndexNotReady } from './indexing.js'
import { ExpiredRows, Transaction, type TransactionFunction } from './transaction.js'

const SLICE_MS = 4

type ReadKind = 'linearizable' | 'stale' | 'live'

interface Owner {
  readonly now: () => number
  readonly onError: (error: Error) => void
  /** True if no other instance shares the store, so due jobs and expiries need no random delay. */
  readonly isAlone: boolean
  /** Resolves when a call that needs an unfinished index should retry. `waits` counts retries. */
  readonly waitForIndex: (waits: number, unchecked?: IndexDefinition) => Promise<void>
}

export class Engine {
  readonly feed: ChangeFeed
  readonly now: Owner['now']
  readonly onError: Owner['onError']
  readonly isAlone: boolean
  readonly waitForIndex: Owner['waitForIndex']
  /** The sleeping live queries. Tests that set the clock wake them. */
  readonly liveSleepers = new Set<Sleeper>()
  openCalls = 0
  readonly #store: Store
  readonly #queue: CommitQueue
  /** A separate queue for renewing and ending job claims, which must not wait for other writes. */
  readonly #claimQueue: CommitQueue
  /** Live queries get separate time slices, because hundreds of them can wake at once. */
  readonly #slices = { calls: new TimeSlicer(SLICE_MS), live: new TimeSlicer(SLICE_MS) }
  readonly #closing = new Sleeper()
  readonly #closed = new AbortController()
  /** The latest snapshot of each kind. New reads share it until it starts to read the store. */
  readonly #snapshots: { [of in ReadKind]?: Snapshot } = {}
  #refusal: Promise<never> | null = null

  constructor(store: Store, { now, onError, isAlone, waitForIndex }: Owner) {
    this.feed = new ChangeFeed(store)
    this.now = now
    this.onError = onError
    this.isAlone = isAlone
    this.waitForIndex = waitForIndex
    this.#store = store
    this.#queue = new CommitQueue(store, new TicketQueue(store, this.feed))
    this.#claimQueue = new CommitQueue(store, null)
  }

  get roundTripMs(): number {
    return this.#store.roundTripMs
  }

  get counters(): Store['counters'] {
    return this.#store.counters
  }

  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /**
   * Admission control: returns null to admit a write, or else a promise that rejects. Rejections in
   * one event loop turn share an error, since creating the error is most of their cost. They are
   * deferred to the next turn, because a caller that retries immediately would starve the commits.
   */
  refusal({ timeoutMs = TIMEOUT_MS }: CallOptions): Promise<never> | null {
    const message = timeoutMs > 0 ? this.#queue.backlog.refusal(timeoutMs) : null
    if (message === null) return null
    this.#refusal ??= nextTurn().then(() => {
      this.#refusal = null
      throw new TablesError('Unavailable', message)
    })
    return this.#refusal.then()
  }

  write<R>(
    change: TransactionFunction<R>,
    options: CallOptions = {},
    lane: LaneName = 'calls',
  ): Promise<R> {
    return this.#call(change, options, (call, body) => this.#queue.write(call, body, lane), true)
  }

  /** An internal write. It retries through outages until the signal is aborted. */
  background<R>(
    lane: LaneName | 'claims',
    signal: AbortSignal,
    change: TransactionFunction<R>,
  ): Promise<R> {
    return this.#call(change, { signal, timeoutMs: Number.POSITIVE_INFINITY }, (call, body) =>
      lane === 'claims'
        ? this.#claimQueue.write(call, body, 'jobs')
        : this.#queue.write(call, body, lane),
    )
  }

  /** Keeps the tables connected and the process alive until the returned function is called. */
  hold(): () => void {
    return this.#store.source.hold?.() ?? (() => {})
  }

  /** An internal read. It retries through outages until the signal is aborted. */
  backgroundRead<R>(signal: AbortSignal, query: TransactionFunction<R>): Promise<R> {
    const slices = this.#slices.calls
    return this.#call(
      query,
      { signal, timeoutMs: Number.POSITIVE_INFINITY },
      async (call, body) => {
        await slices.next()
        const snapshot = new Snapshot(this.#store, slices)
        snapshot.endsAt = performance.now() + TIMEOUT_MS
        snapshot.begin()
        return new TransactionRun(snapshot, slices, call).execute(body)
      },
    )
  }

  read<R>(query: TransactionFunction<R>, options: ReadOptions = {}): Promise<R> {
    const kind = options.consistency === 'stale' ? 'stale' : 'linearizable'
    const slices = this.#slices.calls
    const attempt = async (call: Call, body: TransactionBody<R>) => {
      // Yield first, so that reads that start together share a snapshot.
      await slices.next()
      const snapshot = this.#snapshotFor(kind, slices, call)
      snapshot.begin()
      return new TransactionRun(snapshot, slices, call).execute(body)
    }
    return this.#call(query, options, attempt, true)
  }

  /**
   * Runs a live query at `revision` or later; Infinity requires a linearizable read. The snapshot
   * is taken in the next event loop turn, so that queries woken by one change share their reads.
   */
  readLive<R>(query: TransactionFunction<R>, signal: AbortSignal, revision: number): Promise<R> {
    const slices = this.#slices.live
    const attempt = async (call: Call, body: TransactionBody<R>) => {
      await slices.next()
      const isFirst = this.#snapshots.live?.hasBegun !== false
      const snapshot = this.#snapshotFor('live', slices, call)
      snapshot.revisionMin = Math.max(isFirst ? 0 : snapshot.revisionMin, revision)
      return new TransactionRun(snapshot, slices, call).execute(body)
    }
    return this.#call(query, { signal, timeoutMs: Number.POSITIVE_INFINITY }, attempt, true)
  }

  /** Resolves when the next subscriber of a live query may be given its result. */
  nextSubscriber(): Promise<void> {
    return this.#slices.live.next()
  }

  /** True if a commit would not have to wait for another process's turn. */
  get isUncontended(): boolean {
    return !this.#queue.isContended
  }

  /** Reports an error of background work. Outages are not reported, since the work is retried. */
  readonly report = (error: unknown): void => {
    if (error instanceof Error && !hasKind(error, 'Unavailable', 'Indeterminate', 'Closed'))
      this.onError(error)
  }

  async close(): Promise<void> {
    this.#closed.abort(new TablesError('Closed', 'the tables are closed'))
    if (this.openCalls > 0) await this.#closing.sleep()
    this.feed.close()
  }

  #snapshotFor(kind: ReadKind, slices: TimeSlicer, call: Call): Snapshot {
    let snapshot = this.#snapshots[kind]
    if (snapshot?.hasBegun !== false) snapshot = new Snapshot(this.#store, slices, kind === 'stale')
    this.#snapshots[kind] = snapshot
    snapshot.endsAt = Math.max(snapshot.endsAt, call.endsAt)
    return snapshot
  }

  async #call<R>(
    change: TransactionFunction<R>,
    options: CallOptions,
    attempt: (call: Call, body: TransactionBody<R>) => Promise<RunOutcome<R>>,
    isFromApplication = false,
  ): Promise<R> {
    if (this.closed.aborted) throw new TablesError('Closed', 'the tables are closed')
    const body = Transaction.body(change, this.now())
    let thrown: unknown
    const release = isFromApplication ? this.hold() : null
    this.openCalls++
    try {
      return await Call.within(options, async (call) => {
        for (let failures = 0; !call.isOver;) {
          const outcome = await attempt(call, body)
          if (outcome.type === 'Returned') return outcome.value
          const { type, error } = outcome
          if (type === 'Threw') thrown = error
          if (error instanceof ExpiredRows) await this.#expire(call, error.timers)
          else if (error instanceof IndexNotReady) {
            call.failed(error)
            await this.waitForIndex(failures++, error.unchecked)
          } else if (type !== 'Interrupted') throw error
          else if (!call.isOver) {
            call.failed(error)
            await pause(failures++)
          }
        }
        throw call.lastError
      })
    } catch (error) {
      if (!(error instanceof TablesError) || error === options.signal?.reason) throw error
      // Skip the stack trace. Thousands of them would take CPU time from an overloaded process.
      if (error.message === OVERLOADED) throw error
      throw withCallerStack(error, error === thrown)
    } finally {
      release?.()
      if (--this.openCalls === 0) this.#closing.wake()
    }
  }

  /** Deletes expired rows in separate writes, which cannot make `call` indeterminate. */
  async #expire(call: Call, timers: readonly string[]): Promise<void> {
    call.failed(new Error('expired rows have to be deleted first'))
    for (let at = 0; at < timers.length && !call.isOver;) {
      const change = (transaction: Transaction) =>
        deleteExpiredRows(transaction, timers.slice(at, at + EXPIRIES_MAX))
      try {
        at += await this.#call(change, {}, (own, body) => this.#queue.write(own, body, 'expiry'))
      } catch (cause) {
        if (hasKind(cause, 'Refused')) {
          const why = isFull(cause) ? `the store is full: ${messageOf(cause)}` : messageOf(cause)
          const about = { ...tableAndKeyOf(parseTimer(timers[at] ?? '').path), cause }
          throw new TablesError(
            'Refused',
            `the row has expired, and cannot be deleted: ${why}`,
            about,
          )
        }
        if (!hasKind(cause, 'Unavailable', 'Indeterminate')) throw cause
        call.failed(cause)
        return pause(1)
      }
    }
  }
}
