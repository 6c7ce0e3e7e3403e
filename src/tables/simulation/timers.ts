/** Node's timers and clocks in simulated time. A timer belongs to the process that created it. */
import { AsyncResource } from 'node:async_hooks'
import hooks from 'node:perf_hooks'
import timers, * as timersByImport from 'node:timers'
import promises, * as promisesByImport from 'node:timers/promises'
import { promisify } from 'node:util'
import { TIMER_MS_MAX } from '../../base/timers.js'
import type { Replacements } from './replace.js'

/** The clocks and the event queue of one simulated process. */
interface Process {
  /** Monotonic time in ms. */
  readonly now: number
  readonly wall: number
  /** The duration of one turn of the event loop. */
  readonly turnMs: number
  /** Schedules a task. It is skipped if `isDue` returns false when its time comes. */
  after(ms: number, task: () => void, isDue?: () => boolean): void
}

/** `actor.process` is the process whose code is running. */
export interface TimerRuntime {
  readonly actor: { readonly process: Process }
}

type Task = (...values: unknown[]) => void
type Options = { readonly signal?: AbortSignal | undefined }

/** As in Node, delays are whole ms, and a delay that is out of range becomes 1 ms. */
const delayOf = (ms: unknown): number =>
  Number(ms) >= 1 && Number(ms) <= TIMER_MS_MAX ? Math.trunc(Number(ms)) : 1

class Timer {
  readonly #process: Process
  readonly #ms: number
  readonly #task: () => void
  readonly #repeats: boolean
  readonly #numbered: Timer[]
  /** Preserves the async context (AsyncLocalStorage) of the code that created the timer. */
  readonly #scope = new AsyncResource('quorate.timer')
  /** Incremented by `refresh`, which invalidates earlier events. Null once the timer is cleared. */
  #round: number | null = 0
  #hasRef = true

  constructor(process: Process, ms: number, task: () => void, repeats: boolean, numbered: Timer[]) {
    this.#process = process
    this.#ms = ms
    this.#task = task
    this.#repeats = repeats
    this.#numbered = numbered
    this.refresh()
  }

  refresh(): this {
    if (this.#round === null) return this
    const round = ++this.#round
    const fire = (): void => {
      if (this.#repeats) this.refresh()
      this.#scope.runInAsyncScope(this.#task, this)
    }
    this.#process.after(this.#ms, fire, () => round === this.#round)
    return this
  }

  close(): this {
    this.#round = null
    return this
  }

  ref(): this {
    this.#hasRef = true
    return this
  }

  unref(): this {
    this.#hasRef = false
    return this
  }

  hasRef(): boolean {
    return this.#hasRef
  }

  [Symbol.toPrimitive](): number {
    return this.#numbered.indexOf(this) + 1 || this.#numbered.push(this)
  }

  [Symbol.dispose](): void {
    this.close()
  }
}

export function replaceTimers(runtime: TimerRuntime, replacements: Replacements): void {
  const numbered: Timer[] = []
  const start = (ms: number | null, task: Task, values: unknown[], repeats = false): Timer => {
    if (typeof task !== 'function') throw new TypeError('the callback of a timer is not a function')
    const { process } = runtime.actor
    function call(this: Timer): void {
      task.apply(this, values)
    }
    return new Timer(process, ms ?? process.turnMs, call, repeats, numbered)
  }
  const wait = <T>(ms: number | null, value: T, { signal }: Options = {}): Promise<T> =>
    new Promise((resolve, reject) => {
      const { process } = runtime.actor
      const abort = () => reject(abortError(signal?.reason))
      if (signal?.aborted) return abort()
      signal?.addEventListener('abort', abort, { once: true })
      process.after(ms ?? process.turnMs, () => {
        signal?.removeEventListener('abort', abort)
        resolve(value)
      })
    })
  const promised = {
    setTimeout: <T>(ms: number, value: T, options?: Options) => wait(delayOf(ms), value, options),
    setImmediate: <T>(value: T, options?: Options) => wait(null, value, options),
    async *setInterval<T>(ms: number, value: T, options?: Options) {
      const [{ process }, everyMs] = [runtime.actor, delayOf(ms)]
      for (let at = process.now + everyMs; ; at += everyMs)
        yield await wait(Math.max(0, at - process.now), value, options)
    },
  }
  // The application may also clear a real timer that was created before the seed.
  const clearing = (before: (timer: never) => void) => (timer: unknown) => {
    const own = typeof timer === 'object' ? timer : numbered[Number(timer) - 1]
    if (own instanceof Timer) own.close()
    else if (timer != null) before(timer as never)
  }
  const callbacks = {
    setTimeout: Object.assign(
      (task: Task, ms: number, ...values: unknown[]) => start(delayOf(ms), task, values),
      { [promisify.custom]: promised.setTimeout },
    ),
    setImmediate: Object.assign((task: Task, ...values: unknown[]) => start(null, task, values), {
      [promisify.custom]: promised.setImmediate,
    }),
    setInterval: (task: Task, ms: number, ...values: unknown[]) =>
      start(delayOf(ms), task, values, true),
    clearTimeout: clearing(clearTimeout),
    clearInterval: clearing(clearInterval),
    clearImmediate: clearing(timers.clearImmediate),
  }
  replacements.set(globalThis, callbacks)
  replacements.set(timers, callbacks)
  replacements.set(promises, promised)
  replacements.set(promises.scheduler, {
    yield: () => wait(null, undefined),
    wait: (ms: number, options?: Options) => wait(delayOf(ms), undefined, options),
  })
  replacements.set(AbortSignal, {
    timeout(ms: number): AbortSignal {
      const controller = new AbortController()
      const message = 'The operation was aborted due to timeout'
      start(delayOf(ms), () => controller.abort(new DOMException(message, 'TimeoutError')), [])
      return controller.signal
    },
  })
}

/** Returns each timer module's exports, with the functions that an `import` currently sees. */
export function importedTimers(): [exports: object, imported: Record<string, unknown>][] {
  const functionsOf = (all: object) =>
    Object.fromEntries(Object.entries(all).filter(([name]) => /^(set|clear)/.test(name)))
  return [
    [timers, functionsOf(timersByImport)],
    [promises, functionsOf(promisesByImport)],
  ]
}

function abortError(cause: unknown): Error {
  const error = new Error('The operation was aborted', { cause })
  return Object.assign(error, { name: 'AbortError', code: 'ABORT_ERR' })
}

/** The internal fields of Node's Timeout and Immediate. */
export interface RealTimer {
  readonly _destroyed: boolean
  readonly _idleTimeout?: number
  readonly _repeat?: number | null
  readonly _onTimeout?: Task
  readonly _onImmediate?: Task
  readonly _timerArgs?: unknown[]
  readonly _argv?: unknown[]
  [Symbol.dispose](): void
}

/**
 * Moves a real timer, which cannot fire during a simulation, into simulated time. A module creates
 * a real timer if it saved Node's function earlier, as `const { setTimeout } =
 * require('node:timers/promises')` does.
 */
export function simulateRealTimer({ actor: { process } }: TimerRuntime, timer: RealTimer): void {
  const scope = new AsyncResource('quorate.timer')
  const ms = timer._idleTimeout === undefined ? process.turnMs : delayOf(timer._idleTimeout)
  const isDue = () => !timer._destroyed
  const fire = (): void => {
    const [task, values] = [timer._onTimeout ?? timer._onImmediate, timer._timerArgs ?? timer._argv]
    if (timer._repeat) process.after(ms, fire, isDue)
    else timer[Symbol.dispose]()
    if (task) scope.runInAsyncScope(task, timer, ...(values ?? []))
  }
  process.after(ms, fire, isDue)
}

export function replaceClocks(runtime: TimerRuntime, replacements: Replacements): void {
  const wall = () => runtime.actor.process.wall
  const now = () => runtime.actor.process.now
  // Use a proxy, so that `instanceof` holds for dates created before, during and after the seed.
  const proxy: DateConstructor = new Proxy(Date, {
    construct: (Before, values, made) =>
      Reflect.construct(
        Before,
        values.length > 0 ? values : [wall()],
        made === proxy ? Before : made,
      ),
    apply: (Before) => new Before(wall()).toString(),
  })
  replacements.set(Date, { now: wall })
  replacements.set(Date.prototype, { constructor: proxy })
  replacements.set(globalThis, { Date: proxy })
  const { prototype: formats } = Intl.DateTimeFormat
  const [format, { formatToParts }] = [Object.getOwnPropertyDescriptor(formats, 'format'), formats]
  replacements.define(formats, 'format', {
    get() {
      const bound = format?.get?.call(this)
      return (date: unknown = wall()) => bound(date)
    },
  })
  replacements.set(formats, {
    formatToParts(this: Intl.DateTimeFormat, date = wall()) {
      return formatToParts.call(this, date)
    },
  })
  for (const one of new Set([performance, hooks.performance])) replacements.set(one, { now })
  const bigint = () => BigInt(Math.round(now() * 1e6))
  const hrtime = ([seconds, nanoseconds]: [number, number] = [0, 0]) => {
    const all = Math.round(now() * 1e6) - seconds * 1e9 - nanoseconds
    return [Math.floor(all / 1e9), all % 1e9]
  }
  replacements.set(process, {
    hrtime: Object.assign(hrtime, { bigint }),
    uptime: () => now() / 1e3,
  })
}
