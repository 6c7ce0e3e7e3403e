/** Plans a seed: when its clients arrive, and its faults. A minimized run uses a subset. */
import { chance, nextInt, pick, seededRandom, shuffled } from '../../base/random.js'
import type { FaultKind, Settings } from './settings.js'

/** Longer than the default timeout of a call, and than the default claim of a job. */
export const LONG_MS = [16_000, 25_000] as const

/** Where a fault is injected. A random time rarely hits a commit, so most wait for an event. */
export type FaultTrigger =
  | 'time'
  | 'before commit'
  | 'after commit'
  /** A job handler has started. */
  | 'handler'
  /** A method has returned to a client. */
  | 'answer'

export interface Fault {
  readonly kind: FaultKind
  readonly site: FaultTrigger
  /** The fault is injected at the first matching event from this time on. */
  readonly atMs: number
  /** Whether the fault targets a job's commit or any other commit. Null matches both. */
  readonly isOfJob: boolean | null
  /** The instance to hit, if the fault is injected at a fixed time. Null means all instances. */
  readonly instance: number | null
  /** The fault's duration, or the clock's offset. */
  readonly ms: number
  /** The delay between the triggering event and a kill or pause. */
  readonly delayMs: number
  /** The event that triggered the fault. A minimized run waits for the same event. */
  readonly occasion?: string
}

export interface Plan {
  readonly seed: number
  readonly durationMs: number
  /** The mean one-way latency of a message. */
  readonly hopMs: number
  readonly clients: readonly { readonly number: number; readonly atMs: number }[]
  readonly faults: readonly Fault[]
  readonly deploys: readonly { readonly instance: number; readonly atMs: number }[]
}

const SITES: Readonly<Record<FaultKind, readonly FaultTrigger[]>> = {
  kills: ['before commit', 'after commit', 'after commit', 'handler', 'time'],
  pauses: ['before commit', 'after commit', 'after commit', 'handler', 'time'],
  lostAnswers: ['after commit', 'after commit', 'answer'],
  outages: ['before commit', 'time'],
  clocks: ['time'],
}

export function planOf(seed: number, settings: Settings): Plan {
  const random = seededRandom(seed)
  const { durationMs, instances } = settings
  const int = (min: number, max: number) => nextInt(random, min, Math.floor(max))
  // One kind of fault may mask a bug that another would expose, so most seeds omit some kinds.
  const some = settings.faults.filter(() => chance(random, 0.5))
  const kinds = some.length > 0 ? some : settings.faults

  const faultOf = (kind: FaultKind): Fault => {
    const site = pick(random, SITES[kind])
    const lengthMs = chance(random, 0.6) ? int(...LONG_MS) : int(10, 3_000)
    const wrongMs = pick(random, [-1, 1]) * pick(random, [int(100, 5_000), int(5_000, 20_000)])
    return {
      kind,
      site,
      atMs: chance(random, 0.1) ? 0 : int(0, durationMs * 0.9),
      isOfJob: pick(random, [true, false, null]),
      instance: kind === 'outages' && chance(random, 0.5) ? null : int(0, instances - 1),
      ms: kind === 'clocks' ? wrongMs : kind === 'kills' ? int(10, 3_000) : lengthMs,
      delayMs: site === 'handler' || chance(random, 0.3) ? pick(random, [1, int(1, 100)]) : 0,
    }
  }
  const count = kinds.length === 0 ? 0 : int(2, 8)
  const faults = Array.from({ length: count }, () => faultOf(pick(random, kinds)))

  // Clients that arrive together expose races.
  const together = pick(random, [0.2, 0.5, 0.8])
  const times: number[] = []
  while (times.length < settings.clients) {
    const last = times.at(-1)
    const joins = last !== undefined && chance(random, together)
    times.push(joins ? last + pick(random, [0, 0, 1, 10]) : int(0, durationMs - 1))
  }

  // Spread the deploy over most of the run, so that both application versions run side by side.
  const order = settings.next === null ? [] : shuffled(random, [...Array(instances).keys()])
  const stepMs = (0.8 * durationMs) / instances
  return {
    seed,
    durationMs,
    hopMs: pick(random, [0.5, 2, 10]),
    clients: times.sort((a, b) => a - b).map((atMs, at) => ({ number: at + 1, atMs })),
    faults: faults.sort((a, b) => a.atMs - b.atMs),
    deploys: order.map((instance, at) => ({
      instance,
      atMs: Math.floor(0.1 * durationMs + at * stepMs) + int(0, stepMs),
    })),
  }
}
