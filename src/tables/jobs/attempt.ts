/**
 * One execution of a job's handler. It renews the claim meanwhile, and then completes or releases
 * the job. Each of these writes requires the claim's token, and retries through outages.
 */
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { Job } from '../api/api.js'
import { hasKind, TablesError } from '../api/errors.js'
import { CONFLICT } from '../commit/commit-queue.js'
import type { Engine } from '../engine/engine.js'
import type { Transaction, TransactionFunction } from '../engine/transaction.js'
import {
  claimTokenOf,
  extendClaim,
  parseJob,
  payloadOf,
  type StoredJob,
  serializeJob,
} from '../format/jobs.js'
import { deadPathOf, tableAndKeyOf } from '../format/paths.js'
import { nextRunOf } from '../format/plan.js'
import { dateOf } from '../format/timers.js'
import { isFull } from '../store/store.js'
import { pause } from '../store/waiting.js'
import {
  completeJob,
  isPermanent,
  markDead,
  readableFailure,
  retryDelayMs,
  shortMessageOf,
  stackOf,
  type WorkerConfig,
} from './failures.js'

/** How often `finish` may rerun its function after conflicts. It has no deadline to stop it. */
const FINISH_RUNS_MAX = 100

export type JobHandler = (
  text: string,
  job: Omit<Job<unknown>, 'finish'>,
  finish: (change: TransactionFunction) => Promise<void>,
) => unknown

export interface JobClaim {
  readonly path: string
  /** The job's stored value after it was claimed. */
  readonly text: string
  readonly due: string | undefined
  readonly token: string
  readonly attempt: number
  /** The time at which the claim expires unless it is renewed. */
  readonly until: number
  /** The number of consecutive claims of this job that expired before this one. */
  readonly lost: number
}

export class JobAttempt {
  readonly #engine: Engine
  readonly #claim: JobClaim
  readonly #config: WorkerConfig
  readonly #abort = new AbortController()
  #until: number
  #deadline: NodeJS.Timeout | undefined
  #renewals: NodeJS.Timeout | undefined
  #timeLimit: NodeJS.Timeout | undefined
  #isRenewing = false
  #finished: Promise<void> | undefined
  #isFinishing = false
  #isHandling = false
  /** True if the handler has accessed its abort signal, and so may have returned early on abort. */
  #hasUsedSignal = false
  #isCutOff = false
  #isReleased = false
  #isStoreFull = false
  /** The job was completed, or the loss of its claim was already handled. */
  #isAccountedFor = false

  constructor(engine: Engine, claim: JobClaim, config: WorkerConfig) {
    this.#engine = engine
    this.#claim = claim
    this.#config = config
    this.#until = claim.until
  }

  /**
   * Runs the handler, then records the outcome. `claimsNext` returns whether to commit the job's
   * completion together with the claims of the worker's next jobs.
   */
  async run(handler: JobHandler, claimsNext: () => boolean): Promise<void> {
    const { signal } = this.#abort
    try {
      // Renew the claim first if it is half expired: its response may have been delayed.
      if (this.#leftMs < this.#config.claimMs / 2) await this.#renew()
      signal.throwIfAborted()
      await this.#handle(handler)
      if (this.#finished === undefined && this.#hasUsedSignal) signal.throwIfAborted()
      // If the handler's `finish` failed, the attempt fails even if nobody awaited that call.
      await (this.#finished ?? this.#end(claimsNext()))
    } catch (thrown) {
      const error = readableFailure(thrown)
      // Wait for any `finish` in flight, because it may still commit.
      await this.#finished?.catch(() => {})
      this.#stopRenewing()
      // Report the handler's error even if the job is completed or belongs to another worker.
      const report = await this.#release(error).catch(() => error)
      if (report !== signal.reason && !hasKind(report, 'ClaimLost')) this.#engine.report(report)
    } finally {
      this.#stopRenewing()
    }
  }

  /** Aborts the attempt because its worker is closing. An unfinished attempt is not counted. */
  cutOff(): void {
    this.#stopRenewing()
    clearTimeout(this.#timeLimit)
    this.#isCutOff = true
    this.#abort.abort(new TablesError('Closed', 'the worker is closed'))
    if (!this.#isHandling || this.#config.attempts === 1) return
    const { path, token, attempt } = this.#claim
    this.#write(async (transaction) => {
      const job = parseJob(await transaction.get(path))
      if (job.claim === token)
        transaction.set(path, serializeJob({ ...job, attempts: attempt - 1, cutOff: true }))
    }).catch(this.#engine.report)
  }

  get #leftMs(): number {
    return this.#until - this.#engine.now()
  }

  async #handle(handler: JobHandler): Promise<void> {
    const { path, text, attempt } = this.#claim
    const reveal = (): AbortSignal => {
      this.#hasUsedSignal = true
      return this.#abort.signal
    }
    const job = {
      id: String(tableAndKeyOf(path).key),
      attempt,
      get signal() {
        return reveal()
      },
    }
    const finish = (change: TransactionFunction): Promise<void> => {
      this.#finished = this.#finishQueued(change)
      this.#finished.catch(() => {})
      return this.#finished
    }
    this.#renewals = setInterval(() => {
      // Postpone the renewal while `finish` is in flight, because the two would conflict.
      const canWait = this.#isFinishing && this.#leftMs > this.#config.claimMs / 2
      if (!canWait && !this.#isRenewing) void this.#renew()
    }, this.#config.claimMs / 3)
    this.#watchDeadline()
    this.#isHandling = true
    try {
      await this.#inTime(() => handler(text, job, finish))
    } finally {
      clearTimeout(this.#timeLimit)
      this.#isHandling = false
    }
  }

  /** Enforces the time limit. A handler cannot be killed, so it may outlive the failed attempt. */
  #inTime(handle: () => unknown): unknown {
    const { timeoutMs } = this.#config
    if (timeoutMs > TIMER_MS_MAX) return handle()
    return new Promise((resolve, reject) => {
      this.#timeLimit = setTimeout(() => {
        const error = new TablesError('JobFailed', `the handler took more than ${timeoutMs} ms`)
        reject(error)
        this.#abort.abort(error)
      }, timeoutMs)
      Promise.resolve(handle()).then(resolve, reject)
    })
  }

  /** Extends the claim. If a job with the same id has replaced this one, postpones that job. */
  async #renew(): Promise<void> {
    const { path, token } = this.#claim
    this.#isRenewing = true
    try {
      const { job, until } = await this.#write(async (transaction) => {
        const job = parseJob(await transaction.get(path))
        const until = this.#engine.now() + this.#config.claimMs
        if (claimTokenOf(job) === token)
          transaction.set(path, serializeJob(extendClaim(job, until)))
        return { job, until }
      })
      if (claimTokenOf(job) === token) this.#until = until
      else this.#stopRenewing()
      if (job.claim === token) this.#watchDeadline()
      // The claim is gone. During `finish` that may mean success, so let `finish` report any loss.
      else if (!this.#isFinishing) this.#lose(job)
    } catch (error) {
      if (hasKind(error, 'Closed')) this.#abort.abort(error)
      else this.#engine.report(error)
    } finally {
      this.#isRenewing = false
    }
  }

  #watchDeadline(): void {
    clearTimeout(this.#deadline)
    if (this.#renewals === undefined) return
    this.#deadline = setTimeout(() => this.#lose(null), Math.max(0, this.#leftMs))
  }

  #stopRenewing(): void {
    clearTimeout(this.#deadline)
    clearInterval(this.#renewals)
    this.#renewals = undefined
  }

  /**
   * Aborts the attempt because its claim is lost, and reports an error if the claim expired. `job`
   * is the job as now stored, or null if the claim's deadline passed locally.
   */
  #lose(job: StoredJob | null): TablesError {
    const hasExpired =
      !this.#isReleased && (job === null || job.claim !== undefined || this.#leftMs <= 0)
    const message = hasExpired
      ? `the claim of attempt ${this.#claim.attempt} expired, so the job may run again: the store ` +
        'was unreachable, the event loop was blocked, or the clocks differ'
      : 'this worker no longer has the job'
    const error = new TablesError('ClaimLost', message, tableAndKeyOf(this.#claim.path))
    if (this.#isAccountedFor) return error
    this.#isAccountedFor = true
    this.#abort.abort(error)
    if (hasExpired && !this.#isCutOff) this.#engine.report(error)
    return error
  }

  /**
   * Completes the job. If `isWithClaim`, this commits together with the claims of the next jobs.
   * Otherwise it uses the commit queue for claims, where no application code can delay it.
   */
  async #end(isWithClaim: boolean): Promise<void> {
    try {
      if (isWithClaim) return await this.#finishQueued(null)
    } catch (error) {
      if (!hasKind(error, 'Indeterminate')) throw error
    }
    this.#stopRenewing()
    await this.#finish(null, 'claims')
  }

  /** Completes the job in the main commit queue. Renewals continue, since the wait may be long. */
  #finishQueued(change: TransactionFunction | null): Promise<void> {
    this.#isFinishing = true
    return this.#finish(change, 'jobs').finally(() => {
      this.#isFinishing = false
    })
  }

  async #finish(change: TransactionFunction | null, lane: 'claims' | 'jobs'): Promise<void> {
    const { path, token } = this.#claim
    let runs = 0
    const ending = async (transaction: Transaction): Promise<StoredJob | null> => {
      const job = parseJob(await transaction.get(path))
      const isOwn = job.claim === token
      // A lost claim may still finish if the job was only marked as dead, as nobody has rerun it.
      if (!isOwn && parseJob(await transaction.get(deadPathOf(path))).claim !== token) return job
      // Complete the job first, so that `change` can add a successor with the same id.
      if (isOwn) completeJob(transaction, path, job)
      else transaction.set(deadPathOf(path), undefined)
      if (change === null) return null
      if (++runs > FINISH_RUNS_MAX)
        throw new TablesError('Unavailable', CONFLICT, tableAndKeyOf(path))
      await change(transaction)
      if (isOwn) transaction.replaced.delete(path)
      return null
    }
    const instead = await this.#write(ending, lane)
    if (instead !== null) throw this.#lose(instead)
    this.#isAccountedFor = true
    this.#stopRenewing()
  }

  /**
   * Records a failed attempt: schedules a retry, marks the job as dead, or unblocks the job that
   * has replaced it. Returns the error to report.
   */
  async #release(cause: unknown): Promise<unknown> {
    const { path, token, attempt, due } = this.#claim
    const { attempts, deadTtlMs: ttlMs } = this.#config
    const isFree = this.#isCutOff && attempts > 1
    const isLast = attempt >= attempts || isPermanent(cause)
    const pauseMs =
      isFree || isLast ? 0 : retryDelayMs(this.#claim, cause, this.#config, this.#engine.report)
    const { report, instead } = await this.#write(async (transaction) => {
      const job = parseJob(await transaction.get(path))
      const [{ behind }, payload] = [job, payloadOf(job)]
      if (behind?.claim === token)
        transaction.set(path, serializeJob({ due: behind.at, ...payload }))
      if (job.claim !== token) return { report: cause, instead: job }
      if (isFree) {
        transaction.set(path, serializeJob({ due, ...payload, attempts: attempt - 1 }))
        return { report: null }
      }
      const at = this.#engine.now()
      const next = dateOf(at + pauseMs)
      const nextRun = nextRunOf(path, job)?.due
      if (isLast || (nextRun !== undefined && nextRun <= next)) {
        const failure = { cause, at, ttlMs, stack: this.#isStoreFull ? undefined : stackOf(cause) }
        return { report: markDead(transaction, path, { ...payload, attempts: attempt }, failure) }
      }
      const error = shortMessageOf(cause)
      transaction.set(path, serializeJob({ due: next, ...payload, attempts: attempt, error }))
      const message = `attempt ${attempt} failed: ${error}`
      return { report: new TablesError('JobFailed', message, { ...tableAndKeyOf(path), cause }) }
    })
    if (instead !== undefined) this.#lose(instead)
    this.#isReleased = true
    return report
  }

  /** Writes, and retries while the store is full, because that is not the job's fault. */
  async #write<R>(change: TransactionFunction<R>, lane: 'claims' | 'jobs' = 'claims'): Promise<R> {
    const engine = this.#engine
    for (let failures = 0; ; await pause(failures++)) {
      try {
        return await engine.background(lane, engine.closed, change)
      } catch (error) {
        const isTransient =
          (hasKind(error, 'Refused') && isFull(error)) ||
          (hasKind(error, 'Indeterminate') && lane === 'claims')
        if (!isTransient) throw error
        this.#isStoreFull ||= isFull(error)
        if (failures === 0) engine.report(error)
      }
    }
  }
}
