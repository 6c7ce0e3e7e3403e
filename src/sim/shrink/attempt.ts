/** Runs a recipe (a seed with some events removed), and reports how it failed and what occurred. */
import type { Core } from '../../consensus/contract.js'
import type { Happened } from '../kept.js'
import type { SimProtocol } from '../protocol.js'
import { DEMANDS, NO_DEMANDS, type RunOptions, type SeedReport } from '../run/options.js'
import { runSeed } from '../run/run.js'
import type { SwarmOptions } from '../swarm.js'
import { type Recipe, swarmOf } from './recipe.js'

export interface Attempt {
  readonly report: SeedReport
  readonly happened: Happened
  /** A signature of the failure, for comparing runs. Null if the run did not fail. */
  readonly kind: string | null
}

/** A run's size for shrinking: its injected faults, disturbed messages and client operations. */
export function eventsOf({ happened }: Attempt): number {
  return happened.strikes.length + happened.messages.length + happened.operations.length
}

export function attempt<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  sim: SimProtocol<M, R, O, C>,
  recipe: Recipe,
  trace?: (line: string) => void,
): Attempt {
  let happened: Happened = { strikes: [], messages: [], operations: [] }
  const report = runSeed({
    sim,
    ...recipeOptions(sim, recipe),
    happened: (all) => {
      happened = all
    },
    ...(trace === undefined ? {} : { trace }),
  })
  return { report, happened, kind: kindOf(report) }
}

export function recipeOptions(
  { fitted }: { readonly fitted?: (drawn: SwarmOptions, seed: number) => SwarmOptions },
  recipe: Recipe,
): RunOptions {
  return {
    seed: recipe.luck,
    forMs: recipe.forMs,
    adjust: () => swarmOf(recipe, fitted),
    demands: recipe.brief ? { ...NO_DEMANDS, progress: recipe.progress } : DEMANDS,
    healMs: recipe.healMs,
  }
}

/**
 * Returns the violated invariant. For liveness failures and exceptions it adds the message, with
 * numbers masked.
 */
function kindOf({ failure }: SeedReport): string | null {
  if (failure === null) return null
  const { invariant, message } = failure
  const told = invariant === 'liveness' || /Error$/.test(invariant)
  return told ? `${invariant}: ${message.replace(/[0-9]+/g, 'N')}` : invariant
}
