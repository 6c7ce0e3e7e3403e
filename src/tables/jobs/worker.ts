/**
 * Claims and runs the jobs of a queue. A claim stores a random token in the job, and moves its due
 * time to the claim's expiry. The attempt renews the claim while the handler runs. If the process
 * fails, the job therefore becomes due again automatically.
 */
import crypto from 'node:crypto'
import { TIMER_MS_MAX } from '../../base/timers.js'
import { TablesError } from '../api/errors.js'
import type { TransactionRun } from '../commit/run.js'
import type { Engine } from '../engine/engine.js'
import { type TimerBatchResult, TimerSchedule } from '../engine/schedule.js'
import type { Transaction } from '../engine/transaction.js'
import { claimTokenOf, extendClaim, parseJob, payloadOf, serializeJob } from '../format/jobs.js'
import {
  deadFolderOf,
  deletionMarkOf,
  dueFolderOf,
  folderOf,
  NAME,
  runningFolderOf,
  type Span,
  startingWith,
  tableAndKeyOf,
} from '../format/paths.js'
import { advanceCronSchedule } from '../format/plan.js'
import { dateOf, parseTimer, timerOf } from '../format/timers.js'
import { Sleeper } from '../store/waiting.js'
import { JobAttempt, type JobClaim, type JobHandler } from './attempt.js'
import { markDead, type WorkerConfig } from './failures.js'
import type { RunningJobs } from './running.js'

const BATCH_MAX = 36
/** A batch of claims ends after this many bytes, which leaves space for one maximum-size job. */
const BATCH_BYTES = 100_000
/** Up to this many jobs of the same millisecond run in the order in which they were added. */
const ORDERED_MAX = 256
/** The highest concurrency at which job completions and the next claims fit into one commit. */
const ENDING_MAX = 16
const STALE_MARKS_MAX = 100
const ALONE_MS_MAX = 3_600_000
/** After the grace period, handlers get this long to react to their abort signals. */
const ABORT_WAIT_MS = 1_000
const CLAIM_EXPIRED = 'its claim ran out'

interface Batch {
  readonly claims: JobClaim[]
  /** An error to report for each expired claim that was found. */
  readonly reports: TablesError[]
  /** The timer keys of the due jobs that the transaction has handled. */
  readonly taken: Set<string>
  /** The timer key of the job that ended the batch because it must run alone, or null. */
  blocked: string | null
  rest: string
}

export class QueueWorker {
  readonly schedule: TimerSchedule
  /** The running attempts, by claim token. */
  readonly attempts = new Map<string, JobAttempt>()
  readonly #engine: Engine
  readonly #queue: string
  readonly #running: RunningJobs
  readonly #handler: JobHandler
  readonly #config: WorkerConfig
  readonly #followed: Promise<void>
  readonly #release: () => void
  readonly #closing = new Sleeper()
  /** Finished jobs whose completions wait in the commit queue, to commit with the next claims. */
  readonly #ending = new Set<JobClaim>()
  #graceEndsAt = Number.POSITIVE_INFINITY
  #closed: Promise<void> | null = null
  /** The number of jobs to read per batch. It adapts to their size, to waste few reads. */
  #batchLength = 4
  #blocked: string | null = null
  /** The key prefix of the queue's running-job markers. Null once the stale ones were deleted. */
  #uncleared: string | null

  constructor(
    engine: Engine,
    running: RunningJobs,
    queue: string,
    config: WorkerConfig,
    handler: JobHandler,
  ) {
    this.#release = engine.hold()
    this.#engine = engine
    this.#running = running
    this.#handler = handler
    this.#config = config
    this.#queue = queue
    this.#uncleared = runningFolderOf(queue)
    this.schedule = new TimerSchedule(engine, dueFolderOf(queue), {
      batchDelayMs: 0,
      onEarliest: (timer) => {
        // Stop waiting to run a job alone once it is no longer first: another instance took it.
        if (timer !== undefined && timer <= (this.#blocked ?? '')) return
        this.#blocked = null
        running.stopWaiting(this.#wake)
      },
      isReady: () =>
        this.attempts.size - this.#ending.size < config.concurrency &&
        running.allows(this.#wake, this.#blocked !== null),
      take: (due, signal) =>
        running.claiming(this.#wake, (mayRunAlone) => this.#take(due, signal, mayRunAlone)),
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

  /** Stops claiming, and gives running jobs `graceMs` to end. Later calls can only shorten that. */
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
      if (this.attempts.size > 0) await this.#closing.sleep(ABORT_WAIT_MS)
      // Abandon the remaining handlers: other workers must not wait for them or renew their claims.
      for (const token of this.attempts.keys()) this.#running.ended(token)
      this.#release()
    })
    return this.#closed
  }

  readonly #wake = (): void => this.schedule.sleeper.wake()

  async #take(due: Span, signal: AbortSignal, mayRunAlone: boolean): Promise<TimerBatchResult> {
    let runs = 0
    const ending = [...this.#ending]
    this.#ending.clear()
    const batch = await this.#engine.background('jobs', signal, async (transaction) => {
      const free = mayRunAlone ? 1 : await this.#freeSlots(transaction.run, ending)
      if (free === 0) return null
      runs++
      return this.#claimSome(transaction, due, Math.min(free, this.#batchLength), mayRunAlone)
    })
    if (batch === null) return { rest: due.from, lostRace: false }
    this.#blocked = batch.blocked
    this.#uncleared = null
    if (batch.blocked !== null) this.#running.waitToRunAlone(this.#wake)
    for (const claim of batch.claims) void this.#run(claim)
    this.#engine.counters.of(this.#queue).lostClaims += batch.reports.length
    for (const report of batch.reports) this.#engine.report(report)
    return { rest: batch.rest, lostRace: runs > 1 && batch.taken.size === 0 }
  }

  /**
   * Returns the number of free concurrency slots. A job's slot is free once this transaction sees
   * the job's completion, committed or in the same group commit. A crash therefore leaves at most
   * `concurrency` claimed jobs.
   */
  async #freeSlots(run: TransactionRun, ending: readonly JobClaim[]): Promise<number> {
    const texts = await run.allBefore(ending.map(({ path }) => path))
    const ended = ending.filter(
      ({ token }, at) => this.attempts.has(token) && claimTokenOf(parseJob(texts[at])) !== token,
    )
    const free = this.#config.concurrency - this.attempts.size
    return Math.max(0, free + (this.#closed === null ? ended.length : 0))
  }

  /** Returns true if this job's completion should commit together with the next claims. */
  #claimsAfter(claim: JobClaim): boolean {
    const isWorth =
      this.#config.concurrency <= ENDING_MAX &&
      this.schedule.isDue &&
      this.#running.isShared &&
      this.#engine.isUncontended
    if (!isWorth) return false
    this.#ending.add(claim)
    this.#wake()
    return true
  }

  async #claimSome(transaction: Transaction, due: Span, limit: number, mayRunAlone: boolean) {
    const { run } = transaction
    // A stale list of due timers is fine: the schedule's watch reports newer timers later.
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
      else if (!this.#claim(transaction, path, text, batch, mayRunAlone)) batch.blocked = timer
      if (batch.blocked !== null) break
      batch.taken.add(timer)
      bytes += timer.length + Buffer.byteLength(text)
    }
    // Write a key that only queues have, so that tools can tell an empty queue from an empty table.
    if (this.#uncleared !== null && batch.claims.length > 0 && NAME.test(this.#queue))
      run.set(deletionMarkOf(deadFolderOf(this.#queue)), '')
    if (bytes > 0)
      this.#batchLength = Math.min(BATCH_MAX, Math.ceil((BATCH_BYTES * batch.taken.size) / bytes))
    batch.rest = listed.find((timer) => !batch.taken.has(timer)) ?? due.to
    run.isRace = batch.rest === due.to
    return batch
  }

  /** Deletes expired running-job markers. Older stores can have some that no job would delete. */
  async #clearMarks(transaction: Transaction): Promise<void> {
    const folder = this.#uncleared
    if (folder === null) return
    const past = { from: `${folder}/`, to: `${folder}/${dateOf(this.#engine.now())}` }
    const marks = await transaction.run.list(past, { limit: STALE_MARKS_MAX, isCompared: false })
    for (const [mark] of marks) transaction.dropTimer(mark)
  }

  /**
   * Claims one job, or returns false if it must run alone and cannot yet. Attempts are counted at
   * the claim, so that a job that crashes its process also ends up dead.
   */
  #claim(transaction: Transaction, path: string, text: string, batch: Batch, mayRunAlone: boolean) {
    const now = this.#engine.now()
    const job = advanceCronSchedule(path, parseJob(text), now)
    const until = now + this.#config.claimMs
    const made = Number(job.attempts) || 0
    const hasExpired = job.claim !== undefined && !job.cutOff
    // If the job's handler is still running in this process, as after an outage, renew its claim.
    if (this.#running.jobs.has(claimTokenOf(job) ?? ''))
      transaction.set(path, serializeJob(extendClaim(job, until)))
    else if (made >= this.#config.attempts) {
      const failure = { cause: new Error(CLAIM_EXPIRED), at: now, ttlMs: this.#config.deadTtlMs }
      batch.reports.push(markDead(transaction, path, { ...job, attempts: made }, failure))
    } else if (hasExpired && !mayRunAlone) return false
    else {
      const [token, attempt] = [crypto.randomUUID(), made + 1]
      const lost = hasExpired ? (Number(job.lost) || 0) + 1 : undefined
      const claimed = serializeJob({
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
      const message = `attempt ${made} failed: ${CLAIM_EXPIRED}`
      if (hasExpired) batch.reports.push(new TablesError('JobFailed', message, tableAndKeyOf(path)))
    }
    return true
  }

  async #run(claim: JobClaim): Promise<void> {
    const attempt = new JobAttempt(this.#engine, claim, this.#config)
    const blockingMs = Math.min(this.#config.claimMs * 2 ** claim.lost, ALONE_MS_MAX)
    this.attempts.set(claim.token, attempt)
    this.#running.started(claim.token, {
      worker: this.#wake,
      isAlone: claim.lost > 0,
      blocksUntil: performance.now() + blockingMs,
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
 * Lists the timer keys of due jobs. `next` has the first `limit` of them in execution order, and
 * `listed` has all that were read. The commit does not validate the list, so new jobs cause no
 * conflict.
 */
async function dueTimers(run: TransactionRun, due: Span, limit: number) {
  let page = await run.list(due, { limit: limit + 1, isCompared: false })
  const dateAt = (at: number) => parseTimer(page[at]?.[0] ?? '').date
  const date = dateAt(limit - 1)
  // If the page ends within a millisecond whose jobs have stored positions, read the rest of that
  // millisecond: the job that was added first can sort anywhere in it.
  if (
    page.length > limit &&
    dateAt(limit) === date &&
    page.some(([, position]) => position !== '')
  ) {
    const { to } = startingWith(`${folderOf(due.from)}/${date}`)
    page = await run.list({ ...due, to }, { limit: limit + ORDERED_MAX, isCompared: false })
  }
  const ordered = page
    .map(([timer, position]) => ({
      timer,
      date: parseTimer(timer).date,
      position: Number(position) || 0,
    }))
    .sort((a, b) => (a.date === b.date ? a.position - b.position : a.date < b.date ? -1 : 1))
  return {
    listed: page.map(([timer]) => timer),
    next: ordered.slice(0, limit).map(({ timer }) => timer),
  }
}
