/** Matches planned faults to events such as commits, and records those that were injected. */
import type { World } from '../../sim/world.js'
import type { Fault, FaultTrigger, Plan } from './plan.js'

export const isJob = (name: string): boolean => /^(job|cron) /.test(name)

export class Faults {
  /** The injected faults, each with the event that triggered it. */
  readonly struck: Fault[] = []
  /** When the last injected fault ends. */
  endAt = 0
  readonly #world: World
  readonly #durationMs: number
  #waiting: readonly Fault[]
  /** How many events each client, job or instance has had at each fault injection point. */
  readonly #counts = new Map<string, number>()

  constructor(world: World, { faults, durationMs }: Plan) {
    this.#world = world
    this.#durationMs = durationMs
    this.#waiting = faults.filter(({ site }) => site !== 'time')
  }

  /** Returns the fault to inject at this event, if any. `names` are the actors involved. */
  take(site: FaultTrigger, names: readonly string[]): Fault | undefined {
    const { now } = this.#world
    // Count only successful commits, since a minimized run has fewer conflicts.
    const counted = site === 'before commit' ? 'after commit' : site
    const occasions = names.map((name) => {
      const count = this.#counts.get(`${counted} ${name}`) ?? 0
      if (site === counted) this.#counts.set(`${site} ${name}`, count + 1)
      return `${name} ${count}`
    })
    const suits = ({ occasion, atMs, isOfJob }: Fault): boolean => {
      if (occasion !== undefined) return occasions.includes(occasion)
      const isOpen = atMs <= now && now < this.#durationMs && names.length > 0
      return isOpen && (counted !== 'after commit' || isOfJob !== !names.some(isJob))
    }
    const fault = this.#waiting.find((one) => one.site === site && suits(one))
    if (fault === undefined) return undefined
    this.#waiting = this.#waiting.filter((one) => one !== fault)
    this.note({ occasion: occasions[0] ?? '', ...fault })
    return fault
  }

  note(fault: Fault): void {
    this.struck.push(fault)
    if (fault.kind !== 'clocks') this.lastUntil(this.#world.now + fault.delayMs + fault.ms)
  }

  lastUntil(atMs: number): void {
    this.endAt = Math.max(this.endAt, atMs)
  }
}
