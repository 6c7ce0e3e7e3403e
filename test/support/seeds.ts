/**
 * Any change of timing gives every seed another history. So a test that needs a situation searches for it, and names
 * a seed only for what holds with all seeds.
 */
import { expect } from 'vitest'
import { MODES, type ModeName } from '../../src/self-test/modes.js'
import { type RunOptions, type SeedReport, simProtocols } from '../../src/sim/index.js'
import { runOptionsOf } from '../../src/sim/job.js'

/** A situation that one seed in 25 has is missed less than once in 100 million searches. */
const SEEDS_MAX = 500

/** Changes to a mode. `adjust` is applied after the mode's own. */
export type Changes = Omit<RunOptions, 'seed'>

/** Seeds for a loop that is left when it has found `situation`. Throws if the loop uses them up. */
export function* seedsUntil(situation: string): Generator<number, never> {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) yield seed
  throw notFound(situation)
}

/** Returns the first result of `run` that is wanted. */
export function searchSeeds<T>(
  run: (seed: number) => T,
  isWanted: (result: T) => boolean,
  situation = String(isWanted),
): T {
  for (let seed = 1; seed <= SEEDS_MAX; seed++) {
    const result = run(seed)
    if (isWanted(result)) return result
  }
  throw notFound(situation)
}

/** Runs one seed, which may fail. */
export function runMode(mode: ModeName, seed: number, changes: Changes = {}): SeedReport {
  const job = { ...MODES[mode], seed }
  if (job.wholeNodes === true) throw new Error(`${mode} needs a process of its own`)
  const options = runOptionsOf(job)
  return simProtocols[job.protocol].runSeed({
    ...options,
    ...changes,
    adjust: (drawn) => {
      const swarm = options.adjust?.(drawn) ?? drawn
      return changes.adjust?.(swarm) ?? swarm
    },
  })
}

/** Returns the first report that is wanted. Throws if a run fails. */
export function runUntil(
  mode: ModeName,
  isWanted: (report: SeedReport) => boolean,
  changes: Changes = {},
): SeedReport {
  return searchSeeds((seed) => passed(runMode(mode, seed, changes)), isWanted)
}

/** Returns the first report that has all of these notes, marks and faults. Throws if a run fails. */
export function runUntilSeen(
  mode: ModeName,
  names: readonly string[],
  changes: Changes = {},
): SeedReport {
  return searchSeeds(
    (seed) => passed(runMode(mode, seed, changes)),
    ({ notes, marks, faults }) =>
      names.every((name) => (notes[name] ?? marks[name] ?? faults[name] ?? 0) > 0),
    names.join(' and '),
  )
}

function passed(report: SeedReport): SeedReport {
  expect(report.failure, `seed ${report.seed}`).toBeNull()
  return report
}

function notFound(situation: string): Error {
  return new Error(`none of ${SEEDS_MAX} seeds has ${situation}`)
}
