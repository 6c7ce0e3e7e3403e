/** One simulated instance of the application: its successive processes, and faults on them. */
import { setMaxListeners } from 'node:events'
import { SimulatedConnection } from './link.js'
import { ObservedTables } from './observed.js'
import type { Fault } from './plan.js'
import { Process } from './runtime.js'
import type { SeedRun } from './seed.js'
import type { AppVersion } from './settings.js'
import { formatSeconds } from './words.js'

const TURN_MS = 0.01
/** The downtime after a crash, and during a deploy. */
const RESTART_MS = 500
/** A deploy kills a process that has not closed its tables within this time. */
const STOP_MS = 30_000

/** One incarnation of an instance, from its start until it exits. */
export interface Incarnation {
  readonly process: Process
  readonly link: SimulatedConnection
  db: ObservedTables | null
  /** The result of the `instance` option, or null until it has returned. */
  started: { readonly service: unknown } | null
  isStopping: boolean
  /** Controls the `signal` that the application receives. */
  readonly load: AbortController
  /** One callback per pending client call, which ends that call without a response. */
  readonly calls: Set<() => void>
}

export class Instance {
  readonly name: string
  life: Incarnation | null = null
  /** The instance cannot reach the store until this time. */
  cutUntil = 0
  readonly #seed: SeedRun
  readonly #clock = { offsetMs: 0 }
  #version: AppVersion

  constructor(seed: SeedRun, number: number) {
    this.name = `instance ${number}`
    this.#seed = seed
    this.#version = seed.settings.first
  }

  start(): void {
    const seed = this.#seed
    const process = new Process(seed.runtime, this.name, this.#clock, TURN_MS)
    const link = new SimulatedConnection(seed, process, this)
    const life: Incarnation = {
      process,
      link,
      db: null,
      started: null,
      isStopping: false,
      load: new AbortController(),
      calls: new Set(),
    }
    const { layout, instance } = this.#version
    const onAttempt = (name: string): void => {
      const fault = seed.faults.take('handler', [name])
      if (fault !== undefined) this.strikeSoon(fault, '')
    }
    const run = async (): Promise<void> => {
      try {
        life.db = new ObservedTables(seed, process, link, layout, onAttempt)
        life.started = {
          service: await instance(life.db, seed.contextOf(this.name, life.load.signal)),
        }
      } catch (error) {
        seed.uncaught(error, process.main)
      }
    }
    this.life = life
    setMaxListeners(0, life.load.signal)
    if (seed.isLoadOver) life.load.abort()
    process.after(0, () => seed.runtime.as(process.main, run))
  }

  /** Injects a fault. `when` is appended to its line in the trace. */
  strike({ kind, ms }: Fault, when: string): void {
    const tell = (what: string) =>
      this.#seed.runtime.tellFault(`${this.name} ${what} ${when}`.trim())
    if (kind === 'outages') this.cut(ms, '')
    else if (kind === 'clocks') {
      tell(
        `has a clock that is ${formatSeconds(Math.abs(ms))} ${ms > 0 ? 'ahead' : 'behind'} from now on`,
      )
      this.#clock.offsetMs = ms
    } else if (kind === 'pauses') {
      tell(`is paused for ${formatSeconds(ms)}`)
      this.life?.process.pause(ms)
    } else {
      tell('is killed')
      this.#end(ms)
    }
  }

  /** Injects a fault after its delay. `when` is used only if there is no delay. */
  strikeSoon(fault: Fault, when: string): void {
    const { life } = this
    if (fault.delayMs === 0) return this.strike(fault, when)
    const strike = () => this.strike(fault, '')
    this.#seed.runtime.outside.process.after(fault.delayMs, strike, () => this.life === life)
  }

  /** Starts an outage. `more` is appended to its trace line; null writes no line. */
  cut(ms: number, more: string | null): void {
    const { runtime } = this.#seed
    if (more !== null)
      runtime.tellFault(`${this.name} cannot reach the store for ${formatSeconds(ms)}${more}`)
    this.cutUntil = Math.max(this.cutUntil, runtime.world.now + ms)
    this.life?.link.disconnect()
  }

  /** Aborts the application's signal from within its process, which may be paused or dead. */
  endLoad(): void {
    const { life } = this
    life?.process.after(0, () => this.#seed.runtime.as(life.process.main, () => life.load.abort()))
    this.#clock.offsetMs = 0
  }

  /** Stops like a server on SIGTERM: finishes the pending calls, then closes the tables. */
  deploy(version: AppVersion): void {
    const { runtime, faults } = this.#seed
    const { life } = this
    runtime.tellFault(`${this.name} is stopped, and gets the new version`)
    this.#version = version
    if (life === null) return
    life.isStopping = true
    const end = (): void => {
      if (this.life !== life) return
      faults.lastUntil(runtime.world.now + RESTART_MS)
      this.#end(RESTART_MS)
    }
    const stop = async (): Promise<void> => {
      life.load.abort()
      while (life.calls.size > 0 || life.started === null) await life.process.sleep(100)
      await life.db?.close()
      end()
    }
    life.process.after(0, () => runtime.as(life.process.main, stop))
    runtime.outside.process.after(STOP_MS, end)
  }

  /** Handles an exit of the process, and restarts it. `why` is appended to the trace line. */
  exit(why: string): void {
    const { runtime, faults } = this.#seed
    runtime.tell(`${this.name} ${why}`)
    faults.lastUntil(runtime.world.now + RESTART_MS)
    this.#end(RESTART_MS)
  }

  #end(downMs: number): void {
    const { life } = this
    if (life === null) return
    this.life = null
    life.process.isAlive = false
    life.link.disconnect()
    for (const end of life.calls) end()
    this.#seed.runtime.outside.process.after(downMs, () => this.start())
  }
}
