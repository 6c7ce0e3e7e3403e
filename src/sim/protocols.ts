/** The protocols of the simulator, by name. */
import type { Core } from '../consensus/contract.js'
import { pbftSim } from './pbft.js'
import type { SimProtocol } from './protocol.js'
import { raftSim } from './raft.js'
import { FAULTY_MS, type RunOptions, type SeedReport } from './run/options.js'
import { runSeed } from './run/run.js'
import { type Attempt, attempt } from './shrink/attempt.js'
import type { Recipe } from './shrink/recipe.js'

/** Shorter than with Raft: PBFT's three phases and signatures take longer to simulate. */
const PBFT_FAULTY_MS = 10_000

/** One of the simulator's protocols, with its message and state types hidden. */
export interface Simulated {
  /** Default duration of faults (ms of simulated time). */
  readonly forMs: number
  /** Descriptions, by name, of the situations that a long run of many seeds must cover. */
  readonly marks: { readonly [mark: string]: string }
  /** Runs one seed, as `quorate sim --seed` does. */
  runSeed(options: RunOptions): SeedReport
  /** Runs a recipe: a seed with a subset of its events. */
  attempt(recipe: Recipe, trace?: (line: string) => void): Attempt
}

/** Quorate's own protocols, for running their seeds programmatically. */
export const simProtocols = {
  raft: simulated(raftSim, FAULTY_MS),
  pbft: simulated(pbftSim, PBFT_FAULTY_MS),
} as const satisfies { readonly [name: string]: Simulated }

export type SimProtocolName = keyof typeof simProtocols

export function isSimProtocol(name: string): name is SimProtocolName {
  return Object.hasOwn(simProtocols, name)
}

function simulated<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  sim: SimProtocol<M, R, O, C>,
  forMs: number,
): Simulated {
  return {
    forMs,
    marks: sim.marks,
    runSeed: (options) => runSeed({ ...options, sim }),
    attempt: (recipe, trace) => attempt(sim, recipe, trace),
  }
}
