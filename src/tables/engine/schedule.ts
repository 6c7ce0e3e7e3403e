/**
 * Follows one folder of timers, and calls its consumer when one is due.
 *
 * It knows the earliest timers from one read and from a watch, and never reads on a hunch. The
 * invariant is that each timer before the horizon is known, or its notice is on the way. Knowing a
 * timer that is already deleted only costs a read.
 *
 * All instances follow the same timers. The one that took the last goes first, and the others wait
 * a random moment, in which they usually see the timer deleted.
 */
import { hasKind } from '../api/errors.js'
import { type Span, startingWith, successorOf } from '../format/paths.js'
import { dateOf, parseTimer } from '../format/timers.js'
import type { Listener } from '../store/feed.js'
import { Sleeper } from '../store/waiting.js'
import type { Engine } from './engine.js'
import type { Transaction } from './transaction.js'

const PAGE_LENGTH = 128
const KNOWN_MAX = 1_024
/** The longest wait of an instance that does not go first. It grows while such instances collide. */
const SPREAD_MS = { min: 20, first: 160, max: 640 }
/** Rivals on a slow store need more. Taking has three round trips, and the shortest wait is twice that. */
const SPREAD_ROUND_TRIPS = 18
const SLOW_SPREAD_MS_MAX = 2_000
/** The waits are drawn so that, of up to so many instances, one is well ahead of the others. */
const INSTANCES = 64
/** While it waits for a timer, it looks at the clock so often, as that may have been set. */
const CLOCK_MS = 60_000
const RETRY_MS = 1_000
const STOP_MS = 2_000

export interface Taken {
  /** The timers of the span before this path are gone. */
  readonly rest: string
  /** Its commit has conflicted with that of an instance which took the same timers. */
  readonly isBeaten: boolean
}

export interface Consumer {
  /** After it has taken all that was due, it is not called for so long. */
  readonly gatherMs: number
  /** Is told the earliest timer before each step. */
  onEarliest?(timer: string | undefined): void
  /** When this becomes true, the consumer has to wake the schedule. */
  isReady(): boolean
  take(due: Span, signal: AbortSignal): Promise<Taken>
}

interface Timer {
  readonly path: string
  readonly time: number
  /** Counts the timers in the order in which they became known. */
  readonly nth: number
  /** The part of the spread for which this instance leaves it to others. */
  readonly share: number
  /** When the instances could first take it, by `performance.now`. */
  openAt: number
}

export class Schedule {
  readonly sleeper = new Sleeper()
  readonly #engine: Engine
  readonly #folder: string
  readonly #all: Span
  readonly #consumer: Consumer
  readonly #stop = new AbortController()
  readonly #giveUp = new AbortController()
  /** In the order of their paths. */
  #timers: Timer[] = []
  #horizon: string
  #noted = 0
  #goesFirst = false
  #wasBeaten = false
  #spreadMs = SPREAD_MS.first
  #gatheredAt = 0

  constructor(engine: Engine, folder: string, consumer: Consumer) {
    this.#engine = engine
    this.#folder = folder
    this.#all = startingWith(`${folder}/`)
    this.#consumer = consumer
    this.#horizon = this.#all.from
  }

  /** When the earliest timer is due. */
  get nextAt(): number {
    return (this.#stop.signal.aborted ? null : this.#timers[0]?.time) ?? Number.POSITIVE_INFINITY
  }

  /** Whether the consumer would be called now if it were ready. */
  get isDue(): boolean {
    const [first] = this.#timers
    if (first === undefined || first.path >= this.#horizon || this.#stop.signal.aborted)
      return false
    return this.#waitMs(first) <= 0
  }

  /** Resolves after `stop`, or when the client is closed. */
  async follow(): Promise<void> {
    const engine = this.#engine
    const { signal } = this.#stop
    let reported = ''
    engine.feed.listen(this.#folder, this.#onChange)
    while (!signal.aborted) {
      try {
        if (await this.#step()) reported = ''
      } catch (error) {
        if (signal.aborted || hasKind(error, 'Closed')) break
        if (String(error) !== reported) engine.report(error)
        reported = String(error)
        const until = performance.now() + RETRY_MS
        while (!signal.aborted && performance.now() < until)
          await this.sleeper.sleep(until - performance.now())
      }
    }
    engine.feed.forget(this.#folder, this.#onChange)
    this.#timers = []
  }

  stop(): void {
    this.#stop.abort()
    // A job whose claim commits unnoticed would lose an attempt.
    setTimeout(() => this.#giveUp.abort(), STOP_MS).unref()
    this.sleeper.wake()
  }

  /** Returns whether the consumer has had its turn. */
  async #step(): Promise<boolean> {
    const [first] = this.#timers
    if ((first?.path ?? this.#all.to) >= this.#horizon && this.#horizon < this.#all.to)
      return this.#readOn().then(() => false)
    this.#consumer.onEarliest?.(first?.path)
    const waitMs = first === undefined ? 0 : this.#waitMs(first)
    // The node or the watch keeps the process alive. The tables of a test must not.
    if (waitMs > 0) await this.sleeper.sleep(Math.min(waitMs, CLOCK_MS), { ref: false })
    else if (first === undefined || !this.#consumer.isReady()) await this.sleeper.sleep()
    else return this.#take(first).then(() => true)
    return false
  }

  #waitMs(timer: Timer): number {
    const earlyMs = timer.time - this.#engine.now()
    if (earlyMs > 0 || this.#engine.isAlone) return earlyMs
    const now = performance.now()
    timer.openAt = Math.min(timer.openAt, now)
    if (this.#goesFirst) return this.#gatheredAt - now
    const slowMs = Math.min(SPREAD_ROUND_TRIPS * this.#engine.roundTripMs, SLOW_SPREAD_MS_MAX)
    const leftToOthersMs = timer.share * Math.max(this.#spreadMs, this.#wasBeaten ? slowMs : 0)
    return timer.openAt + 2 * this.#consumer.gatherMs + leftToOthersMs - now
  }

  /** The horizon moves out first and only comes back, so a notice during the read is not lost. */
  async #readOn(): Promise<void> {
    const span = { from: this.#horizon, to: this.#all.to }
    this.#horizon = span.to
    try {
      const query = ({ run }: Transaction) => run.list(span, { limit: PAGE_LENGTH })
      const page = await this.#engine.backgroundRead(this.#stop.signal, query)
      const [last] = page[PAGE_LENGTH - 1] ?? []
      if (last !== undefined) this.#lowerHorizon(successorOf(last))
      for (const [path] of page) this.#note(path, Number.NEGATIVE_INFINITY)
    } catch (error) {
      this.#lowerHorizon(span.from)
      throw error
    }
  }

  async #take(first: Timer): Promise<void> {
    const noted = this.#noted
    const end = `${this.#folder}/${dateOf(this.#engine.now() + 1)}`
    // Another tool may have put a key without a time, which counts as due.
    const span = { from: first.path, to: first.path < end ? end : successorOf(first.path) }
    const { rest, isBeaten } = await this.#consumer.take(span, this.#giveUp.signal)
    // A timer that became known meanwhile may be newer than what the consumer has read.
    this.#timers = this.#timers.filter(({ path, nth }) => path >= rest || nth > noted)
    if (rest === span.to) this.#gatheredAt = performance.now() + this.#consumer.gatherMs
    if (!isBeaten) this.#spreadMs = Math.max(SPREAD_MS.min, this.#spreadMs / 2)
    else if (!this.#goesFirst) this.#spreadMs = Math.min(SPREAD_MS.max, 4 * this.#spreadMs)
    this.#goesFirst = !isBeaten
    this.#wasBeaten ||= isBeaten
  }

  readonly #onChange: Listener = ({ path, isDeletion }) => {
    const [first] = this.#timers
    if (path === null) {
      this.#timers = []
      this.#horizon = this.#all.from
    } else if (isDeletion) this.#replace(path)
    else this.#note(path, 0)
    if (path === null || this.#timers[0] !== first) this.sleeper.wake()
  }

  /** `earlyMsMin` is 0 for a new timer, which nobody could take before now, whatever its time is. */
  #note(path: string, earlyMsMin: number): void {
    if (path >= this.#horizon) return
    const time = Date.parse(parseTimer(path).date) || 0
    const openAt = performance.now() + Math.max(earlyMsMin, time - this.#engine.now())
    // Few draws are small, and none is below a third.
    const share = Math.max(1 / 3, 1 + ((2 / 3) * Math.log(Math.random())) / Math.log(INSTANCES))
    this.#replace(path, { path, time, nth: ++this.#noted, share, openAt })
    const beyond = this.#timers.length > KNOWN_MAX ? this.#timers.pop() : undefined
    if (beyond !== undefined) this.#lowerHorizon(beyond.path)
  }

  #replace(path: string, ...timer: [Timer] | []): void {
    const timers = this.#timers
    let at = 0
    for (let end = timers.length; at < end; ) {
      const middle = (at + end) >> 1
      if ((timers[middle]?.path ?? path) < path) at = middle + 1
      else end = middle
    }
    timers.splice(at, timers[at]?.path === path ? 1 : 0, ...timer)
  }

  #lowerHorizon(path: string): void {
    if (path < this.#horizon) this.#horizon = path
  }
}
