/**
 * Runs all events of a seed synchronously, draining the microtasks of each before the next. The
 * globals are patched only during that time, so other tests in the process never see the patches.
 */
import { createHook } from 'node:async_hooks'
import { randomBytes } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { performance } from 'node:perf_hooks'
import { format } from 'node:util'
import { promiseHooks } from 'node:v8'
import { createContext, runInThisContext, Script } from 'node:vm'
import { isFakeTimer } from '../store/waiting.js'
import { replaceEntropy } from './entropy.js'
import { blockRealIo, failOnRealIo, REAL_RESOURCES } from './real-io.js'
import { Replacements } from './replace.js'
import type { Process, Runtime } from './runtime.js'
import {
  importedTimers,
  type RealTimer,
  replaceClocks,
  replaceTimers,
  simulateRealTimer,
} from './timers.js'

/** The watchdog that detects endless loops is reset after this much real time. */
const SLICE_MS = 200
/** If the watchdog fires after less CPU time than this, that does not prove an endless loop. */
const LOOP_MS_MIN = 1_000
/** The limit of promises and ticks per simulated event. The largest transaction needs a fifth. */
const MICROTASKS_MAX = 1_000_000
const CHAIN = 'a chain of promises or ticks'
const STANDS_STILL = 'Simulated time passes only while the program waits for a timer or the tables'
const UNCAUGHT = ['uncaughtException', 'unhandledRejection']

/** Jest gives its tests a copy of `process`, on which Node emits no events. */
const realProcess: NodeJS.Process & { _tickCallback(): void } = runInThisContext('process')
const sandbox = createContext({ slice: null })
const SLICE = new Script('slice()')

export interface Execution {
  /** The process warnings, deduplicated because each restart of an instance would repeat them. */
  readonly warnings: Map<string, unknown[]>
  /** The watchdog fired although little CPU was used, so the machine may just have been busy. */
  wasStarved: boolean
}

/** Runs a seed. Without `watchdogMs`, nothing interrupts a synchronous endless loop. */
export function execute(runtime: Runtime, watchdogMs: number | undefined): Promise<Execution> {
  // Start from an I/O callback: a microtask cannot drain microtasks, and timers may be fakes.
  return new Promise((resolve) =>
    randomBytes(1, () => new Stretch(runtime).run(watchdogMs, resolve)),
  )
}

class Stretch implements Execution {
  readonly warnings = new Map<string, unknown[]>()
  wasStarved = false
  readonly #runtime: Runtime
  readonly #replacements = new Replacements()
  readonly #adopted: RealTimer[] = []
  readonly #hook = createHook({ init: (_id, type, _trigger, one) => this.#onResource(type, one) })
  readonly #imported = importedTimers()
  #microtasks = 0
  #sliceBeganAt = 0
  /** A time shortly before the watchdog fires, on the `realMs` clock. */
  #lateAt = 0
  /** The process whose promise chain was still running at `#lateAt`. */
  #late: Process | null = null
  #isOver = false
  #stopBlocking: (() => void) | null = null

  constructor(runtime: Runtime) {
    this.#runtime = runtime
  }

  run(timeout: number | undefined, done: (execution: Execution) => void): void {
    const runtime = this.#runtime
    const putBack = takeUncaught((error) => runtime.onUncaught(error, runtime.actor))
    try {
      this.#replace()
      sandbox.slice = () => this.#slice(timeout ?? Number.POSITIVE_INFINITY)
      while (!runtime.isOver) SLICE.runInContext(sandbox, timeout === undefined ? {} : { timeout })
    } catch (error) {
      this.#interrupted(error, timeout ?? 0)
      // Node's async context stack still holds the interrupted code's contexts, which would crash
      // the process. Only an uncaught exception clears it. No microtasks run after that exception,
      // so defer the result, or it would arrive during the next seed.
      const later = () => randomBytes(1, () => done(this))
      realProcess.once('uncaughtException', putBack).once('uncaughtException', later)
      throw error
    } finally {
      this.#restore()
    }
    putBack()
    done(this)
  }

  #slice(timeoutMs: number): void {
    const runtime = this.#runtime
    this.#sliceBeganAt = cpuMs()
    this.#lateAt = realMs() + 0.75 * timeoutMs
    const endsAt = realMs() + SLICE_MS
    for (let events = 1; !runtime.isOver; events++) {
      this.#microtasks = 0
      if (runtime.step()) realProcess._tickCallback()
      if (events % 8 === 0 && realMs() > endsAt) return
    }
  }

  #interrupted(error: unknown, timeoutMs: number): void {
    const runtime = this.#runtime
    if (Object(error).code !== 'ERR_SCRIPT_EXECUTION_TIMEOUT')
      return runtime.fail({ reason: 'Failed', text: 'the simulation has thrown', cause: error })
    this.wasStarved = !runtime.isOver && cpuMs() - this.#sliceBeganAt < LOOP_MS_MIN
    const [{ name }, time] = [this.#late ?? runtime.process, `${timeoutMs / 1_000} s`]
    const text = this.wasStarved
      ? `${name} has made no progress for ${time}, and has used almost no CPU. It blocks its thread, or the machine is overloaded`
      : `${name} never ends ${this.#late ? CHAIN : 'a synchronous loop'}, and was stopped after ${time}. ${STANDS_STILL}`
    runtime.fail({ reason: 'NeverEnds', text })
  }

  #onResource(type: string, resource: object): void {
    if (++this.#microtasks === MICROTASKS_MAX) this.#endChain()
    else if (this.#microtasks % 2_048 === 0 && realMs() > this.#lateAt) {
      this.#late = this.#runtime.actor.process
      this.#blockPromises()
    }
    if (type === 'PROMISE') return
    const what = REAL_RESOURCES.get(type)
    if (what !== undefined) failOnRealIo(this.#runtime, what)
    if (type !== 'Timeout' && type !== 'Immediate') return
    this.#adopted.push(resource as RealTimer)
    simulateRealTimer(this.#runtime, resource as RealTimer)
  }

  #endChain(): void {
    const text = `${this.#runtime.actor.process.name} never ends ${CHAIN}. ${STANDS_STILL}`
    this.#runtime.fail({ reason: 'NeverEnds', text, cause: new Error('the chain continues here') })
    this.#blockPromises()
  }

  /**
   * Stops an endless promise chain, which only the watchdog can interrupt. If the watchdog fired
   * inside an async hook, Node could never change its hooks again. The next promise therefore
   * blocks in a V8 promise hook until the watchdog fires.
   */
  #blockPromises(): void {
    this.#stopBlocking ??= promiseHooks.onInit(block) as () => void
  }

  #replace(): void {
    const [runtime, replacements] = [this.#runtime, this.#replacements]
    replaceTimers(runtime, replacements)
    replaceClocks(runtime, replacements)
    replaceEntropy(runtime, replacements)
    blockRealIo(runtime, replacements)
    const guarded = (task: (...values: unknown[]) => void, values: unknown[]) => () => {
      try {
        if (this.#late !== null && !runtime.isOver) block()
        if (this.#microtasks < MICROTASKS_MAX && !this.#isOver) task(...values)
      } catch (error) {
        runtime.onUncaught(error, runtime.actor)
      }
    }
    const soon = (task: () => void) => void Promise.resolve().then(task)
    const tick = isFakeTimer(realProcess.nextTick) ? soon : realProcess.nextTick
    const nextTick = (task: () => void, ...values: unknown[]) => tick(guarded(task, values))
    // Mark `nextTick` as a fake timer, or the tables would rely on the order of real ticks.
    if (tick === soon) Object.assign(nextTick, { clock: null })
    const emitWarning = (...values: unknown[]) => this.warnings.set(String(values[0]), values)
    const exit = (code: unknown = 0): never => {
      runtime.onExit(code, runtime.actor)
      throw new Error('the process has ended')
    }
    for (const one of new Set([process, realProcess]))
      replacements.set(one, { nextTick, emitWarning, exit })
    replacements.set(globalThis, { queueMicrotask: (task: () => void) => soon(guarded(task, [])) })
    const log = (...values: unknown[]) =>
      runtime.tell(`${runtime.actor.process.name} logs: ${format(...values)}`)
    replacements.set(console, { log, info: log, debug: log, warn: log, error: log })
    syncBuiltinESMExports()
    this.#hook.enable()
  }

  #restore(): void {
    this.#isOver = true
    this.#hook.disable()
    this.#stopBlocking?.()
    this.#runtime.close()
    this.#replacements.undo()
    // Restore the ESM timer exports separately: the test may have faked only the CommonJS ones.
    for (const [exports, imported] of this.#imported) this.#replacements.set(exports, imported)
    syncBuiltinESMExports()
    this.#replacements.undo()
    for (const timer of this.#adopted) timer[Symbol.dispose]()
    sandbox.slice = null
  }
}

/** Replaces the test runner's handlers of uncaught errors. Returns a function to restore them. */
function takeUncaught(listener: (error: unknown) => void): () => void {
  const emitter: NodeJS.EventEmitter = realProcess
  const before = UNCAUGHT.map((event) => [event, emitter.rawListeners(event)] as const)
  for (const event of UNCAUGHT) emitter.removeAllListeners(event).on(event, listener)
  return () => {
    for (const [event, listeners] of before) {
      emitter.off(event, listener)
      for (const one of listeners) emitter.on(event, one as () => void)
    }
  }
}

const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)

/** Real elapsed time, from a clock that fake timers do not replace. */
const realMs = (): number => performance.nodeTiming.duration

function cpuMs(): number {
  const { user, system } = realProcess.cpuUsage()
  return (user + system) / 1_000
}
