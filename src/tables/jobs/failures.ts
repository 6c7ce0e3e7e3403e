/** What follows when an attempt fails: a pause, or the end of the job. */
import { inspect, types } from 'node:util'
import { TIMER_MS_MAX } from '../../base/timers.js'
import { backoffMs as doubling } from '../../consensus/client/retry.js'
import type { DeadJob, WorkOptions } from '../api/api.js'
import { messageOf, type Place, requireCount, requirePositive, TablesError } from '../api/errors.js'
import type { Transaction } from '../engine/transaction.js'
import { payloadOf, type StoredJob, textOf } from '../format/jobs.js'
import { deadPathOf, placeOf } from '../format/paths.js'
import { nextRunOf } from '../format/plan.js'
import { dateOf } from '../format/timers.js'

const PAUSE_MS_MIN = 1_000
const PAUSE_MS_MAX = 3_600_000
const ERROR_LENGTH_MAX = 1_000
const STACK_LENGTH_MAX = 4_000
/** A program may have two copies of the class, by `require` and by `import`. */
const PERMANENT = Symbol.for('quorate.PermanentError')

/**
 * A handler throws it if another attempt would be useless: the job is dead at once.
 *
 *     if (response.status === 404) throw new PermanentError('no such mailbox')
 */
export class PermanentError extends Error {
  /** The name of the class, as a stack trace shows it. */
  override name = 'PermanentError'

  /** Takes the arguments of `Error`. The dead job keeps the message in its `error`. */
  constructor(message?: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    Object.defineProperty(this, PERMANENT, { value: true })
  }
}

export const isPermanent = (error: unknown): boolean => PERMANENT in Object(error)

/** The options of a worker, checked and with their defaults. */
export type Rules = ReturnType<typeof rulesOf>

export function rulesOf(options: WorkOptions, place: Place) {
  const { concurrency = 1, attempts = 20, claimMs = 15_000, backoffMs, jitter = 0 } = options
  const { timeoutMs = Number.POSITIVE_INFINITY, deadTtlMs = Number.POSITIVE_INFINITY } = options
  requireCount('concurrency', concurrency, 1, place)
  requireCount('attempts', attempts, 1, place)
  for (const [name, ms] of Object.entries({ claimMs, timeoutMs, deadTtlMs }))
    requirePositive(name, ms, place)
  if (typeof backoffMs !== 'function') requireAmount('backoffMs', backoffMs ?? 0, place)
  requireAmount('jitter', jitter, place, 1)
  const given = { concurrency, attempts, timeoutMs, backoffMs, jitter, deadTtlMs }
  return { ...given, claimMs: Math.min(claimMs, TIMER_MS_MAX) }
}

/** If the program's function fails, that is reported, and the default applies. */
export function pauseAfter(
  { attempt, path }: { readonly attempt: number; readonly path: string },
  error: unknown,
  { backoffMs, jitter }: Rules,
  report: (error: Error) => void,
): number {
  let ms = doubling(PAUSE_MS_MIN, PAUSE_MS_MAX, attempt - 1)
  try {
    const own = (typeof backoffMs === 'function' ? backoffMs(attempt, error) : backoffMs) ?? ms
    if (types.isPromise(own)) {
      own.catch(() => {})
      throw new Error('it must not be async')
    }
    requireAmount('its result', own, {})
    ms = own
  } catch (cause) {
    const message = `backoffMs failed: ${messageOf(cause)}`
    report(new TablesError('Invalid', message, { ...placeOf(path), cause }))
  }
  return jitter === 0 ? ms : ms * (1 + jitter * Math.random())
}

export interface Death {
  readonly cause: unknown
  readonly at: number
  readonly ttlMs: number
  readonly stack?: string | undefined
}

/** Keeps a job as dead, and returns what to report. A claim that ran out may still finish it. */
export function bury(transaction: Transaction, path: string, job: StoredJob, death: Death) {
  const { attempts = 0, claim } = job
  const { cause, at, ttlMs, stack } = death
  const error = errorOf(cause)
  const expires = Number.isFinite(ttlMs) ? dateOf(at + ttlMs) : undefined
  const dead = { expires, ...payloadOf(job), attempts, error, failed: dateOf(at), stack, claim }
  end(transaction, path, job)
  transaction.set(deadPathOf(path), textOf(dead))
  // Unlike the error, a stack can be left out.
  if (stack !== undefined) transaction.run.needsSpace = true
  const message = `the job is dead after attempt ${attempts}: ${error}`
  return new TablesError('JobDead', message, { ...placeOf(path), cause })
}

export function end(transaction: Transaction, path: string, job: StoredJob): void {
  const next = nextRunOf(path, job)
  transaction.set(path, next && textOf(next))
}

/** Returns what a program is shown of a dead job's end. 0.4.0 stored neither time nor stack. */
export function failureOf(job: StoredJob): Omit<DeadJob, 'id' | 'data'> {
  const { attempts, error, failed, stack } = job
  return {
    ...{ attempts: Number(attempts), error: String(error) },
    ...(failed && { failedAt: new Date(failed) }),
    ...(stack && { stack: String(stack) }),
  }
}

export const errorOf = (cause: unknown): string =>
  (messageOf(cause) || String(cause)).slice(0, ERROR_LENGTH_MAX)

/** Includes the causes, but no other property: the error of a request may hold its credentials. */
export function stackOf(error: unknown): string | undefined {
  let text = ''
  for (let one = Object(error); typeof one.stack === 'string'; one = Object(one.cause)) {
    // A long message would leave no space for the lines.
    text += `${text && '\nCaused by: '}${one.stack.replace(one.message, (all: string) => all.slice(0, ERROR_LENGTH_MAX))}`
    if (text === '' || text.length >= STACK_LENGTH_MAX) break
  }
  return text.slice(0, STACK_LENGTH_MAX) || undefined
}

function requireAmount(name: string, value: number, place: Place, max = Number.MAX_VALUE): void {
  if (typeof value === 'number' && value >= 0 && value <= max) return
  const range = max === Number.MAX_VALUE ? 'a finite, non-negative number' : `between 0 and ${max}`
  throw new TablesError('Invalid', `${name} must be ${range}, got ${inspect(value)}`, place)
}
