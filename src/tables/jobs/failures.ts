/** Handles a failed attempt: computes the retry delay, or marks the job as dead. */
import { inspect, types } from 'node:util'
import { TIMER_MS_MAX } from '../../base/timers.js'
import { backoffMs as doubling } from '../../consensus/client/retry.js'
import type { DeadJob, WorkOptions } from '../api/api.js'
import { messageOf, type Place, requireCount, requirePositive, TablesError } from '../api/errors.js'
import type { Transaction } from '../engine/transaction.js'
import { payloadOf, type StoredJob, serializeJob } from '../format/jobs.js'
import { deadPathOf, tableAndKeyOf } from '../format/paths.js'
import { nextRunOf } from '../format/plan.js'
import { dateOf } from '../format/timers.js'

const PAUSE_MS_MIN = 1_000
const PAUSE_MS_MAX = 3_600_000
const ERROR_LENGTH_MAX = 1_000
const STACK_LENGTH_MAX = 4_000
/** Marks a PermanentError. `instanceof` fails if `require` and `import` load two copies of it. */
const PERMANENT = Symbol.for('quorate.PermanentError')

/**
 * Throw this from a handler if a retry cannot succeed. The job becomes dead immediately.
 *
 *     if (response.status === 404) throw new PermanentError('no such mailbox')
 */
export class PermanentError extends Error {
  /** The class name, as shown in a stack trace. */
  override name = 'PermanentError'

  /** Takes the same arguments as `Error`. The dead job stores the message in its `error`. */
  constructor(message?: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    Object.defineProperty(this, PERMANENT, { value: true })
  }
}

export const isPermanent = (error: unknown): boolean => PERMANENT in Object(error)

export type WorkerConfig = ReturnType<typeof workerConfigOf>

export function workerConfigOf(options: WorkOptions, place: Place) {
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

/** Returns the retry delay. If a custom `backoffMs` fails, reports that and uses the default. */
export function retryDelayMs(
  { attempt, path }: { readonly attempt: number; readonly path: string },
  error: unknown,
  { backoffMs, jitter }: WorkerConfig,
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
  } catch (thrown) {
    const cause = readableFailure(thrown)
    const message = `backoffMs failed: ${shortMessageOf(cause)}`
    report(new TablesError('Invalid', message, { ...tableAndKeyOf(path), cause }))
  }
  return jitter === 0 ? ms : ms * (1 + jitter * Math.random())
}

export interface FinalFailure {
  readonly cause: unknown
  readonly at: number
  readonly ttlMs: number
  readonly stack?: string | undefined
}

/**
 * Marks a job as dead, and returns the error to report. A handler whose claim has expired can still
 * finish the job afterwards.
 */
export function markDead(
  transaction: Transaction,
  path: string,
  job: StoredJob,
  failure: FinalFailure,
) {
  const { attempts = 0, claim } = job
  const { cause, at, ttlMs, stack } = failure
  const error = shortMessageOf(cause)
  const expires = Number.isFinite(ttlMs) ? dateOf(at + ttlMs) : undefined
  const dead = { expires, ...payloadOf(job), attempts, error, failed: dateOf(at), stack, claim }
  completeJob(transaction, path, job)
  transaction.set(deadPathOf(path), serializeJob(dead))
  // A stack trace is optional, so it must not use the space that a full store keeps in reserve.
  if (stack !== undefined) transaction.run.needsSpace = true
  const message = `the job is dead after attempt ${attempts}: ${error}`
  return new TablesError('JobDead', message, { ...tableAndKeyOf(path), cause })
}

export function completeJob(transaction: Transaction, path: string, job: StoredJob): void {
  const next = nextRunOf(path, job)
  transaction.set(path, next && serializeJob(next))
}

/** Returns the failure details of a dead job. The time and the stack are absent in older jobs. */
export function failureOf(job: StoredJob): Omit<DeadJob, 'id' | 'data'> {
  const { attempts, error, failed, stack } = job
  return {
    ...{ attempts: Number(attempts), error: String(error) },
    ...(failed && { failedAt: new Date(failed) }),
    ...(stack && { stack: String(stack) }),
  }
}

export function shortMessageOf(cause: unknown): string {
  // `Object.assign(new Error(), body)` can give an error any value as its message.
  const message: unknown = messageOf(cause)
  const text = typeof message === 'string' ? message || String(cause) : inspect(message)
  return text.slice(0, ERROR_LENGTH_MAX)
}

/**
 * Returns what the application threw, or a substitute if reading that value throws, as with a revoked
 * Proxy. A thenable is also replaced, since an async function cannot return it.
 */
export function readableFailure(thrown: unknown): unknown {
  try {
    for (const read of [isPermanent, shortMessageOf, stackOf, inspect]) read(thrown)
    if (typeof Object(thrown).then !== 'function') return thrown
  } catch {
    // The substitute below describes this failure.
  }
  return new Error('the thrown value cannot be read')
}

/**
 * Returns the stack traces of an error and its causes. It omits all other properties, because the
 * error of an HTTP request may contain credentials.
 */
export function stackOf(error: unknown): string | undefined {
  let text = ''
  for (let one = Object(error); typeof one.stack === 'string'; one = Object(one.cause)) {
    // Truncate a long message, which would leave no space for the stack frames.
    const message = typeof one.message === 'string' ? one.message : ''
    text += `${text && '\nCaused by: '}${one.stack.replace(message, (all: string) => all.slice(0, ERROR_LENGTH_MAX))}`
    if (text === '' || text.length >= STACK_LENGTH_MAX) break
  }
  return text.slice(0, STACK_LENGTH_MAX) || undefined
}

function requireAmount(name: string, value: number, place: Place, max = Number.MAX_VALUE): void {
  if (typeof value === 'number' && value >= 0 && value <= max) return
  const range = max === Number.MAX_VALUE ? 'a finite, non-negative number' : `between 0 and ${max}`
  throw new TablesError('Invalid', `${name} must be ${range}, got ${inspect(value)}`, place)
}
