/**
 * Watches the timers under one key prefix, and calls a consumer when one is due. A timer is a key
 * that sorts by the time at which a job is due or a row expires.
 *
 * The schedule learns the earliest timers from one read and a watch, and never polls. Invariant:
 * every timer whose key sorts before `#horizon` is either known, or its watch event is in flight.
 * Keeping a timer that was already deleted only costs a read.
 *
 * All instances watch the same timers. The instance that handled the last timer goes first. The
 * others wait for a random delay, during which they usually see the timer deleted.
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
/** Bounds on the random delay before an instance competes for a due timer. Conflicts raise it. */
const SPREAD_MS = { min: 20, first: 160, max: 640 }
/**
 * On a slow store, the maximum random delay is this many round trips. The minimum, a third of that,
 * then lets another instance complete a `take` (three round trips) twice over.
 */
const SPREAD_ROUND_TRIPS = 18
const SLOW_SPREAD_MS_MAX = 2_000
/** The random delays are skewed so that, of this many instances, one is usually well ahead. */
const INSTANCES = 64
/** The interval for rechecking the wall clock while waiting, since the clock may be adjusted. */
const CLOCK_MS = 60_000
const RETRY_MS = 1_000
const STOP_MS = 2_000

export interface TimerBatchResult {
  /** The timers that sort before this path have been handled. */
  readonly rest: string
  /** The commit conflicted with another instance that took the same timers. */
  readonly lostRace: boolean
}

export interface TimerConsumer {
  /** The minimum delay before the next `take`, once all due timers have been handled. */
  readonly batchDelayMs: number
  /** Called with the key of the earliest timer each time the schedule reconsiders what is due. */
  onEarliest?(timer: string | undefined): void
  /** Whether `take` may be called. The consumer must wake the schedule when this becomes true. */
  isReady(): boolean
  take(due: Span, signal: AbortSignal): Promise<TimerBatchResult>
}

interface Timer {
  readonly path: string
  readonly time: number
  /** A sequence number, in the order in which the timers became known. */
  readonly nth: number
  /** A random fraction of the maximum delay, for which this instance leaves the timer to others. */
  readonly jitter: number
  /** The `performance.now` time from which any instance could have handled this timer. */
  openAt: number
}

export class TimerSchedule {
  readonly sleeper = new Sleeper()
  readonly #engine: Engine
  readonly #folder: string
  readonly #all: Span
  readonly #consumer: TimerConsumer
  readonly #stop = new AbortController()
  readonly #giveUp = new AbortController()
  /** The known timers, sorted by path and therefore by time. */
  #timers: Timer[] = []
  #horizon: string
  #timersAdded = 0
  #goesFirst = false
  #hasLostRace = false
  #spreadMs = SPREAD_MS.first
  #nextBatchAt = 0

  constructor(engine: Engine, folder: string, consumer: TimerConsumer) {
    this.#engine = engine
    this.#folder = folder
    this.#all = startingWith(`${folder}/`)
    this.#consumer = consumer
    this.#horizon = this.#all.from
  }

  /** The time at which the earliest timer is due. */
  get nextAt(): number {
    return (this.#stop.signal.aborted ? null : this.#timers[0]?.time) ?? Number.POSITIVE_INFINITY
  }

  /** Whether a timer is due, and this instance has waited long enough to handle it. */
  get isDue(): boolean {
    const [first] = this.#timers
    if (first === undefined || first.path >= this.#horizon || this.#stop.signal.aborted)
      return false
    return this.#waitMs(first) <= 0
  }

  /** Handles timers as they become due. Resolves after `stop`, or when the client is closed. */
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
    // Let a commit in flight finish: a job whose claim commits unnoticed would lose an attempt.
    setTimeout(() => this.#giveUp.abort(), STOP_MS).unref()
    this.sleeper.wake()
  }

  /** Loads timers, sleeps, or handles the due timers. Returns true if it handled timers. */
  async #step(): Promise<boolean> {
    const [first] = this.#timers
    if ((first?.path ?? this.#all.to) >= this.#horizon && this.#horizon < this.#all.to)
      return this.#loadMore().then(() => false)
    this.#consumer.onEarliest?.(first?.path)
    const waitMs = first === undefined ? 0 : this.#waitMs(first)
    // Do not keep the process alive, so that tests can exit. A real node or watch keeps it alive.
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
    if (this.#goesFirst) return this.#nextBatchAt - now
    const slowMs = Math.min(SPREAD_ROUND_TRIPS * this.#engine.roundTripMs, SLOW_SPREAD_MS_MAX)
    const leftToOthersMs = timer.jitter * Math.max(this.#spreadMs, this.#hasLostRace ? slowMs : 0)
    return timer.openAt + 2 * this.#consumer.batchDelayMs + leftToOthersMs - now
  }

  /** Loads the next page of timers. Raises `#horizon` first, to keep concurrent watch events. */
  async #loadMore(): Promise<void> {
    const span = { from: this.#horizon, to: this.#all.to }
    this.#horizon = span.to
    try {
      const query = ({ run }: Transaction) => run.list(span, { limit: PAGE_LENGTH })
      const page = await this.#engine.backgroundRead(this.#stop.signal, query)
      const [last] = page[PAGE_LENGTH - 1] ?? []
      if (last !== undefined) this.#lowerHorizon(successorOf(last))
      for (const [path] of page) this.#addTimer(path, Number.NEGATIVE_INFINITY)
    } catch (error) {
      this.#lowerHorizon(span.from)
      throw error
    }
  }

  async #take(first: Timer): Promise<void> {
    const timersAdded = this.#timersAdded
    const end = `${this.#folder}/${dateOf(this.#engine.now() + 1)}`
    // Another tool may have written a key without a valid time, which counts as due.
    const span = { from: first.path, to: first.path < end ? end : successorOf(first.path) }
    const { rest, lostRace } = await this.#consumer.take(span, this.#giveUp.signal)
    // Forget the handled timers, except those that arrived meanwhile and may have been missed.
    this.#timers = this.#timers.filter(({ path, nth }) => path >= rest || nth > timersAdded)
    if (rest === span.to) this.#nextBatchAt = performance.now() + this.#consumer.batchDelayMs
    if (!lostRace) this.#spreadMs = Math.max(SPREAD_MS.min, this.#spreadMs / 2)
    else if (!this.#goesFirst) this.#spreadMs = Math.min(SPREAD_MS.max, 4 * this.#spreadMs)
    this.#goesFirst = !lostRace
    this.#hasLostRace ||= lostRace
  }

  readonly #onChange: Listener = ({ path, isDeletion }) => {
    const [first] = this.#timers
    if (path === null) {
      this.#timers = []
      this.#horizon = this.#all.from
    } else if (isDeletion) this.#replace(path)
    else this.#addTimer(path, 0)
    if (path === null || this.#timers[0] !== first) this.sleeper.wake()
  }

  /**
   * Remembers a timer. `earlyMsMin` is 0 for a timer that was just written: even if it is overdue,
   * no instance could have handled it before now.
   */
  #addTimer(path: string, earlyMsMin: number): void {
    if (path >= this.#horizon) return
    const time = Date.parse(parseTimer(path).date) || 0
    const openAt = performance.now() + Math.max(earlyMsMin, time - this.#engine.now())
    // Jitter in [1/3, 1], skewed towards 1.
    const jitter = Math.max(1 / 3, 1 + ((2 / 3) * Math.log(Math.random())) / Math.log(INSTANCES))
    this.#replace(path, { path, time, nth: ++this.#timersAdded, jitter, openAt })
    const beyond = this.#timers.length > KNOWN_MAX ? this.#timers.pop() : undefined
    if (beyond !== undefined) this.#lowerHorizon(beyond.path)
  }

  #replace(path: string, ...timer: [Timer] | []): void {
    const timers = this.#timers
    let at = 0
    for (let end = timers.length; at < end;) {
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
