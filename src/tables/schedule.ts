/**
 * Follows one folder of timers, and hands rows or jobs to a consumer when they are due.
 *
 * A range passes over deleted keys until they are compacted, and a busy queue leaves many. So the
 * schedule remembers where the timers begin and when the next is due, and a watch corrects both.
 */
import { BATCH_MAX, type Engine } from './engine.js'
import { hasKind } from './errors.js'
import type { Listener } from './feed.js'
import { startingWith } from './paths.js'
import { dateOf, parseTimer, timerOf } from './timers.js'
import type { Transaction } from './transaction.js'
import { Sleeper } from './waiting.js'

/** It forgets what it knows so often, as the clock may have been set or a backup restored. */
const RESCAN_MS = 60_000
const RETRY_MS = 1_000
const STOP_MS = 2_000
/** A batch ends after so many bytes, which leaves space for one job of the largest size. */
const BATCH_BYTES = 100_000

export interface Consumer<T> {
  /** How many more it can take now. */
  capacity(): number
  /** Must delete the value or change its time. Like any transaction, it may run again. */
  take(transaction: Transaction, path: string, text: string): T
  /** Called after the commit. */
  taken?(item: T): void
}

export class Schedule<T = unknown> {
  readonly sleeper = new Sleeper()
  /** No timer is due before this time, except those that `#hasDue` stands for. */
  nextAt = 0
  readonly #engine: Engine
  readonly #folder: string
  readonly #consumer: Consumer<T>
  readonly #stop = new AbortController()
  readonly #giveUp = new AbortController()
  /** No timer is before this path. */
  #from = ''
  #hasDue = false
  #rescanAt = 0

  constructor(engine: Engine, folder: string, consumer: Consumer<T>) {
    this.#engine = engine
    this.#folder = folder
    this.#consumer = consumer
  }

  /** Resolves after `stop`, or when the client is closed. */
  async follow(): Promise<void> {
    const engine = this.#engine
    const { signal } = this.#stop
    engine.feed.listen(this.#folder, this.#onChange)
    while (!signal.aborted) {
      try {
        await this.#step()
      } catch (error) {
        if (signal.aborted || hasKind(error, 'Closed')) break
        engine.report(error)
        this.#rescanAt = 0
        const until = performance.now() + (hasKind(error, 'Refused') ? 10 * RETRY_MS : RETRY_MS)
        while (!signal.aborted && performance.now() < until) await this.sleeper.sleep(RETRY_MS)
      }
    }
    engine.feed.forget(this.#onChange)
    this.nextAt = Number.POSITIVE_INFINITY
  }

  stop(): void {
    this.#stop.abort()
    // A job whose claim commits unnoticed would lose an attempt.
    setTimeout(() => this.#giveUp.abort(), STOP_MS).unref()
    this.sleeper.wake()
  }

  #step(): Promise<unknown> {
    if (performance.now() >= this.#rescanAt) {
      this.#rescanAt = performance.now() + RESCAN_MS
      this.#from = `${this.#folder}/`
      this.nextAt = 0
    }
    const now = this.#engine.now()
    if (this.nextAt <= now) return this.#findNext(now)
    const limit = Math.min(this.#consumer.capacity(), BATCH_MAX)
    if (this.#hasDue && limit > 0) return this.#takeDue(now, limit)
    // The node or the watch keeps the process alive. The tables of a test must not.
    return this.sleeper.sleep(Math.min(this.nextAt - now, RESCAN_MS), { ref: false })
  }

  async #findNext(now: number): Promise<void> {
    this.#hasDue = true
    this.nextAt = Number.POSITIVE_INFINITY
    const later = { ...startingWith(`${this.#folder}/`), from: this.#after(now) }
    const [next] = await this.#engine.read(({ run }) => run.list(later, { limit: 1 }), this.#stop)
    if (next !== undefined) this.#note(next[0])
  }

  async #takeDue(now: number, limit: number): Promise<void> {
    const span = { from: this.#from, to: this.#after(now) }
    this.#from = span.to
    this.#hasDue = false
    const { items, rest } = await this.#engine.write(async (transaction) => {
      const { run } = transaction
      // Only what is taken is compared, so new timers cause no conflict.
      const listed = await run.list(span, { limit: limit + 1, isCompared: false })
      const timers = listed.map(([timer]) => timer)
      const paths = timers.slice(0, limit).map((timer) => parseTimer(timer).path)
      const texts = await Promise.all(paths.map((path) => run.get(path)))
      const items: T[] = []
      let bytes = 0
      for (const [at, timer] of timers.entries()) {
        const [path, text = ''] = [paths[at], texts[at]]
        if (path === undefined || bytes > BATCH_BYTES) return { items, rest: timer }
        if (timerOf(path, text) !== timer) transaction.dropTimer(timer)
        else items.push(this.#consumer.take(transaction, path, text))
        bytes += timer.length + Buffer.byteLength(text)
      }
      return { items, rest: null }
    }, this.#giveUp)
    if (rest !== null) this.#note(rest)
    for (const item of items) this.#consumer.taken?.(item)
  }

  readonly #onChange: Listener = ({ path, isDeletion }) => {
    if (isDeletion) return
    if (path === null) this.#rescanAt = 0
    else this.#note(path)
    this.sleeper.wake()
  }

  #note(timer: string): void {
    if (timer < this.#from) this.#from = timer
    const { time } = parseTimer(timer)
    if (time > this.#engine.now()) this.nextAt = Math.min(this.nextAt, time)
    else this.#hasDue = true
  }

  /** Returns the path that separates the timers up to this time from the later ones. */
  #after(time: number): string {
    return `${this.#folder}/${dateOf(time + 1)}`
  }
}
