/**
 * Runs all events of a seed in one synchronous stretch, with the microtasks of each before the next.
 * The globals are replaced only for that stretch, so no other test of the process ever sees them.
 */
import { createHook } from 'node:async_hooks'
import { randomBytes } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { performance } from 'node:perf_hooks'
import { format } from 'node:util'
import { promiseHooks } from 'node:v8'
import { createContext, runInThisContext, Script } from 'node:vm'
import { isFake } from '../store/waiting.js'
import { replaceEntropy } from './entropy.js'
import { REAL_RESOURCES, refuse, refuseRealIo } from './real-io.js'
import { Replacements } from './replace.js'
import type { Process, Runtime } from './runtime.js'
import { adopt, importedTimers, type RealTimer, replaceClocks, replaceTimers } from './timers.js'

/** The watchdog is set anew after so much real time. */
const SLICE_MS = 200
/** With less CPU in its last slice, a program is not known to loop. */
const LOOP_MS_MIN = 1_000
/** Promises and ticks in one event. The largest transaction has a fifth of them. */
const MICROTASKS_MAX = 1_000_000
const CHAIN = 'a chain of promises or ticks'
const STANDS_STILL = 'Simulated time passes only while the program waits for a timer or the tables'
const UNCAUGHT = ['uncaughtException', 'unhandledRejection']

/** Jest gives its tests a copy, on which Node emits nothing. */
const realProcess: NodeJS.Process & { _tickCallback(): void } = runInThisContext('process')
const sandbox = createContext({ slice: null })
const SLICE = new Script('slice()')

export interface Execution {
  /** The warnings of the process, which each start of an instance would repeat. */
  readonly warnings: Map<string, unknown[]>
  /** The watchdog has ended it although it had little CPU: the machine may only have been busy. */
  wasStarved: boolean
}

/** Without `watchdogMs`, a synchronous loop never ends. */
export function execute(runtime: Runtime, watchdogMs: number | undefined): Promise<Execution> {
  // Microtasks cannot be run from a microtask, and the test may have faked each kind of timer.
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
  /** By `realMs`. The watchdog strikes soon after it. */
  #lateAt = 0
  /** The process whose chain was still running at that time. */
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
      // Node's stack of async contexts still has those of the interrupted code, which would end the
      // process. Only an uncaught exception clears it.
      // No microtasks run after it, so a result given at once would arrive inside the next seed.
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
    if (what !== undefined) refuse(this.#runtime, what)
    if (type !== 'Timeout' && type !== 'Immediate') return
    this.#adopted.push(resource as RealTimer)
    adopt(this.#runtime, resource as RealTimer)
  }

  #endChain(): void {
    const text = `${this.#runtime.actor.process.name} never ends ${CHAIN}. ${STANDS_STILL}`
    this.#runtime.fail({ reason: 'NeverEnds', text, cause: new Error('the chain continues here') })
    this.#blockPromises()
  }

  /**
   * Only the watchdog can end a chain of promises. If it struck inside an async hook, Node would
   * never change its hooks again. So the next promise waits for it in a hook of another kind.
   */
  #blockPromises(): void {
    this.#stopBlocking ??= promiseHooks.onInit(block) as () => void
  }

  #replace(): void {
    const [runtime, replacements] = [this.#runtime, this.#replacements]
    replaceTimers(runtime, replacements)
    replaceClocks(runtime, replacements)
    replaceEntropy(runtime, replacements)
    refuseRealIo(runtime, replacements)
    const guarded = (task: (...values: unknown[]) => void, values: unknown[]) => () => {
      try {
        if (this.#late !== null && !runtime.isOver) block()
        if (this.#microtasks < MICROTASKS_MAX && !this.#isOver) task(...values)
      } catch (error) {
        runtime.onUncaught(error, runtime.actor)
      }
    }
    const soon = (task: () => void) => void Promise.resolve().then(task)
    const tick = isFake(realProcess.nextTick) ? soon : realProcess.nextTick
    const nextTick = (task: () => void, ...values: unknown[]) => tick(guarded(task, values))
    // Tables rely on the order of real ticks, unless they see this mark of a fake.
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
    // The test may have faked the timers of `require`, which must not reach those of `import`.
    for (const [exports, imported] of this.#imported) this.#replacements.set(exports, imported)
    syncBuiltinESMExports()
    this.#replacements.undo()
    for (const timer of this.#adopted) timer[Symbol.dispose]()
    sandbox.slice = null
  }
}

/** The listeners of the test runner would fail the test for each. Returns what puts them back. */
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

/** No fake timer replaces this clock. */
const realMs = (): number => performance.nodeTiming.duration

function cpuMs(): number {
  const { user, system } = realProcess.cpuUsage()
  return (user + system) / 1_000
}
