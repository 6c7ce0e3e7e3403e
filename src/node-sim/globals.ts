/**
 * Replaces Node's timers, clocks and entropy for the time of a run. Network and disk are passed to
 * a node, but these are used wherever there is a timeout or a nonce, also by libraries.
 */
import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import promises from 'node:timers/promises'
import { nextInt, nextUint32, type RandomState } from '../base/random.js'
import { TIMER_MS_MAX } from '../base/timers.js'
import type { Runtime, SimProcess } from './runtime.js'

/** One turn of the event loop. */
const IMMEDIATE_MS = 0.01

type Task = (...values: unknown[]) => void

/** Returns a function that puts the real ones back. Only one run at a time can use a thread. */
export function replaceGlobals(runtime: Runtime, random: RandomState): () => void {
  const undone = [
    replace(globalThis, { ...timersOf(runtime), Date: dateOf(runtime) }),
    replace(performance, { now: () => runtime.current.now }),
    replace(promises, { setTimeout: sleep, setImmediate: nextTurn }),
    replace(promises.scheduler, { yield: nextTurn }),
    replace(crypto, entropyOf(random)),
    // A node's status has it, and so do the bytes on the network.
    replace(process, { pid: 1 }),
    // Capturing stacks takes a twentieth of a run. Its replay has them.
    replace(Error, runtime.world.tracing ? {} : { stackTraceLimit: 0 }),
    replace(Math, { random: () => nextUint32(random) / 2 ** 32 }),
  ]
  syncBuiltinESMExports()
  process.on('uncaughtException', runtime.fail).on('unhandledRejection', runtime.fail)
  return () => {
    process.off('uncaughtException', runtime.fail).off('unhandledRejection', runtime.fail)
    for (const undo of undone) undo()
    syncBuiltinESMExports()
  }
}

function replace(target: object, values: object): () => void {
  const before = Object.keys(values).map((name) => ({
    name,
    was: Object.getOwnPropertyDescriptor(target, name),
  }))
  Object.defineProperties(target, Object.getOwnPropertyDescriptors(values))
  return () => {
    for (const { name, was } of before)
      if (was === undefined) Reflect.deleteProperty(target, name)
      else Object.defineProperty(target, name, was)
  }
}

class Timer {
  readonly #process: SimProcess
  readonly #ms: number
  readonly #task: () => void
  readonly #repeats: boolean
  /** Events of earlier rounds do nothing. */
  #round = 0
  #isCleared = false

  constructor(process: SimProcess, ms: number, task: () => void, repeats = false) {
    this.#process = process
    this.#ms = ms
    this.#task = task
    this.#repeats = repeats
    this.refresh()
  }

  refresh(): this {
    const round = ++this.#round
    this.#process.after(this.#ms, () => {
      if (round !== this.#round || this.#isCleared) return
      if (this.#repeats) this.refresh()
      this.#task()
    })
    return this
  }

  clear(): void {
    this.#isCleared = true
  }

  ref(): this {
    return this
  }

  unref(): this {
    return this
  }
}

function timersOf(runtime: Runtime): object {
  const timer =
    (repeats: boolean) =>
    (task: Task, ms = 0, ...values: unknown[]) => {
      // As in Node: whole milliseconds, and one for all that is out of range.
      const delay = ms >= 1 && ms <= TIMER_MS_MAX ? Math.trunc(ms) : 1
      return new Timer(runtime.current, delay, () => task(...values), repeats)
    }
  const clear = (one?: Timer | null): void => one?.clear()
  return {
    setTimeout: timer(false),
    setInterval: timer(true),
    setImmediate: (task: Task, ...values: unknown[]) =>
      new Timer(runtime.current, IMMEDIATE_MS, () => task(...values)),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  }
}

function sleep<T>(ms: number, value: T, { signal }: { signal?: AbortSignal } = {}): Promise<T> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted()
    signal?.addEventListener('abort', () => reject(signal.reason), { once: true })
    setTimeout(resolve, ms, value)
  })
}

function nextTurn<T>(value: T): Promise<T> {
  return new Promise((resolve) => setImmediate(resolve, value))
}

function dateOf(runtime: Runtime): object {
  return class extends Date {
    constructor(value: number | string = runtime.current.wall) {
      super(value)
    }

    static override now(): number {
      return runtime.current.wall
    }
  }
}

function entropyOf(random: RandomState): object {
  const randomBytes = (length: number): Buffer => {
    const bytes = Buffer.alloc(length)
    for (let at = 0; at < length; at++) bytes[at] = nextUint32(random)
    return bytes
  }
  return {
    randomBytes,
    randomInt: (first: number, second?: number): number => {
      const [min, max] = second === undefined ? [0, first] : [first, second]
      const drawn = nextInt(random, 0, 0xffff) * 2 ** 32 + nextUint32(random)
      return min + (drawn % (max - min))
    },
    randomUUID: (): string =>
      randomBytes(16)
        .toString('hex')
        .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
  }
}
