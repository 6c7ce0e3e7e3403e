import { nextTick } from 'node:process'
import { scheduler } from 'node:timers/promises'
import { backoffMs } from '../../consensus/client/retry.js'

const PAUSE_MS_MIN = 10
export const PAUSE_MS_MAX = 500

/** True if Jest or Vitest has replaced this timer function with a fake one. */
export function isFakeTimer(timer: object): boolean {
  return 'clock' in timer
}

/** Yields to the event loop. Avoids `setImmediate`, which an application's tests may have faked. */
export function nextTurn(): Promise<void> {
  return scheduler.yield()
}

/** Calls back once the microtask queue is empty, before any timer or I/O callback runs. */
export function afterMicrotasks(callback: () => void): void {
  if (isFakeTimer(nextTick)) void nextTurn().then(callback)
  else void Promise.resolve().then(() => nextTick(callback))
}

/** Never settles. This stops the code that awaits it without causing an unhandled rejection. */
export function never(): Promise<never> {
  return new Promise(() => {})
}

/** A promise that records whether it was awaited. `await` skips `then` on a plain Promise. */
export class AwaitTrackingPromise<T> extends Promise<T> {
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

  /** Handles a rejection without setting `isAwaited`. */
  onRejection(handle: (error: unknown) => void): void {
    void super.then(undefined, handle)
  }
}

/** Waits before a retry, with exponential backoff. */
export function pause(failures: number): Promise<void> {
  const ms = backoffMs(PAUSE_MS_MIN, PAUSE_MS_MAX, failures)
  // Use the global timer: fake timers in tests do not replace those of `timers/promises`.
  return new Promise((resolve) => setTimeout(resolve, ms))
}

/** Returns the lower median, or 0 for an empty array. */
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
      // Use `bind`: V8 allocates a function literal assigned to a property in the old generation.
      this.#wake = end.bind(null, true)
    })
  }

  readonly wake = (): void => this.#wake?.()
}
