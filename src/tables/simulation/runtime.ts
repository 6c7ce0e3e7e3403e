/** The simulated processes of a seed, and the actor on whose behalf code is running. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { type RandomState, seededRandom } from '../../base/random.js'
import { World } from '../../sim/world.js'
import type { SimulationFailure } from './api.js'
import { SimulationTrace, type TraceLineDetails } from './story.js'

/** More events than this in one simulated second indicate a loop that never waits. */
const EVENTS_PER_SECOND_MAX = 200_000

/**
 * On whose behalf code runs: a client, a call, a job attempt, or a process itself. Each has its own
 * random generator, so it behaves the same in a minimized run that omits most other actors.
 */
export interface Actor {
  readonly process: Process
  readonly name: string
  readonly random: RandomState
}

export interface Failure {
  readonly reason: SimulationFailure
  /** The description, without the seed's number. */
  readonly text: string
  readonly cause?: unknown
}

export class Runtime {
  readonly world: World
  readonly story = new SimulationTrace()
  /** The actor that runs the clients, the store, the faults and the checks. It never fails. */
  readonly outside: Actor
  /** The first failure, which ends the run. */
  failure: Failure | null = null
  isOver = false
  onUncaught = (_error: unknown, _actor: Actor): void => {}
  onExit = (_code: unknown, _actor: Actor): void => {}
  readonly #startAt: number
  readonly #actors = new AsyncLocalStorage<Actor>()
  #process: Process
  #hasEntered = false
  #second = { endsAt: 0, events: 0 }

  constructor(seed: number, startAt: number) {
    this.world = new World(seed)
    this.#startAt = startAt
    this.#process = this.processOf('the test')
    this.outside = this.#process.main
  }

  get actor(): Actor {
    return this.#actors.getStore() ?? this.#process.main
  }

  /** The process of the current event, even if its code was interrupted. */
  get process(): Process {
    return this.#process
  }

  readonly trueNow = (): number => Math.floor(this.#startAt + this.world.now)

  /** Returns a process for test code: it has no clock skew, and its turns take no time. */
  processOf(name: string): Process {
    return new Process(this, name, { offsetMs: 0 }, 0)
  }

  /** Returns a random generator that depends only on the seed and `id`. */
  randomOf(id: string): RandomState {
    let hash = this.world.seed | 0
    for (let at = 0; at < id.length; at++) hash = Math.imul(hash ^ id.charCodeAt(at), 0x01000193)
    return seededRandom((this.world.seed % 2 ** 20) * 2 ** 32 + (hash >>> 0))
  }

  as<R>(actor: Actor, task: () => R): R {
    return this.#actors.run(actor, task)
  }

  tell(text: string, details?: TraceLineDetails): void {
    if (!this.isOver) this.story.lines.push({ atMs: this.world.now, text, ...details })
  }

  tellFault(text: string): void {
    this.tell(text, { isFault: true })
  }

  fail(failure: Failure): void {
    if (!this.isOver) this.failure = failure
    this.isOver = true
  }

  /** Runs the next event. Returns true if it ran a process's code, which may leave microtasks. */
  step(): boolean {
    const { world } = this
    this.#hasEntered = false
    if (!world.step()) throw new Error('a seed has ended without a result')
    if (world.now >= this.#second.endsAt)
      this.#second = { endsAt: world.now + 1_000, events: world.events }
    if (world.events - this.#second.events > EVENTS_PER_SECOND_MAX) {
      const text = `${this.#process.name} never ends a loop that waits for no time, as with setImmediate`
      this.fail({ reason: 'NeverEnds', text })
    }
    return this.#hasEntered
  }

  enter(process: Process, task: () => void): void {
    this.#process = process
    this.#hasEntered = true
    try {
      task()
    } catch (error) {
      this.onUncaught(error, process.main)
    }
  }

  close(): void {
    this.isOver = true
    this.#actors.disable()
  }
}

export class Process {
  readonly name: string
  readonly main: Actor
  /** How long a turn of its event loop takes. */
  readonly turnMs: number
  isAlive = true
  pausedUntil = 0
  readonly #runtime: Runtime
  readonly #clock: { readonly offsetMs: number }
  readonly #startedAt: number

  constructor(runtime: Runtime, name: string, clock: { offsetMs: number }, turnMs: number) {
    this.name = name
    this.turnMs = turnMs
    this.#runtime = runtime
    this.#clock = clock
    this.#startedAt = runtime.world.now
    this.main = this.actor(name, `${name} at ${this.#startedAt}`)
  }

  /** Monotonic ms since its start. */
  get now(): number {
    return this.#runtime.world.now - this.#startedAt
  }

  get wall(): number {
    return this.#runtime.trueNow() + this.#clock.offsetMs
  }

  get isPaused(): boolean {
    return this.#runtime.world.now < this.pausedUntil
  }

  actor(name: string, id = name): Actor {
    return { process: this, name, random: this.#runtime.randomOf(id) }
  }

  /** Schedules a task. It is delayed by a pause, and dropped if the process has exited. */
  after(ms: number, task: () => void, isDue?: () => boolean): void {
    const { world } = this.#runtime
    const arrive = (): void => {
      if (!this.isAlive || isDue?.() === false) return
      if (this.isPaused) world.after(this.pausedUntil - world.now, arrive)
      else this.#runtime.enter(this, task)
    }
    world.after(ms, arrive)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve))
  }

  /** Freezes the process. `ms` is rounded up, or rounded simulated time would never reach it. */
  pause(ms: number): void {
    this.pausedUntil = Math.max(this.pausedUntil, this.#runtime.world.now + Math.ceil(ms))
  }
}
