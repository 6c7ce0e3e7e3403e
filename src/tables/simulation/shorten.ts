/** Minimizes a failing run: removes clients and faults as long as it fails in the same way. */
import type { Plan } from './plan.js'
import type { Failure } from './runtime.js'
import type { SeedRun } from './seed.js'

/** Limits minimization by events, not by time, so that a seed always produces the same trace. */
const EVENTS_MAX = 150_000
const RUNS_MAX = 100

export async function minimizeFailure(
  failed: SeedRun,
  run: (plan: Plan) => Promise<SeedRun>,
): Promise<SeedRun> {
  const sought = signOf(failed.runtime.failure)
  let [best, events, runs] = [failed, 0, 0]
  const fails = async (change: Partial<Plan>): Promise<boolean> => {
    if (events > EVENTS_MAX || runs++ > RUNS_MAX) return false
    const seed = await run({ ...best.plan, ...change })
    events += seed.runtime.world.events
    if (signOf(seed.runtime.failure) !== sought) return false
    best = seed
    return true
  }
  /** Tries to drop half of the list, then quarters, and so on, starting from the end. */
  const thin = async (list: 'clients' | 'faults'): Promise<void> => {
    for (let size = best.plan[list].length; size > 0; size = size > 1 ? Math.ceil(size / 2) : 0)
      for (let end = best.plan[list].length; end > 0; end -= size) {
        const kept = [...best.plan[list]].filter((_, at) => at < end - size || at >= end)
        // Without any client, a check may fail only because nothing has happened.
        if (kept.length > 0 || list === 'faults') await fails({ [list]: kept })
      }
  }
  // Pin each fault to the event that it hit, so that removing clients or faults does not move it.
  await fails({ faults: failed.faults.struck })
  for (let before = -1; before !== sizeOf(best.plan);) {
    before = sizeOf(best.plan)
    await thin('faults')
    await thin('clients')
  }
  // If the instances generate their own load, reduce it by shortening the run.
  if (best.plan.clients.length === 0 && best.plan.deploys.length === 0) {
    const lastMs = best.runtime.story.lines.findLast(({ isFault }) => isFault)?.atMs ?? 0
    for (let moreMs = 1; lastMs + moreMs < best.plan.durationMs; moreMs *= 4)
      await fails({ durationMs: Math.ceil(lastMs + moreMs) })
  }
  return best
}

const sizeOf = ({ clients, faults }: Plan): number => clients.length + faults.length

/** Returns a failure's signature. The same check with different numbers is the same failure. */
function signOf(failure: Failure | null): string | null {
  if (failure === null) return null
  const frames = String(Object(failure.cause).stack).match(/^\s+at .*/gm) ?? []
  const place = frames.find((frame) => !/node_modules|node:|<anonymous>\)/.test(frame))
  return `${failure.reason} ${place ?? failure.text.replace(/\d+/g, '')}`
}
