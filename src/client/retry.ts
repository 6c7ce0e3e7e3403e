/** Sends a request without a session to one member after the other, as `core/retry.ts` permits. */

import { backoffMs, type FailureType, mayRepeat, type Repeat } from '../consensus/client/retry.js'
import type { RpcError } from '../rpc/status.js'
import { ClientError, ofRead } from './errors.js'
import { verdictOfError } from './verdict.js'

/** Pause after all endpoints were tried. It grows with each round, up to the second value. */
const PAUSE_MS_MIN = 25
const PAUSE_MS_MAX = 800

export interface Failure {
  readonly type: FailureType
  /** Its kind says whether the request may have been executed. */
  readonly error: ClientError
}

export interface Attempt<T> {
  /** No other member is left, so it gets all of the remaining time. */
  readonly isLast?: boolean
  send(timeoutMs: number): Promise<T>
  failureOf(thrown: unknown): Failure
}

export interface Retries {
  readonly repeat: Repeat
  /** Over all attempts. */
  readonly timeoutMs: number
  /** Of one attempt, if another may follow after it was not answered. */
  readonly attemptTimeoutMs: number
  /** Number of attempts between two pauses. Default: no pauses. */
  readonly round?: number
  /** Returns why the caller does not want another attempt, or null. */
  readonly stopped?: () => ClientError | null
}

/** `next` returns null if no member is left to ask. Throws ClientError, or what `next` throws. */
export async function retried<T>(retries: Retries, next: () => Attempt<T> | null): Promise<T> {
  const { repeat, attemptTimeoutMs, round = Number.POSITIVE_INFINITY, stopped } = retries
  const end = performance.now() + retries.timeoutMs
  let last = stopped?.() ?? null
  // An attempt that may have begun is reported rather than the rejections of others.
  let unknown: ClientError | null = null
  for (let n = 1, attempt = last === null ? next() : null; attempt !== null; n++) {
    const left = Math.max(1, end - performance.now())
    const isOnly = repeat === 'write' || attempt.isLast === true
    try {
      return await attempt.send(isOnly ? left : Math.min(left, attemptTimeoutMs))
    } catch (thrown) {
      const { type, error } = attempt.failureOf(thrown)
      if (!mayRepeat(repeat, type)) throw error
      if (type === 'Unknown') unknown = error
      last = error
    }
    const pauseMs = n % round === 0 ? backoffMs(PAUSE_MS_MIN, PAUSE_MS_MAX, n / round - 1) : 0
    const isLate = performance.now() + pauseMs >= end
    if (pauseMs > 0 && !isLate && stopped?.() == null)
      await new Promise((resolve) => setTimeout(resolve, pauseMs))
    const stop = stopped?.() ?? null
    if (stop !== null) throw repeat === 'read' ? stop : (unknown ?? stop)
    attempt = isLate ? null : next()
  }
  if (unknown !== null) throw repeat === 'read' ? ofRead(unknown) : unknown
  throw last ?? new ClientError('Unavailable', 'no endpoint answered')
}

/** Lasts until space is freed. */
const NO_SPACE = 'etcdserver: mvcc: database space exceeded'

/** Classifies the error of a call of etcd's API. */
export function failureOf(error: RpcError, endpoint: string): Failure {
  const { code, message } = error
  const verdict = verdictOfError(error)
  switch (verdict.type) {
    case 'Rejected':
      return { type: 'Refused', error: verdict.error }
    case 'NotLeader':
      return { type: 'NotExecuted', error: new ClientError('NoLeader', message, code) }
    case 'Overloaded':
      return {
        type: message === NO_SPACE ? 'Refused' : 'NotExecuted',
        error: new ClientError('Overloaded', message, code),
      }
    case 'Unreachable': {
      const text = `${endpoint}: ${verdict.reason}`
      return { type: 'NotExecuted', error: new ClientError('Unavailable', text) }
    }
    case 'Indeterminate':
      return {
        type: message === NO_SPACE ? 'Refused' : 'Unknown',
        error: new ClientError('Indeterminate', `${endpoint}: ${verdict.reason}`, code),
      }
    case 'Answer':
      throw new Error('an error is no answer')
  }
}
