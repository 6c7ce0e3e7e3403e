/**
 * The interface of a state space: cluster states ("worlds") as rows of integers, the moves between
 * them, and their descriptions.
 */

/** Receives a move and its next state, valid until the next call. `broken` names any violation. */
export type MoveVisitor<V> = (move: V, next: Int32Array, broken: string | null) => void

export interface SpaceStatistics {
  /** Number of distinct nodes and messages, and of steps executed by the cores. */
  readonly nodes: number
  readonly flights: number
  readonly coreSteps: number
  /** Number of moves skipped because of the limit of messages in flight. */
  readonly cut: number
}

export interface StateSpace<V> {
  /** Number of integers that encode one state. */
  readonly width: number
  readonly tables: SpaceStatistics
  /** Calls back for every possible move, in a fixed order. */
  moves(world: Int32Array, onMove: MoveVisitor<V>): void
  /** Writes the canonical form that all states share which differ only in node names. */
  canonical(world: Int32Array, into: Int32Array): void
  describeMove(move: V): string
  describeStep(move: V, next: Int32Array): string
}
