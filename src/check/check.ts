/**
 * Checks whether a history is linearizable. Each independent part, such as one key, is checked on
 * its own. The easy parts go first, and the number of search steps is limited.
 */
import { present } from '../base/assert.js'
import {
  type Counterexample,
  counterexampleOfContradiction,
  minimalCounterexample,
} from './counterexample.js'
import { type HistoryEvent, type Operation, pairEvents } from './history.js'
import type { Model } from './model.js'
import { type SearchResult, search } from './search.js'

/** The limits of the search. A check that reaches one has the verdict `unknown`. */
export interface CheckOptions {
  /** Maximum number of steps for the whole history. Default 50 million. */
  readonly stepsMax?: number
  /**
   * Called every few hundred steps; returns true to end the check. This allows a time limit,
   * because this code does not read a clock.
   */
  readonly shouldStop?: () => boolean
  /** Like `shouldStop`, for minimizing a counterexample. The verdict is already certain by then. */
  readonly shouldStopShrinking?: () => boolean
}

/** The result of `checkLinearizable`. */
export interface CheckResult {
  /** `unknown` means that the limit was reached. It does not mean that the history is correct. */
  readonly verdict: 'ok' | 'violation' | 'unknown'
  /** The name of the model. */
  readonly model: string
  /** The number of operations in the history. */
  readonly operations: number
  /** The number of independent parts, such as keys, that the model has split the history into. */
  readonly partitions: number
  /** The steps that the search has taken, which `stepsMax` limits. */
  readonly steps: number
  /** The names of the independent parts of the history, such as keys, that have no verdict. */
  readonly undecided: readonly string[]
  /** With a `violation`: a few operations that show it. Otherwise null. */
  readonly counterexample: Counterexample | null
}

const STEPS_MAX = 50_000_000
/**
 * The search steps that each independent part of the history gets in the first two rounds. Each
 * further pair of rounds allows six times as many.
 */
const FIRST_ROUND_STEPS = 20_000

/**
 * Checks a history that is given as events in order, or as operations.
 *
 *     const { verdict, counterexample } = checkLinearizable(readHistory(text), casRegister())
 */
export function checkLinearizable(
  history: readonly HistoryEvent[] | readonly Operation[],
  model: Model,
  options: CheckOptions = {},
): CheckResult {
  const operations = isPaired(history) ? history : pairEvents(history)
  const shouldStop = options.shouldStop ?? (() => false)
  const stepsMax = options.stepsMax ?? STEPS_MAX
  const partitions = partition(operations, model)
  let undecided = [...partitions.keys()]
  let steps = 0
  const result = (verdict: CheckResult['verdict'], counterexample: Counterexample | null) => ({
    verdict,
    model: model.name,
    operations: operations.length,
    partitions: partitions.size,
    steps,
    undecided,
    counterexample,
  })
  for (const [name, part] of partitions) {
    const plain = model.contradictionIn?.(part) ?? null
    if (plain === null) continue
    undecided = undecided.filter((other) => other !== name)
    return result('violation', counterexampleOfContradiction(part, plain, name))
  }
  let latestFirst = false
  for (let budget = FIRST_ROUND_STEPS; undecided.length > 0; latestFirst = !latestFirst) {
    const left: string[] = []
    for (const name of undecided) {
      if (steps >= stepsMax || shouldStop()) return result('unknown', null)
      const part = present(partitions.get(name))
      const found: SearchResult = search(model.arrange(part), {
        stepsMax: Math.min(budget, stepsMax - steps),
        shouldStop,
        latestFirst,
      })
      steps += found.steps
      if (found.verdict === 'unknown') left.push(name)
      if (found.verdict === 'violation') {
        undecided = undecided.filter((other) => other !== name)
        const stop = options.shouldStopShrinking ?? (() => false)
        return result('violation', minimalCounterexample(part, model, name, stop))
      }
    }
    undecided = left
    if (latestFirst) budget *= 6
  }
  return result('ok', null)
}

function isPaired(
  history: readonly HistoryEvent[] | readonly Operation[],
): history is readonly Operation[] {
  const first = history[0]
  return first === undefined || 'outcome' in first
}

/** Splits the operations into independent parts, such as one per key, with the smallest first. */
function partition(operations: readonly Operation[], model: Model): Map<string, Operation[]> {
  const parts = new Map<string, Operation[]>()
  for (const operation of operations) {
    const name = model.partitionOf(operation)
    const part = parts.get(name)
    if (part === undefined) parts.set(name, [operation])
    else part.push(operation)
  }
  return new Map([...parts].sort(([, a], [, b]) => a.length - b.length))
}
