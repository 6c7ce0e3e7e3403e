import { nextTick } from 'node:process'
import { scheduler } from 'node:timers/promises'
import { backoffMs } from '../../consensus/client/retry.js'

const PAUSE_MS_MIN = 10
const PAUSE_MS_MAX = 500

/** Whether Jest or Vitest has replaced this function by one that waits for the test to move the time. */
export function isFake(timer: object): boolean {
  return 'clock' in timer
}

/** Not `setImmediate`, which the fake timers of a program's tests would never call. */
export function nextTurn(): Promise<void> {
  return scheduler.yield()
}

/** Calls back when no promise can go on, and before any timer or I/O is handled. */
export function afterMicrotasks(callback: () => void): void {
  if (isFake(nextTick)) void nextTurn().then(callback)
  else void Promise.resolve().then(() => nextTick(callback))
}

/** What awaits it does not go on, and no rejection is left unhandled. */
export function never(): Promise<never> {
  return new Promise(() => {})
}

/** A promise that knows whether anything waits for it. `await` calls `then` only of a subclass. */
export class WatchedPromise<T> extends Promise<T> {
  static override readonly [Symbol.species] = Promise
  isAwaited = false

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<A = T, B = never>(
    resolved?: ((value: T) => A | PromiseLike<A>) | null,
    rejected?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    this.isAwaited = true
    return super.then(resolved, rejected)
  }

  /** Handles a rejection without counting as a wait. */
  onRejection(handle: (error: unknown) => void): void {
    void super.then(undefined, handle)
  }
}

/** Waits before another attempt. */
export function pause(failures: number): Promise<void> {
  const ms = backoffMs(PAUSE_MS_MIN, PAUSE_MS_MAX, failures)
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** The lower one of an even number, and 0 of none. */
export function median(times: readonly number[]): number {
  return [...times].sort((a, b) => a - b)[(times.length - 1) >> 1] ?? 0
}

/** Lets one loop sleep until its condition may have changed. */
export class Sleeper {
  #wake: (() => void) | null = null

  /** Resolves with true if it is woken, and with false after `ms`. */
  sleep(ms?: number, { ref = true } = {}): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (isWoken: boolean): void => {
        this.#wake = null
        clearTimeout(timer)
        resolve(isWoken)
      }
      const timer = ms === undefined ? undefined : setTimeout(end, ms, false)
      if (!ref) timer?.unref()
      // V8 would create a function that is assigned to a property in its old generation.
      this.#wake = end.bind(null, true)
    })
  }

  readonly wake = (): void => this.#wake?.()
}
