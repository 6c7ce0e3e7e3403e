/**
 * Tracks an instance's running jobs across all queues. A job whose claim expired may have crashed
 * its process. Its next attempt therefore runs alone, so that another crash cannot use up the
 * attempts of other jobs.
 */
import { TIMER_MS_MAX } from '../../base/timers.js'

export interface RunningJob {
  readonly worker: Wake
  readonly isAlone: boolean
  /** The `performance.now` time at which other jobs stop waiting for this job, in case it hangs. */
  readonly blocksUntil: number
}

/** Wakes a worker. The function also serves as the worker's identity. */
type Wake = () => void

export class RunningJobs {
  /** The running jobs, by claim token. */
  readonly jobs = new Map<string, RunningJob>()
  readonly workers = new Set<Wake>()
  #claims = 0
  #alone: RunningJob | null = null
  /** The worker whose next job must run alone. No other worker claims until that job starts. */
  #waiting: Wake | null = null
  #aloneSince = 0
  /** The workers that could not claim a due job because another job was running alone. */
  readonly #heldUp = new Set<Wake>()
  /**
   * Until this time no job starts running alone, so that other queues can catch up. One crash can
   * leave many jobs that must run alone.
   */
  #sharedUntil = 0
  #timer: NodeJS.Timeout | undefined

  /**
   * Returns whether the worker may claim jobs now. If not, the worker is woken when it should ask
   * again. `isBlocked` is true if the worker's next job must run alone.
   */
  allows(worker: Wake, isBlocked: boolean): boolean {
    const waitMs = this.#allowedAt(worker, isBlocked) - performance.now()
    if (waitMs <= 0) return true
    if (this.#alone !== null) this.#heldUp.add(worker)
    if (waitMs === Number.POSITIVE_INFINITY) return false
    clearTimeout(this.#timer)
    this.#timer = setTimeout(() => this.#wakeAll(), Math.min(waitMs, TIMER_MS_MAX)).unref()
    return false
  }

  /** True if no job is running alone or waiting to do so. */
  get isShared(): boolean {
    return this.#alone === null && this.#waiting === null
  }

  /** Runs and tracks a transaction that claims jobs. `claim` must start them before it resolves. */
  async claiming<R>(worker: Wake, claim: (mayRunAlone: boolean) => Promise<R>): Promise<R> {
    const mayRunAlone = this.#waiting === worker
    this.#claims++
    try {
      return await claim(mayRunAlone)
    } finally {
      this.#claims--
      if (mayRunAlone) this.stopWaiting(worker)
      else this.#waiting?.()
    }
  }

  waitToRunAlone(worker: Wake): void {
    this.#waiting ??= worker
  }

  stopWaiting(worker: Wake): void {
    if (this.#waiting !== worker) return
    this.#waiting = null
    this.#wakeAll()
  }

  started(token: string, job: RunningJob): void {
    this.jobs.set(token, job)
    if (job.isAlone) this.#alone = job
    if (job.isAlone) this.#aloneSince = performance.now()
  }

  ended(token: string): void {
    const wasAlone = this.jobs.get(token) === this.#alone
    this.jobs.delete(token)
    if (wasAlone) {
      const now = performance.now()
      const hasHeldUp = [...this.#heldUp].some((worker) => worker !== this.#alone?.worker)
      const aloneMs = Math.min(now, this.#alone?.blocksUntil ?? now) - this.#aloneSince
      if (hasHeldUp) this.#sharedUntil = now + aloneMs / 2
      this.#heldUp.clear()
      this.#alone = null
    }
    if (wasAlone || this.#waiting !== null) this.#wakeAll()
  }

  #allowedAt(worker: Wake, isBlocked: boolean): number {
    let blocksUntil = this.#alone?.blocksUntil ?? 0
    if (this.#waiting === null) return blocksUntil
    if (performance.now() < this.#sharedUntil) return isBlocked ? this.#sharedUntil : blocksUntil
    if (this.#waiting !== worker || this.#claims > 0) return Number.POSITIVE_INFINITY
    for (const job of this.jobs.values()) blocksUntil = Math.max(blocksUntil, job.blocksUntil)
    return blocksUntil
  }

  #wakeAll(): void {
    for (const wake of this.workers) wake()
  }
}
