/** The state of one `db.read` or `db.write` across all of its attempts, and its deadline. */
import { TIMER_MS_MAX } from '../../base/timers.js'
import { onAbort } from '../../client/abort.js'
import type { CallOptions } from '../api/api.js'
import { messageOf, requirePositive, TablesError } from '../api/errors.js'

export const TIMEOUT_MS = 15_000

export class Call {
  /** The caller has received a result or an error, so nothing more may be sent for this call. */
  isOver = false
  /** The call's writes were sent, and are not known to have failed. */
  mayCommit = false
  /** The number of this call's commits that conflicted with another process. */
  conflicts = 0
  /** Why the last attempt failed. */
  lastError: unknown
  /** The deadline, on the `performance.now` clock. */
  endsAt = 0

  /** Returns the result of `work`, or rejects when the timeout expires or the signal aborts. */
  static within<R>(options: CallOptions, work: (call: Call) => Promise<R>): Promise<R> {
    return new Promise((resolve, reject) => {
      const { signal, timeoutMs = TIMEOUT_MS } = options
      requirePositive('timeoutMs', timeoutMs)
      signal?.throwIfAborted()
      const call = new Call()
      call.endsAt = performance.now() + timeoutMs
      const end = <T>(settle: (value: T) => void, value: T): void => {
        call.isOver = true
        clearTimeout(timer)
        forget()
        settle(value)
      }
      const giveUp = (error: unknown) => end(reject, call.mayCommit ? indeterminate(error) : error)
      const late = () => giveUp(call.#timeoutError(timeoutMs))
      const timer = timeoutMs > TIMER_MS_MAX ? undefined : setTimeout(late, timeoutMs)
      const forget = onAbort(signal, () => giveUp(signal?.reason))
      work(call).then(
        (value) => end(resolve, value),
        (error) => end(reject, error),
      )
    })
  }

  /** Records that the last attempt definitely did not commit. */
  failed(lastError?: unknown): void {
    this.mayCommit = false
    this.lastError = lastError
  }

  #timeoutError(timeoutMs: number): TablesError {
    const cause = this.lastError
    const why = cause === undefined ? '' : `: ${messageOf(cause)}`
    return new TablesError('Unavailable', `no result within ${timeoutMs} ms${why}`, { cause })
  }
}

export function indeterminate(cause: unknown): TablesError {
  const message = `the write may have committed: ${messageOf(cause)}`
  return new TablesError('Indeterminate', message, { cause })
}
