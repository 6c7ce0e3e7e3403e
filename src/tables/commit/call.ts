/** A `read` or `write` of a program over all its attempts, until its deadline. */
import { TIMER_MS_MAX } from '../../base/timers.js'
import { onAbort } from '../../client/abort.js'
import type { CallOptions } from '../api/api.js'
import { messageOf, requirePositive, TablesError } from '../api/errors.js'

export const TIMEOUT_MS = 15_000

export class Call {
  /** The caller has its answer, so nothing more may be sent for it. */
  isOver = false
  /** Its writes were sent, and it is not known that they have failed. */
  mayCommit = false
  /** How many of its commits have failed because of another process. */
  conflicts = 0
  /** Why the last attempt failed. */
  obstacle: unknown
  /** By `performance.now`. */
  endsAt = 0

  /** Settles as `work` does, unless the deadline or the signal comes first. */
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
      const late = () => giveUp(call.#late(timeoutMs))
      const timer = timeoutMs > TIMER_MS_MAX ? undefined : setTimeout(late, timeoutMs)
      const forget = onAbort(signal, () => giveUp(signal?.reason))
      work(call).then(
        (value) => end(resolve, value),
        (error) => end(reject, error),
      )
    })
  }

  /** An attempt has certainly not committed. */
  failed(obstacle?: unknown): void {
    this.mayCommit = false
    this.obstacle = obstacle
  }

  #late(timeoutMs: number): TablesError {
    const cause = this.obstacle
    const why = cause === undefined ? '' : `: ${messageOf(cause)}`
    return new TablesError('Unavailable', `no result within ${timeoutMs} ms${why}`, { cause })
  }
}

export function indeterminate(cause: unknown): TablesError {
  const message = `the write may have committed: ${messageOf(cause)}`
  return new TablesError('Indeterminate', message, { cause })
}
