/** Runs transactions to their end: through outages, conflicts and overdue rows. */
import type { CallOptions, ReadOptions } from './api.js'
import { Call } from './call.js'
import { hasKind, TablesError } from './errors.js'
import { Feed } from './feed.js'
import { Line } from './line.js'
import { type Body, type Outcome, Run } from './run.js'
import { Snapshot } from './snapshot.js'
import type { Store } from './store.js'
import { isOverdue } from './timers.js'
import { type Change, Overdue, Transaction } from './transaction.js'
import { pause, Sleeper } from './waiting.js'

/** So many rows or jobs fit into one transaction, with their timers and marks. */
export const BATCH_MAX = 36

export class Engine {
  readonly feed: Feed
  /** The wall clock, in ms. */
  readonly now: () => number
  /** Takes the errors that have no caller. */
  readonly onError: (error: Error) => void
  openCalls = 0
  readonly #store: Store
  readonly #line: Line
  readonly #closing = new Sleeper()
  /** Shared by the reads that begin before its first request. */
  #snapshot: Snapshot | null = null
  #isClosed = false

  constructor(store: Store, now: Engine['now'], onError: Engine['onError']) {
    this.feed = new Feed(store)
    this.now = now
    this.onError = onError
    this.#store = store
    this.#line = new Line(store, this.feed)
  }

  write<R>(change: Change<R>, options: CallOptions = {}): Promise<R> {
    return this.#call(change, options, (call, body) => this.#line.write(call, body))
  }

  read<R>(query: Change<R>, options: ReadOptions = {}): Promise<R> {
    const isStale = options.consistency === 'stale'
    return this.#call(query, options, (call, body) => {
      if (this.#snapshot?.hasBegun !== false) this.#snapshot = new Snapshot(this.#store)
      const snapshot = isStale ? new Snapshot(this.#store, true) : this.#snapshot
      snapshot.endsAt = Math.max(snapshot.endsAt, call.endsAt)
      return new Run(snapshot).execute(body)
    })
  }

  /** For work in the background, which is tried again. An outage is not worth a report. */
  readonly report = (error: unknown): void => {
    if (error instanceof Error && !hasKind(error, 'Unavailable', 'Indeterminate', 'Closed'))
      this.onError(error)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    if (this.openCalls > 0) await this.#closing.sleep()
    this.feed.close()
  }

  async #call<R>(
    change: Change<R>,
    options: CallOptions,
    attempt: (call: Call, body: Body<R>) => Promise<Outcome<R>>,
  ): Promise<R> {
    if (this.#isClosed) throw new TablesError('Closed', 'the tables are closed')
    const calledAt = this.now()
    const body = Transaction.body(change, calledAt)
    this.openCalls++
    try {
      return await Call.within(options, async (call) => {
        for (let failures = 0; !call.isOver; ) {
          const outcome = await attempt(call, body)
          if (outcome.type === 'Returned') return outcome.value
          const { type, error } = outcome
          if (error instanceof Overdue) await this.#expire(call, error.paths, calledAt)
          else if (type === 'Threw') throw error
          else {
            call.failed(error)
            await pause(failures++)
          }
        }
        throw call.obstacle
      })
    } finally {
      if (--this.openCalls === 0) this.#closing.wake()
    }
  }

  /** The deletions are calls of their own, since they cannot make the caller's indeterminate. */
  async #expire(call: Call, paths: readonly string[], now: number): Promise<void> {
    call.failed(new Error('expired rows have to be deleted first'))
    const expire = async (transaction: Transaction, path: string): Promise<void> => {
      if (isOverdue(await transaction.run.get(path), now)) transaction.set(path, undefined)
    }
    try {
      for (let at = 0; at < paths.length && !call.isOver; at += BATCH_MAX) {
        const batch = paths.slice(at, at + BATCH_MAX)
        await this.write((transaction) => Promise.all(batch.map((one) => expire(transaction, one))))
      }
    } catch (error) {
      if (!hasKind(error, 'Unavailable', 'Indeterminate')) throw error
      call.failed(error)
      await pause(1)
    }
  }
}
