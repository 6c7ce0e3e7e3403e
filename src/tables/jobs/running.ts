/**
 * The jobs that run in an instance, of all queues. A job whose claim has run out may have killed
 * its process. So it runs alone next time, and cannot use up the attempts of others.
 */
import { TIMER_MS_MAX } from '../../base/timers.js'

export interface Started {
  readonly worker: Wake
  readonly isAlone: boolean
  /** By `performance.now`. From then on no job waits for this one, which may never end. */
  readonly quietAt: number
}

/** Stands for a worker. */
type Wake = () => void

export class Running {
  /** By the token of their claim. */
  readonly jobs = new Map<string, Started>()
  readonly workers = new Set<Wake>()
  #claims = 0
  #alone: Started | null = null
  /** Its next job has to run alone. No other worker claims before it has. */
  #waiting: Wake | null = null
  #aloneSince = 0
  /** The workers that had a due job, and were not allowed to claim it. */
  readonly #heldUp = new Set<Wake>()
  /** A crash leaves many such jobs. After each, the other queues catch up until this time. */
  #sharedUntil = 0
  #timer: NodeJS.Timeout | undefined

  /**
   * Whether the worker may claim now. If not, it is woken when that may have changed. `isBlocked`:
   * its next job has to run alone.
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

  /** Whether no job runs alone, or waits for that. */
  get isShared(): boolean {
    return this.#alone === null && this.#waiting === null
  }

  /** `claim` is told whether a job can run alone now, and starts the jobs before it resolves. */
  async claiming<R>(worker: Wake, claim: (isQuiet: boolean) => Promise<R>): Promise<R> {
    const isQuiet = this.#waiting === worker
    this.#claims++
    try {
      return await claim(isQuiet)
    } finally {
      this.#claims--
      if (isQuiet) this.stopWaiting(worker)
      else this.#waiting?.()
    }
  }

  waitForQuiet(worker: Wake): void {
    this.#waiting ??= worker
  }

  stopWaiting(worker: Wake): void {
    if (this.#waiting !== worker) return
    this.#waiting = null
    this.#wakeAll()
  }

  started(token: string, job: Started): void {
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
      const aloneMs = Math.min(now, this.#alone?.quietAt ?? now) - this.#aloneSince
      if (hasHeldUp) this.#sharedUntil = now + aloneMs / 2
      this.#heldUp.clear()
      this.#alone = null
    }
    if (wasAlone || this.#waiting !== null) this.#wakeAll()
  }

  #allowedAt(worker: Wake, isBlocked: boolean): number {
    let quietAt = this.#alone?.quietAt ?? 0
    if (this.#waiting === null) return quietAt
    if (performance.now() < this.#sharedUntil) return isBlocked ? this.#sharedUntil : quietAt
    if (this.#waiting !== worker || this.#claims > 0) return Number.POSITIVE_INFINITY
    for (const job of this.jobs.values()) quietAt = Math.max(quietAt, job.quietAt)
    return quietAt
  }

  #wakeAll(): void {
    for (const wake of this.workers) wake()
  }
}
