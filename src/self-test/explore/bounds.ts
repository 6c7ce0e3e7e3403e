/** Limits of a search: events on a path, and messages in flight. */
import { present } from '../../base/assert.js'
import { BUDGETS, type Budget, type Budgets } from './adapter.js'

export interface Bounds extends Budgets {
  /** Maximum number of new terms that elections may begin during the search. */
  readonly terms: number
  /** Maximum number of messages in flight. Steps that would exceed it are not taken. */
  readonly flights: number
}

/** Bits per event budget. All budgets are packed into one 32-bit number. */
const BITS = 4
export const BUDGET_MAX = 2 ** BITS - 1

export const MAXIMAL_BUDGETS: Budgets = {
  crashes: BUDGET_MAX,
  drops: BUDGET_MAX,
  duplicates: BUDGET_MAX,
  entries: BUDGET_MAX,
  timeouts: BUDGET_MAX,
  resends: BUDGET_MAX,
  stepDowns: BUDGET_MAX,
  reads: BUDGET_MAX,
}

export function packBudgets(budgets: Budgets): number {
  let packed = 0
  for (const [i, name] of BUDGETS.entries()) {
    const left = budgets[name]
    if (!Number.isInteger(left) || left < 0 || left > BUDGET_MAX)
      throw new RangeError(`${name}: expected 0 to ${BUDGET_MAX}, got ${left}`)
    packed |= left << (BITS * i)
  }
  return packed
}

export function budgetLeft(packed: number, budget: Budget): number {
  return (packed >>> shiftOf(budget)) & BUDGET_MAX
}

/** Returns the packed budgets with one unit of `budget` used. That budget must not be zero. */
export function spendBudget(packed: number, budget: Budget): number {
  return packed - (1 << shiftOf(budget))
}

const SHIFTS: ReadonlyMap<Budget, number> = new Map(BUDGETS.map((name, i) => [name, BITS * i]))

function shiftOf(budget: Budget): number {
  return present(SHIFTS.get(budget))
}
