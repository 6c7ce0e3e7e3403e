/**
 * Claims the jobs of a queue. A claim writes a random token into the job and makes it due again a
 * little later. The attempt postpones that while the handler runs, so the job of a failed process
 * returns by itself.
 */
import crypto from 'node:crypto'
import { TIMER_MS_MAX } from '../../base/timers.js'
import { TablesError } from '../api/errors.js'
import type { Run } from '../commit/run.js'
import type { Engine } from '../engine/engine.js'
import { Schedule, type Taken } from '../engine/schedule.js'
import type { Transaction } from '../engine/transaction.js'
import { holderOf, jobOf, payloadOf, renewed, textOf } from '../format/jobs.js'
import {
  deadOf,
  deletionMarkOf,
  dueOf,
  folderOf,
  NAME,
  placeOf,
  runningOf,
  type Span,
  startingWith,
} from '../format/paths.js'
import { begun } from '../format/plan.js'
import { dateOf, parseTimer, timerOf } from '../format/timers.js'
import { Sleeper } from '../store/waiting.js'
import { Attempt, type Claim, type Handler } from './attempt.js'
import { bury, type Rules } from './failures.js'
import type { Running } from './running.js'

/** One transaction claims at most so many jobs. */
const BATCH_MAX = 36
/** A batch ends after so many bytes, which leaves space for one job of the largest size. */
const BATCH_BYTES = 100_000
/** So many jobs of one millisecond are put into the order in which they were added. */
const ORDERED_MAX = 256
/** So many ends and as many claims fit into one group. */
const ENDING_MAX = 16
const LEFT_MARKS_MAX = 100
const ALONE_MS_MAX = 3_600_000
/** After the grace time, handlers get so long to obey their signals. */
const HAND_BACK_MS = 1_000
const RAN_OUT = 'its claim ran out'

/** What one transaction has done with the jobs that are due. */
interface Batch {
  readonly claims: Claim[]
  /** One for each claim that has run out. */
  readonly reports: TablesError[]
  /** The timers that it has dealt with. */
  readonly taken: Set<string>
  /** The timer of a job that has to run alone, and has ended the batch. */
  blocked: string | null
  rest: string
}

export class QueueWorker {
  readonly schedule: Schedule
  /** By the token of their claim. */
  readonly attempts = new Map<string, Attempt>()
  readonly #engine: Engine
  readonly #queue: string
  readonly #running: Running
  readonly #handler: Handler
  readonly #rules: Rules
  readonly #followed: Promise<void>
  readonly #release: () => void
  readonly #closing = new Sleeper()
  /** Their ends wait in the line, where the next claim joins them. */
  readonly #ending = new Set<Claim>()
  #graceEndsAt = Number.POSITIVE_INFINITY
  #closed: Promise<void> | null = null
  /** Follows the size of the jobs, so that few are read in vain. */
  #batchLength = 4
  #blocked: string | null = null
  /** The folder of running marks, until the first claim has cleared it of old ones. */
  #uncleared: string | null

  constructor(engine: Engine, running: Running, queue: string, rules: Rules, handler: Handler) {
    this.#release = engine.hold()
    this.#engine = engine
    this.#running = running
    this.#handler = handler
    this.#rules = rules
    this.#queue = queue
    this.#uncleared = runningOf(queue)
    this.schedule = new Schedule(engine, dueOf(queue), {
      gatherMs: 0,
      onEarliest: (timer) => {
        // Another instance has taken the job for which this one lets its other jobs end.
        if (timer !== undefined && timer <= (this.#blocked ?? '')) return
        this.#blocked = null
        running.stopWaiting(this.#wake)
      },
      isReady: () =>
        this.attempts.size - this.#ending.size < rules.concurrency &&
        running.allows(this.#wake, this.#blocked !== null),
      take: (due, signal) =>
        running.claiming(this.#wake, (isQuiet) => this.#take(due, signal, isQuiet)),
    })
    running.workers.add(this.#wake)
    this.#followed = this.schedule.follow().then(() => {
      running.workers.delete(this.#wake)
      running.stopWaiting(this.#wake)
    })
  }

  isOpenFor(queue: string): boolean {
    return queue === this.#queue && this.#closed === null
  }

  /** A further call can only shorten the grace time. */
  close(graceMs: number): Promise<void> {
    this.schedule.stop()
    const endsAt = performance.now() + graceMs
    if (endsAt < this.#graceEndsAt && this.#graceEndsAt > performance.now()) {
      this.#graceEndsAt = endsAt
      this.#closing.wake()
    }
    this.#closed ??= this.#followed.then(async () => {
      while (this.attempts.size > 0 && performance.now() < this.#graceEndsAt)
        await this.#closing.sleep(Math.min(this.#graceEndsAt - performance.now(), TIMER_MS_MAX))
      for (const attempt of this.attempts.values()) attempt.cutOff()
      if (this.attempts.size > 0) await this.#closing.sleep(HAND_BACK_MS)
      // Other workers of this instance no longer wait for these, or keep their claims.
      for (const token of this.attempts.keys()) this.#running.ended(token)
      this.#release()
    })
    return this.#closed
  }

  readonly #wake = (): void => this.schedule.sleeper.wake()

  async #take(due: Span, signal: AbortSignal, isQuiet: boolean): Promise<Taken> {
    let runs = 0
    const ending = [...this.#ending]
    this.#ending.clear()
    const batch = await this.#engine.background('jobs', signal, async (transaction) => {
      const free = isQuiet ? 1 : await this.#freePlaces(transaction.run, ending)
      if (free === 0) return null
      runs++
      return this.#claimSome(transaction, due, Math.min(free, this.#batchLength), isQuiet)
    })
    if (batch === null) return { rest: due.from, isBeaten: false }
    this.#blocked = batch.blocked
    this.#uncleared = null
    if (batch.blocked !== null) this.#running.waitForQuiet(this.#wake)
    for (const claim of batch.claims) void this.#run(claim)
    this.#engine.counters.of(this.#queue).lostClaims += batch.reports.length
    for (const report of batch.reports) this.#engine.report(report)
    return { rest: batch.rest, isBeaten: runs > 1 && batch.taken.size === 0 }
  }

  /**
   * The place of a job is free if the run sees its end, which is then committed or in the same
   * group. So a crash never leaves more jobs claimed than the worker may run.
   */
  async #freePlaces(run: Run, ending: readonly Claim[]): Promise<number> {
    const texts = await run.allBefore(ending.map(({ path }) => path))
    const ended = ending.filter(
      ({ token }, at) => this.attempts.has(token) && holderOf(jobOf(texts[at])) !== token,
    )
    const free = this.#rules.concurrency - this.attempts.size
    return Math.max(0, free + (this.#closed === null ? ended.length : 0))
  }

  /** Returns whether the end of this job has to wait in the line, since a claim will join it. */
  #claimsAfter(claim: Claim): boolean {
    const isWorth =
      this.#rules.concurrency <= ENDING_MAX &&
      this.schedule.isDue &&
      this.#running.isShared &&
      this.#engine.isUncontended
    if (!isWorth) return false
    this.#ending.add(claim)
    this.#wake()
    return true
  }

  async #claimSome(transaction: Transaction, due: Span, limit: number, isQuiet: boolean) {
    const { run } = transaction
    // The schedule knows only timers that its own store has had, and takes a newer one later.
    run.acceptsOldHints = true
    const [{ listed, next }] = await Promise.all([
      dueTimers(run, due, limit),
      this.#clearMarks(transaction),
    ])
    const paths = next.map((timer) => parseTimer(timer).path)
    const texts = await Promise.all(paths.map((path) => run.get(path)))
    const batch: Batch = { claims: [], reports: [], taken: new Set(), blocked: null, rest: due.to }
    let bytes = 0
    for (const [at, timer] of next.entries()) {
      const [path = '', text = ''] = [paths[at], texts[at]]
      if (bytes > BATCH_BYTES) break
      if (timerOf(path, text) !== timer) transaction.dropTimer(timer)
      else if (!this.#claim(transaction, path, text, batch, isQuiet)) batch.blocked = timer
      if (batch.blocked !== null) break
      batch.taken.add(timer)
      bytes += timer.length + Buffer.byteLength(text)
    }
    // Tools without a layout could not tell a drained queue from an emptied table.
    if (this.#uncleared !== null && batch.claims.length > 0 && NAME.test(this.#queue))
      run.set(deletionMarkOf(deadOf(this.#queue)), '')
    if (bytes > 0)
      this.#batchLength = Math.min(BATCH_MAX, Math.ceil((BATCH_BYTES * batch.taken.size) / bytes))
    batch.rest = listed.find((timer) => !batch.taken.has(timer)) ?? due.to
    run.isRace = batch.rest === due.to
    return batch
  }

  /** An instance of 0.4.0 leaves the mark of a job that it cancels, replaces or takes over. */
  async #clearMarks(transaction: Transaction): Promise<void> {
    const folder = this.#uncleared
    if (folder === null) return
    const past = { from: `${folder}/`, to: `${folder}/${dateOf(this.#engine.now())}` }
    const marks = await transaction.run.list(past, { limit: LEFT_MARKS_MAX, isCompared: false })
    for (const [mark] of marks) transaction.dropTimer(mark)
  }

  /**
   * Returns false if the job has to run alone, and cannot now. Attempts are counted here, so that
   * a job which kills its process ends as dead, too.
   */
  #claim(transaction: Transaction, path: string, text: string, batch: Batch, isQuiet: boolean) {
    const now = this.#engine.now()
    const job = begun(path, jobOf(text), now)
    const until = now + this.#rules.claimMs
    const made = Number(job.attempts) || 0
    const hasRunOut = job.claim !== undefined && !job.cutOff
    // Its handler still runs here, as after an outage.
    if (this.#running.jobs.has(holderOf(job) ?? ''))
      transaction.set(path, textOf(renewed(job, until)))
    else if (made >= this.#rules.attempts) {
      const death = { cause: new Error(RAN_OUT), at: now, ttlMs: this.#rules.deadTtlMs }
      batch.reports.push(bury(transaction, path, { ...job, attempts: made }, death))
    } else if (hasRunOut && !isQuiet) return false
    else {
      const [token, attempt] = [crypto.randomUUID(), made + 1]
      const lost = hasRunOut ? (Number(job.lost) || 0) + 1 : undefined
      const claimed = textOf({
        due: dateOf(until),
        ...payloadOf(job),
        attempts: attempt,
        claim: token,
        lost,
      })
      transaction.set(path, claimed)
      batch.claims.push({
        path,
        text: claimed,
        token,
        attempt,
        until,
        due: job.due,
        lost: lost ?? 0,
      })
      const message = `attempt ${made} failed: ${RAN_OUT}`
      if (hasRunOut) batch.reports.push(new TablesError('JobFailed', message, placeOf(path)))
    }
    return true
  }

  async #run(claim: Claim): Promise<void> {
    const attempt = new Attempt(this.#engine, claim, this.#rules)
    const quietMs = Math.min(this.#rules.claimMs * 2 ** claim.lost, ALONE_MS_MAX)
    this.attempts.set(claim.token, attempt)
    this.#running.started(claim.token, {
      worker: this.#wake,
      isAlone: claim.lost > 0,
      quietAt: performance.now() + quietMs,
    })
    try {
      await attempt.run(this.#handler, () => this.#claimsAfter(claim))
    } finally {
      this.attempts.delete(claim.token)
      this.#ending.delete(claim)
      this.#running.ended(claim.token)
      this.#wake()
      if (this.attempts.size === 0) this.#closing.wake()
    }
  }
}

/**
 * Returns the timers to take next, and all that it has listed: these go on beyond them unless no
 * more are due. Only what is taken is compared, so new timers cause no conflict.
 */
async function dueTimers(run: Run, due: Span, limit: number) {
  let page = await run.list(due, { limit: limit + 1, isCompared: false })
  const dateAt = (at: number) => parseTimer(page[at]?.[0] ?? '').date
  const date = dateAt(limit - 1)
  // The job before one that has a place may be anywhere in that millisecond.
  if (page.length > limit && dateAt(limit) === date && page.some(([, place]) => place !== '')) {
    const { to } = startingWith(`${folderOf(due.from)}/${date}`)
    page = await run.list({ ...due, to }, { limit: limit + ORDERED_MAX, isCompared: false })
  }
  const ordered = page
    .map(([timer, place]) => ({ timer, date: parseTimer(timer).date, place: Number(place) || 0 }))
    .sort((a, b) => (a.date === b.date ? a.place - b.place : a.date < b.date ? -1 : 1))
  return {
    listed: page.map(([timer]) => timer),
    next: ordered.slice(0, limit).map(({ timer }) => timer),
  }
}
