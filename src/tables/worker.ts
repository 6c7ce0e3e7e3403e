/**
 * Runs the jobs of a queue. A claim writes a random token into the job and makes it due again a
 * little later. The worker postpones that while the handler runs, so the job of a failed process
 * returns by itself. Whatever ends an attempt requires the token.
 */
import { randomUUID } from 'node:crypto'
import { TIMER_MS_MAX } from '../base/timers.js'
import { backoffMs } from '../consensus/client/retry.js'
import type { Job, WorkOptions } from './api.js'
import type { Engine } from './engine.js'
import { hasKind, messageOf, requireCount, requirePositive, TablesError } from './errors.js'
import { deadOf, dueOf, placeOf } from './paths.js'
import { Schedule } from './schedule.js'
import { dateOf } from './timers.js'
import type { Change, Transaction } from './transaction.js'
import { membersOf } from './values.js'
import { Sleeper } from './waiting.js'

const PAUSE_MS_MIN = 1_000
const PAUSE_MS_MAX = 3_600_000
const CLOSE_MS = 5_000
const ERROR_LENGTH_MAX = 1_000

type Handler = (
  text: string,
  job: Omit<Job<unknown>, 'finish'>,
  finish: (change: Change) => Promise<void>,
) => unknown

interface Claim {
  readonly path: string
  readonly text: string
  readonly token: string
  readonly attempt: number
  /** When it ends unless it is renewed. */
  readonly until: number
}

export class QueueWorker {
  readonly schedule: Schedule<Claim | TablesError>
  /** Has the signal of each job that runs. */
  readonly running = new Set<AbortController>()
  readonly #engine: Engine
  readonly #queue: string
  readonly #handler: Handler
  readonly #attempts: number
  readonly #claimMs: number
  readonly #followed: Promise<void>
  readonly #closing = new Sleeper()
  #closed: Promise<void> | null = null

  constructor(engine: Engine, queue: string, handler: Handler, options: WorkOptions) {
    const { concurrency = 1, attempts = 20, claimMs = 15_000 } = options
    requireCount('concurrency', concurrency, 1, { table: queue })
    requireCount('attempts', attempts, 1, { table: queue })
    requirePositive('claimMs', claimMs, { table: queue })
    this.#engine = engine
    this.#queue = queue
    this.#handler = handler
    this.#attempts = attempts
    this.#claimMs = Math.min(claimMs, TIMER_MS_MAX)
    this.schedule = new Schedule(engine, dueOf(queue), {
      capacity: () => concurrency - this.running.size,
      take: (transaction, path, text) => this.#claim(transaction, path, text),
      taken: (claim) => (claim instanceof Error ? engine.report(claim) : void this.#run(claim)),
    })
    this.#followed = this.schedule.follow()
  }

  close(): Promise<void> {
    this.schedule.stop()
    this.#closed ??= this.#followed.then(async () => {
      if (this.running.size > 0) await this.#closing.sleep(CLOSE_MS)
      for (const job of this.running) job.abort(new TablesError('Closed', 'the worker is closed'))
    })
    return this.#closed
  }

  /** Attempts are counted here, so that a job which kills its process ends as dead, too. */
  #claim(transaction: Transaction, path: string, text: string): Claim | TablesError {
    const made = Number(membersOf(text).attempts) || 0
    const until = this.#engine.now() + this.#claimMs
    const claim = { path, text, token: randomUUID(), attempt: made + 1, until }
    if (made >= this.#attempts)
      return this.#fail(transaction, { ...claim, attempt: made }, new Error('its claim ran out'))
    transaction.set(path, jobText(claim, until, { claim: claim.token }))
    return claim
  }

  async #run(claim: Claim): Promise<void> {
    const lost = new AbortController()
    this.running.add(lost)
    try {
      await this.#attempt(claim, lost)
    } catch (error) {
      const failed = this.#holding(claim, (transaction) => this.#fail(transaction, claim, error))
      // If the job is over or belongs to another worker, the handler's error is still reported.
      const report = await failed.catch(() => error)
      if (!hasKind(report, 'ClaimLost')) this.#engine.report(report)
    } finally {
      this.running.delete(lost)
      this.schedule.sleeper.wake()
      if (this.running.size === 0) this.#closing.wake()
    }
  }

  async #attempt(claim: Claim, lost: AbortController): Promise<void> {
    const { path, text, attempt } = claim
    const stopRenewing = this.#renew(claim, lost)
    let finished: Promise<void> | undefined
    const finish = (change: Change): Promise<void> => {
      finished = this.#holding(claim, (transaction) => {
        // First, so that the change can add a successor with the same id.
        transaction.set(path, undefined)
        return change(transaction)
      }).then(stopRenewing)
      finished.catch(() => {})
      return finished
    }
    try {
      const id = String(placeOf(path).key)
      await this.#handler(text, { id, attempt, signal: lost.signal }, finish)
      // A `finish` that failed fails the attempt, even if the handler has not noticed.
      await (finished ?? finish(() => {}))
    } finally {
      stopRenewing()
    }
  }

  /** Keeps the claim until the returned function is called, or aborts `lost`. */
  #renew(claim: Claim, lost: AbortController): () => void {
    const { now } = this.#engine
    const lose = () => lost.abort(claimLost(claim))
    let deadline = setTimeout(lose, Math.max(0, claim.until - now()))
    let isStopped = false
    const renewals = setInterval(async () => {
      const until = now() + this.#claimMs
      const text = jobText(claim, until, { claim: claim.token })
      try {
        await this.#holding(claim, (transaction) => transaction.set(claim.path, text))
        clearTimeout(deadline)
        if (!isStopped) deadline = setTimeout(lose, Math.max(0, until - now()))
      } catch (error) {
        if (!isStopped && hasKind(error, 'ClaimLost', 'Closed')) lose()
      }
    }, this.#claimMs / 3)
    const stop = (): void => {
      isStopped = true
      clearTimeout(deadline)
      clearInterval(renewals)
    }
    lost.signal.addEventListener('abort', stop)
    return stop
  }

  #holding<R>(claim: Claim, change: Change<R>): Promise<R> {
    return this.#engine.write(async (transaction) => {
      const stored = membersOf(await transaction.get(claim.path))
      if (stored.claim !== claim.token) throw claimLost(claim)
      return change(transaction)
    })
  }

  /** Postpones the job or keeps it as dead. Returns what to report. */
  #fail(transaction: Transaction, claim: Claim, cause: unknown): TablesError {
    const { path, attempt } = claim
    const error = messageOf(cause).slice(0, ERROR_LENGTH_MAX)
    const about = { ...placeOf(path), cause }
    if (attempt < this.#attempts) {
      const due = this.#engine.now() + backoffMs(PAUSE_MS_MIN, PAUSE_MS_MAX, attempt - 1)
      transaction.set(path, jobText(claim, due, { error }))
      return new TablesError('JobFailed', `attempt ${attempt} failed: ${error}`, about)
    }
    const dead = deadOf(this.#queue) + path.slice(this.#queue.length)
    transaction.set(path, undefined)
    transaction.set(dead, jobText(claim, null, { error }))
    return new TablesError('JobDead', `the job is dead after attempt ${attempt}: ${error}`, about)
  }
}

function jobText({ text, attempt }: Claim, due: number | null, more: object): string {
  const time = due === null ? {} : { due: dateOf(due) }
  return JSON.stringify({ ...time, data: membersOf(text).data, attempts: attempt, ...more })
}

function claimLost({ path }: Claim): TablesError {
  return new TablesError('ClaimLost', 'this worker no longer has the job', placeOf(path))
}
