/**
 * Live queries. A query reruns when something it read has changed and a subscriber is waiting for a
 * result. Each `watch` call is one subscriber, and calls with the same `share` name share a query.
 */
import { inspect } from 'node:util'
import { onAbort } from '../../client/abort.js'
import type { WatchOptions } from '../api/api.js'
import { TablesError } from '../api/errors.js'
import type { TransactionRun } from '../commit/run.js'
import { folderOf, type Span } from '../format/paths.js'
import type { ChangeNotice, Listener } from '../store/feed.js'
import { Sleeper } from '../store/waiting.js'
import type { Engine } from './engine.js'
import type { Transaction, TransactionFunction } from './transaction.js'

/** If more changes than this arrive while a query runs, it reruns even if none affects it. */
const NOTICES_MAX = 1_000
/** A minimum revision that makes the query see every committed write. */
const NEWEST = Number.POSITIVE_INFINITY
/** The interval for rechecking the wall clock while waiting, since the clock may be adjusted. */
const CLOCK_MS = 1_000

interface Subscriber {
  /** The number of the query's first run after the subscriber joined. It gets no older result. */
  firstRun: number
  /** The number of the last result that the subscriber received. */
  shown: number
  isEnded: boolean
  /** Resolves the subscriber's pending `next`. */
  wake: (() => void) | null
  /** Unsubscribes from the query and the abort signal. */
  leave: (() => void) | null
}

interface Result {
  /** A version number. It increases whenever the query reads different data than last time. */
  readonly number: number
  /** The sequence number of the query execution that produced this result. */
  readonly run: number
  readonly value: unknown
}

export class LiveQueries {
  readonly #engine: Engine
  readonly #shared = new Map<string, LiveQuery>()
  readonly #subscribers = new Set<Subscriber>()
  #isClosed = false

  constructor(engine: Engine) {
    this.#engine = engine
  }

  watch<R>(queryOf: () => TransactionFunction<R>, options: WatchOptions): AsyncGenerator<R, void> {
    const subscriber: Subscriber = {
      firstRun: 0,
      shown: 0,
      isEnded: false,
      wake: null,
      leave: null,
    }
    const results = this.#results(subscriber, queryOf, options)
    // A generator queues `return` and `throw` behind a pending `next`, so end that wait first.
    const ending =
      <T, U>(method: (value: T) => U) =>
      (value: T): U => {
        end(subscriber)
        return method.call(results, value)
      }
    results.return = ending(results.return)
    results.throw = ending(results.throw)
    return results
  }

  close(): void {
    this.#isClosed = true
    for (const subscriber of this.#subscribers) end(subscriber)
  }

  async *#results<R>(
    subscriber: Subscriber,
    queryOf: () => TransactionFunction<R>,
    { signal, share }: WatchOptions,
  ): AsyncGenerator<R, void> {
    if (share !== undefined && (typeof share !== 'string' || share === ''))
      throw new TablesError('Invalid', `share must be the name of the query, got ${inspect(share)}`)
    if (signal?.aborted || this.#isClosed) return
    const forget = onAbort(signal, () => end(subscriber))
    subscriber.leave = forget
    try {
      const query = this.#queryFor(share, queryOf)
      query.add(subscriber)
      this.#subscribers.add(subscriber)
      subscriber.leave = () => {
        forget()
        this.#subscribers.delete(subscriber)
        query.remove(subscriber)
      }
      while (!subscriber.isEnded) {
        await query.next(subscriber)
        // Subscribers with the same name share one function, and therefore one result type.
        if (!subscriber.isEnded) yield query.take(subscriber) as R
      }
    } finally {
      end(subscriber)
    }
  }

  #queryFor(name: string | undefined, queryOf: () => TransactionFunction): LiveQuery {
    if (name === undefined) return new LiveQuery(this.#engine, queryOf(), () => {})
    const query =
      this.#shared.get(name) ??
      new LiveQuery(this.#engine, queryOf(), () => this.#shared.delete(name))
    this.#shared.set(name, query)
    return query
  }
}

function end(subscriber: Subscriber): void {
  if (subscriber.isEnded) return
  subscriber.isEnded = true
  subscriber.leave?.()
  subscriber.wake?.()
}

class LiveQuery {
  readonly #engine: Engine
  readonly #query: TransactionFunction
  readonly #stop = new AbortController()
  readonly #sleeper = new Sleeper()
  readonly #waiting = new Set<Subscriber>()
  /** The waiting subscribers that lack the latest result. This avoids scanning them all. */
  #behind = new Set<Subscriber>()
  /** The key prefixes (tables, indexes or queues) that this query has ever read. */
  readonly #folders = new Set<string>()
  #subscribers = 0
  #runs = 0
  #result: Result = { number: 0, run: 0, value: undefined }
  #failure: { readonly error: unknown } | null = null
  /** The query's last execution, with its read set. Null while it runs and buffers changes. */
  #last: TransactionRun | null = null
  readonly #buffered: ChangeNotice[] = []
  /** The revision that the query must see when it runs again, or 0 if its result is up to date. */
  #outdatedAt = 0
  /** The time at which the result changes without a write, because a delayed job becomes due. */
  #validUntil = Number.POSITIVE_INFINITY

  /** Listens for changes until the last subscriber leaves or a run fails, then calls `onEnd`. */
  constructor(engine: Engine, query: TransactionFunction, onEnd: () => void) {
    this.#engine = engine
    this.#query = query
    const release = engine.hold()
    engine.liveSleepers.add(this.#sleeper)
    this.#stop.signal.addEventListener('abort', () => {
      onEnd()
      release()
      engine.liveSleepers.delete(this.#sleeper)
      for (const folder of this.#folders) engine.feed.forget(folder, this.#listener)
      this.#sleeper.wake()
    })
  }

  /** Adds a subscriber and reruns the query, so that the subscriber sees its own earlier writes. */
  add(subscriber: Subscriber): void {
    subscriber.firstRun = this.#runs + 1
    this.#outdatedAt = NEWEST
    if (this.#subscribers++ === 0) void this.#follow()
  }

  remove(subscriber: Subscriber): void {
    this.#waiting.delete(subscriber)
    this.#behind.delete(subscriber)
    if (--this.#subscribers === 0) this.#stop.abort()
  }

  /** Resolves when `take` has a new result for the subscriber, or the subscriber has ended. */
  next(subscriber: Subscriber): Promise<void> {
    return new Promise((resolve) => {
      // If the query is already running again, deliver the previous result instead of waiting. The
      // running query can be blocked for as long as an outage lasts.
      const isRunning = this.#runs > this.#result.run
      const isNewest = isRunning || this.#outdatedAt === 0
      if (this.#failure !== null || (isNewest && this.#hasNewsFor(subscriber))) return resolve()
      subscriber.wake = resolve
      this.#waiting.add(subscriber)
      if (subscriber.shown !== this.#result.number) this.#behind.add(subscriber)
      if (this.#outdatedAt > 0) this.#sleeper.wake()
    })
  }

  take(subscriber: Subscriber): unknown {
    if (this.#failure !== null) throw this.#failure.error
    subscriber.shown = this.#result.number
    return this.#result.value
  }

  #hasNewsFor({ firstRun, shown }: Subscriber): boolean {
    return firstRun <= this.#result.run && shown !== this.#result.number
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stop
    const needsRun = () => this.#outdatedAt > 0 && this.#waiting.size > 0
    try {
      for (let last: TransactionRun | null = null; !signal.aborted;) {
        if (this.#engine.now() >= this.#validUntil) this.#outdatedAt ||= NEWEST
        if (needsRun()) last = await this.#run(last)
        const due = [...this.#behind].filter((subscriber) => this.#hasNewsFor(subscriber))
        if (due.length > 0) await this.#wake(due)
        else if (!needsRun() && !signal.aborted)
          await this.#sleeper.sleep(this.#sleepMs(), { ref: false })
      }
    } catch (error) {
      this.#failure = { error }
      this.#stop.abort()
      await this.#wake([...this.#waiting])
    }
  }

  #sleepMs(): number | undefined {
    if (this.#outdatedAt > 0 || this.#validUntil === Number.POSITIVE_INFINITY) return undefined
    return Math.min(CLOCK_MS, Math.max(1, this.#validUntil - this.#engine.now()))
  }

  async #run(before: TransactionRun | null): Promise<TransactionRun> {
    const { signal } = this.#stop
    const revision = this.#outdatedAt
    this.#runs++
    this.#last = null
    this.#outdatedAt = 0
    // Listen to the whole tables for now: the query may read new rows, which may change meanwhile.
    for (const folder of this.#folders) this.#engine.feed.listen(folder, this.#listener)
    const query = async (transaction: Transaction) => {
      transaction.validUntil = Number.POSITIVE_INFINITY
      const value = await this.#query(transaction)
      return { value, run: transaction.run, validUntil: transaction.validUntil }
    }
    const { value, run, validUntil } = await this.#engine.readLive(query, signal, revision)
    this.#validUntil = validUntil
    if (signal.aborted) return run
    this.#last = run
    for (const notice of this.#buffered.splice(0)) this.#listener(notice)
    this.#listenTo(run)
    const isNew = before === null || !run.hasReadTheSameAs(before)
    this.#result = { number: this.#result.number + Number(isNew), run: this.#runs, value }
    if (isNew) this.#behind = new Set(this.#waiting)
    return run
  }

  /** Narrows the subscription to the keys and key ranges that the query has read. */
  #listenTo({ reads, listings }: TransactionRun): void {
    const interests = new Map<string, (string | Span)[]>()
    for (const part of [...reads.keys(), ...listings]) {
      const folder = folderOf(typeof part === 'string' ? part : part.from)
      if (!interests.has(folder)) interests.set(folder, [])
      interests.get(folder)?.push(part)
      this.#folders.add(folder)
    }
    for (const folder of this.#folders)
      this.#engine.feed.listen(folder, this.#listener, interests.get(folder) ?? [])
  }

  /** Wakes subscribers in time slices, because each one runs application code on its result. */
  async #wake(subscribers: readonly Subscriber[]): Promise<void> {
    for (const subscriber of subscribers) {
      if (subscribers.length > 1) await this.#engine.nextSubscriber()
      this.#waiting.delete(subscriber)
      this.#behind.delete(subscriber)
      subscriber.wake?.()
    }
  }

  readonly #listener: Listener = (notice) => {
    if (this.#outdatedAt > 0) return
    const last = this.#last
    if (last === null && this.#buffered.length < NOTICES_MAX) this.#buffered.push(notice)
    else if (last === null || outdates(notice, last)) {
      // Rerun at the change's revision. The node that reported the change has it, so the read does
      // not need the leader's confirmation.
      this.#outdatedAt = last === null ? NEWEST : notice.revision
      this.#sleeper.wake()
    }
  }
}

function outdates({ path, revision }: ChangeNotice, run: TransactionRun): boolean {
  return revision > run.snapshot.revision && (path === null || run.hasRead(path))
}
