/**
 * The interface between the models and the search. A model defines how a correct system responds.
 * For each independent part of a history it creates a search space, in which states and operations
 * are small integers.
 */
import type { Operation } from './history.js'

/** Result of a step that the model does not allow. */
export const IMPOSSIBLE = -1

/** A set of mutually inconsistent operations, which a model found without a search. */
export interface Contradiction {
  /** The operations that contradict each other. */
  readonly operations: readonly Operation[]
  /** Why the last of them is impossible after the others. */
  readonly why: string
  /** Set for a dependency cycle: each operation precedes the next, and the last the first. */
  readonly cycle?: readonly Precedence[]
  /** The name of the contradiction in the literature. */
  readonly anomaly?: string
}

/** An operation that must come before another. Both are given as ids. */
export interface Precedence {
  /** The id of the operation that must come first. */
  readonly before: number
  /** The id of the operation that must follow it. */
  readonly after: number
  /** The reason, as a clause that calls the first operation `it` and the second `the other`. */
  readonly why: string
}

/** The specification of a correct system. Use a built-in one such as `register`, or `stepModel`. */
export interface Model {
  /** The name by which results refer to the model. */
  readonly name: string
  /**
   * Returns the name of the independent part of the history, such as a key, that the operation
   * belongs to. Operations of different parts do not affect each other.
   */
  partitionOf(operation: Operation): string
  /** Returns an obvious contradiction that needs no search, or null if it finds none. */
  contradictionIn?(operations: readonly Operation[]): Contradiction | null
  /**
   * Prepares operations for the search. Throws a HistoryError for an unknown operation. With
   * `exact`, different states are never merged, so that each can be described to people.
   */
  arrange(operations: readonly Operation[], exact?: boolean): Space
}

/**
 * The search space for one independent part of a history: its operations and states. Invariants:
 *
 * 1. An operation is optional exactly if its outcome is `info`. Failed operations that reveal
 *    nothing are omitted.
 * 2. `step` depends only on its arguments.
 * 3. Operations of the same class are possible in the same states and lead to the same states.
 * 4. An operation with an unknown outcome is possible only where it changes the state. Elsewhere it
 *    could be omitted.
 */
export interface Space {
  /** The relevant operations, without failed ones, unanswered reads and unobservable writes. */
  readonly operations: readonly Operation[]
  /** The state before any operation. The model represents each state as a number. */
  readonly initial: number
  /** Returns the operation's class. Operations of one class differ only in their times. */
  classOf(op: number): number
  /**
   * Whether the operation never changes the state, so that the search can linearize it as soon as
   * it is possible.
   */
  observes(op: number): boolean
  /** Returns the state after the operation, or IMPOSSIBLE. */
  step(state: number, op: number): number
  /** Called when the search appends the operation to its linearization. */
  take(op: number): void
  /** Called when the search backtracks, and removes the operation from its linearization. */
  giveBack(op: number): void
  /**
   * Whether the search can prune this branch after `op` led from one state to another: a remaining
   * operation has become impossible, or `op` was useless. Return true only if that is certain.
   */
  hopeless(from: number, to: number, op: number): boolean
  /** Returns an operation that is impossible from the start, or null if none was found. */
  impossible(): number | null
  /**
   * Maps states that the remaining operations cannot distinguish to the same state. The search uses
   * it to recognize states that it has already visited.
   */
  alike(state: number): number
  /** Returns the state that a completed operation requires, or null if it has no such need. */
  needOf(op: number): number | null
  /** True if no remaining operation can observe this state or an extension. It is tried last. */
  isLost(state: number): boolean
  /** Whether `state` equals the required state `need`, or appends can turn it into that state. */
  serves(state: number, need: number): boolean
  /**
   * Returns operations that can be linearized immediately in this order without missing a solution,
   * or []. `pending` are the operations that can come next; those invoked after `deadline` cannot.
   */
  forced(state: number, pending: readonly number[], deadline: number): readonly number[]
  /**
   * Returns operations that can be linearized right before `op` without missing a solution, because
   * `op` overwrites their effect.
   */
  hiddenBy(op: number, pending: readonly number[]): readonly number[]
  /** Returns a human-readable description of the state. */
  describe(state: number): string
  /** Returns a human-readable reason why `op` is impossible in `state`. */
  why(state: number, op: number): string
}
