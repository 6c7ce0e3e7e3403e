/**
 * Runs code with promises and timers in simulated time. Each event belongs to one process, and so
 * do the microtasks that follow it. They all run before the next event, so a seed determines the
 * history on every version of Node.
 */
import { setImmediate as realImmediate } from 'node:timers'
import { present } from '../../base/assert.js'
import { Violation } from '../../sim/checkers/violation.js'
import type { World } from '../../sim/world.js'

/** Node drains microtasks between immediates. Queueing many in one turn saves system calls. */
const EVENTS_PER_TURN = 256
/** More events than this in a simulated second indicate a busy loop. */
const EVENTS_PER_SECOND_MAX = 300_000
/** A new process runs uncompiled code, so each event takes time during its first `COLD_MS`. */
const COLD_MS = 200
const COLD_EVENT_MS = 0.3
/** The date at which each run begins: 2030-01-01. */
const FIRST_WALL_MS = 1_893_456_000_000
/** The real function, saved before a run replaces it. */
const immediate = realImmediate

export class Runtime {
  readonly world: World
  /** The process whose code runs now. */
  current: SimProcess
  /** The process of the clients, the operator and the faults. It never stops. */
  readonly outside: SimProcess
  /** The first uncaught error, which ends the run. */
  failure: { readonly error: unknown } | null = null
  #awaited = 0
  #second = { endsAt: 0, events: 0 }

  constructor(world: World) {
    this.world = world
    this.outside = new SimProcess(this)
    this.current = this.outside
  }

  readonly fail = (error: unknown): void => {
    this.failure ??= { error }
  }

  /** Runs real asynchronous work while simulated time is frozen. Its result becomes an event. */
  real<T>(work: () => Promise<T>, ms = 0): Promise<T> {
    const process = this.current
    this.#awaited++
    const result = work()
    // The event is scheduled now, because real completions come in a nondeterministic order.
    const ended = new Promise<T>((resolve) => process.after(ms, () => resolve(result)))
    const over = (): void => void this.#awaited--
    result.then(over, over)
    return ended
  }

  /** Runs `main` in the `outside` process. Resolves when it has ended or the run has failed. */
  run(main: () => Promise<void>): Promise<void> {
    let isOver = false
    this.outside.after(0, () => {
      main().then(() => {
        isOver = true
      }, this.fail)
    })
    const mayStep = () => !isOver && this.failure === null
    const step = (): void => {
      if (mayStep() && this.#awaited === 0) this.#step()
    }
    return new Promise((resolve) => {
      const turn = (): void => {
        if (!mayStep()) return resolve()
        if (this.#awaited === 0) for (let i = 0; i < EVENTS_PER_TURN; i++) immediate(step)
        immediate(turn)
      }
      turn()
    })
  }

  #step(): void {
    const { world } = this
    try {
      if (!world.step()) throw new Violation('stuck', 'nothing is left to happen')
      if (world.now >= this.#second.endsAt)
        this.#second = { endsAt: world.now + 1_000, events: world.events }
      if (world.events - this.#second.events > EVENTS_PER_SECOND_MAX)
        throw new Violation('spins', `more than ${EVENTS_PER_SECOND_MAX} events in a second`)
    } catch (error) {
      this.fail(error)
    }
  }
}

export class SimProcess {
  isAlive = true
  /** Multiplies the durations passed to `compute`. With 0, computing takes no time. */
  slowdown = 0
  /** The duration of one turn of the event loop. */
  readonly turnMs = 0.01
  readonly #runtime: Runtime
  readonly #startedAt: number
  readonly #wallOffsetMs: number
  /** The tasks that became due during a suspension, or null if the process is running. */
  #held: (() => void)[] | null = null
  #busyUntil = 0
  /** Tasks that wait for the CPU, oldest first. */
  readonly #runQueue: (() => void)[] = []

  constructor(runtime: Runtime, wallOffsetMs = 0) {
    this.#runtime = runtime
    this.#startedAt = runtime.world.now
    this.#wallOffsetMs = wallOffsetMs
  }

  /** The process's monotonic clock: ms since it started. */
  get now(): number {
    return Math.max(this.#runtime.world.now, this.#busyUntil) - this.#startedAt
  }

  get wall(): number {
    return Math.floor(FIRST_WALL_MS + this.#wallOffsetMs + this.#runtime.world.now)
  }

  after(ms: number, task: () => void, isDue?: () => boolean): void {
    this.#runtime.world.after(ms, () => this.enter(() => isDue?.() !== false && task()))
  }

  /** Occupies the CPU. The current task continues at once, but later ones wait. */
  compute(ms: number): void {
    this.#busyUntil = Math.max(this.#runtime.world.now, this.#busyUntil) + ms * this.slowdown
  }

  /** Runs the task as the rest of the current event, or later if the process is busy or suspended. */
  enter(task: () => void): void {
    if (this.#runQueue.length === 0 && this.#busyMs === 0) this.#run(task)
    else if (this.#runQueue.push(task) === 1) this.#runtime.world.after(0, this.#runNext)
  }

  /** How much longer the CPU is busy, rounded up to the resolution of the simulated clock. */
  get #busyMs(): number {
    return Math.max(0, Math.ceil(1_024 * (this.#busyUntil - this.#runtime.world.now)) / 1_024)
  }

  readonly #runNext = (): void => {
    const { world } = this.#runtime
    if (this.#busyMs > 0) return world.after(this.#busyMs, this.#runNext)
    const task = present(this.#runQueue.shift())
    if (this.#runQueue.length > 0) world.after(0, this.#runNext)
    this.#run(task)
  }

  #run(task: () => void): void {
    if (!this.isAlive) return
    if (this.#held !== null) this.#held.push(task)
    else {
      this.#runtime.current = this
      task()
      if (this.now < COLD_MS && this !== this.#runtime.outside) this.suspend(COLD_EVENT_MS)
    }
  }

  /** Simulates SIGSTOP, followed by SIGCONT after this time. */
  suspend(ms: number): void {
    if (this.#held !== null) return
    const held: (() => void)[] = []
    this.#held = held
    this.#runtime.world.after(ms, () => {
      this.#held = null
      for (const task of held) this.after(0, task)
    })
  }
}
