/** Runs transactions to their end: through outages, conflicts and overdue rows. */
import type { CallOptions, ReadOptions } from '../api/api.js'
import { forCaller, hasKind, messageOf, TablesError } from '../api/errors.js'
import { type LaneName, OVERLOADED } from '../commit/backlog.js'
import { Call, TIMEOUT_MS } from '../commit/call.js'
import { CommitQueue } from '../commit/commit-queue.js'
import { type Body, type Outcome, Run } from '../commit/run.js'
import { TicketQueue } from '../commit/ticket-queue.js'
import { placeOf } from '../format/paths.js'
import { parseTimer } from '../format/timers.js'
import { Feed } from '../store/feed.js'
import { Slices } from '../store/slices.js'
import { Snapshot } from '../store/snapshot.js'
import { isFull, type Store } from '../store/store.js'
import { nextTurn, pause, Sleeper } from '../store/waiting.js'
import { EXPIRIES_MAX, expire } from './expiry.js'
import { Unready } from './indexing.js'
import { type Change, Overdue, Transaction } from './transaction.js'

const SLICE_MS = 4

type ReadKind = 'linearizable' | 'stale' | 'live'

/** What the owner of an engine gives it. */
interface Owner {
  /** The wall clock, in ms. */
  readonly now: () => number
  /** Takes the errors that have no caller. */
  readonly onError: (error: Error) => void
  /** No other instance has this store, so nothing is left to others. */
  readonly isAlone: boolean
  /** Resolves when a call that needs an index should try again. It has waited so often before. */
  readonly waitForIndex: (waits: number) => Promise<void>
}

export class Engine {
  readonly feed: Feed
  readonly now: Owner['now']
  readonly onError: Owner['onError']
  readonly isAlone: boolean
  readonly waitForIndex: Owner['waitForIndex']
  /** Of the live queries. An owner that sets the clock wakes them. */
  readonly liveSleepers = new Set<Sleeper>()
  openCalls = 0
  readonly #store: Store
  readonly #queue: CommitQueue
  /** For renewals and ends of jobs, which must wait for nothing else. */
  readonly #claimQueue: CommitQueue
  /** Live queries have their own, as hundreds of them wake at once. */
  readonly #slices = { calls: new Slices(SLICE_MS), live: new Slices(SLICE_MS) }
  readonly #closing = new Sleeper()
  readonly #closed = new AbortController()
  /** Each is shared by the reads that come before it has begun. */
  readonly #snapshots: { [of in ReadKind]?: Snapshot } = {}
  #refusal: Promise<never> | null = null

  constructor(store: Store, { now, onError, isAlone, waitForIndex }: Owner) {
    this.feed = new Feed(store)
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
   * Returns null if a write may wait in the line. All refusals of a turn share one error, since
   * making it is most of their cost. It comes in the next turn, or a caller that tries
   * again at once would never let a commit happen.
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

  write<R>(change: Change<R>, options: CallOptions = {}, lane: LaneName = 'calls'): Promise<R> {
    return this.#call(change, options, (call, body) => this.#queue.write(call, body, lane), true)
  }

  /** A write of the tables themselves. It waits through outages, until the signal is aborted. */
  background<R>(lane: LaneName | 'claims', signal: AbortSignal, change: Change<R>): Promise<R> {
    return this.#call(change, { signal, timeoutMs: Number.POSITIVE_INFINITY }, (call, body) =>
      lane === 'claims'
        ? this.#claimQueue.write(call, body, 'jobs')
        : this.#queue.write(call, body, lane),
    )
  }

  /** The program uses the tables until it calls the result: they open, and keep the process from ending. */
  hold(): () => void {
    return this.#store.source.hold?.() ?? (() => {})
  }

  /** A read of the tables themselves. It waits through outages, until the signal is aborted. */
  backgroundRead<R>(signal: AbortSignal, query: Change<R>): Promise<R> {
    const slices = this.#slices.calls
    return this.#call(
      query,
      { signal, timeoutMs: Number.POSITIVE_INFINITY },
      async (call, body) => {
        await slices.next()
        const snapshot = new Snapshot(this.#store, slices)
        snapshot.endsAt = performance.now() + TIMEOUT_MS
        snapshot.begin()
        return new Run(snapshot, slices, call).execute(body)
      },
    )
  }

  read<R>(query: Change<R>, options: ReadOptions = {}): Promise<R> {
    const kind = options.consistency === 'stale' ? 'stale' : 'linearizable'
    const slices = this.#slices.calls
    const attempt = async (call: Call, body: Body<R>) => {
      // Reads that begin one after the other gather here, and then share a snapshot.
      await slices.next()
      const snapshot = this.#snapshotFor(kind, slices, call)
      snapshot.begin()
      return new Run(snapshot, slices, call).execute(body)
    }
    return this.#call(query, options, attempt, true)
  }

  /**
   * A run of a live query. It sees at least this revision, and with infinity all that is committed.
   * Its snapshot begins in the next turn, so that the queries of one change share their lists.
   */
  readLive<R>(query: Change<R>, signal: AbortSignal, revision: number): Promise<R> {
    const slices = this.#slices.live
    const attempt = async (call: Call, body: Body<R>) => {
      await slices.next()
      const isFirst = this.#snapshots.live?.hasBegun !== false
      const snapshot = this.#snapshotFor('live', slices, call)
      snapshot.revisionMin = Math.max(isFirst ? 0 : snapshot.revisionMin, revision)
      return new Run(snapshot, slices, call).execute(body)
    }
    return this.#call(query, { signal, timeoutMs: Number.POSITIVE_INFINITY }, attempt, true)
  }

  /** Resolves when the viewer of a live query may get its result, and do its work. */
  nextViewer(): Promise<void> {
    return this.#slices.live.next()
  }

  /** Whether a commit of jobs would wait for no other process. */
  get isUncontended(): boolean {
    return !this.#queue.isContended
  }

  /** For work in the background, which is tried again. An outage is not worth a report. */
  readonly report = (error: unknown): void => {
    if (error instanceof Error && !hasKind(error, 'Unavailable', 'Indeterminate', 'Closed'))
      this.onError(error)
  }

  async close(): Promise<void> {
    this.#closed.abort(new TablesError('Closed', 'the tables are closed'))
    if (this.openCalls > 0) await this.#closing.sleep()
    this.feed.close()
  }

  #snapshotFor(kind: ReadKind, slices: Slices, call: Call): Snapshot {
    let snapshot = this.#snapshots[kind]
    if (snapshot?.hasBegun !== false) snapshot = new Snapshot(this.#store, slices, kind === 'stale')
    this.#snapshots[kind] = snapshot
    snapshot.endsAt = Math.max(snapshot.endsAt, call.endsAt)
    return snapshot
  }

  async #call<R>(
    change: Change<R>,
    options: CallOptions,
    attempt: (call: Call, body: Body<R>) => Promise<Outcome<R>>,
    isOfProgram = false,
  ): Promise<R> {
    if (this.closed.aborted) throw new TablesError('Closed', 'the tables are closed')
    const body = Transaction.body(change, this.now())
    let thrown: unknown
    const release = isOfProgram ? this.hold() : null
    this.openCalls++
    try {
      return await Call.within(options, async (call) => {
        for (let failures = 0; !call.isOver; ) {
          const outcome = await attempt(call, body)
          if (outcome.type === 'Returned') return outcome.value
          const { type, error } = outcome
          if (type === 'Threw') thrown = error
          if (error instanceof Overdue) await this.#expire(call, error.timers)
          else if (error instanceof Unready) {
            call.failed(error)
            await this.waitForIndex(failures++)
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
      // Thousands of stacks would take the time that an overloaded process needs for its commits.
      if (error.message === OVERLOADED) throw error
      throw forCaller(error, error === thrown)
    } finally {
      release?.()
      if (--this.openCalls === 0) this.#closing.wake()
    }
  }

  /** The deletions are calls of their own, since they cannot make the caller's indeterminate. */
  async #expire(call: Call, timers: readonly string[]): Promise<void> {
    call.failed(new Error('expired rows have to be deleted first'))
    for (let at = 0; at < timers.length && !call.isOver; ) {
      const change = (transaction: Transaction) =>
        expire(transaction, timers.slice(at, at + EXPIRIES_MAX))
      try {
        at += await this.#call(change, {}, (own, body) => this.#queue.write(own, body, 'expiry'))
      } catch (cause) {
        if (hasKind(cause, 'Refused')) {
          const why = isFull(cause) ? `the store is full: ${messageOf(cause)}` : messageOf(cause)
          const about = { ...placeOf(parseTimer(timers[at] ?? '').path), cause }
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
