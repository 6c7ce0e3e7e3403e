/**
 * What a search needs of a space of worlds: rows of integers, the moves between them, and
 * descriptions.
 */

/** `next` is valid until the next call. `broken` is the property that the move violated. */
export type OnMoveOf<V> = (move: V, next: Int32Array, broken: string | null) => void

export interface Tables {
  /** Number of distinct nodes and messages, and of steps executed by the cores. */
  readonly nodes: number
  readonly flights: number
  readonly coreSteps: number
  /** Number of moves skipped because of the limit of messages in flight. */
  readonly cut: number
}

export interface Space<V> {
  /** Length of a row. */
  readonly width: number
  readonly tables: Tables
  /** Calls back for every possible move, in a fixed order. */
  moves(world: Int32Array, onMove: OnMoveOf<V>): void
  /** Writes the row that represents this world and all that differ only in names. */
  canonical(world: Int32Array, into: Int32Array): void
  describeMove(move: V): string
  /** Describes the move and the resulting node. */
  describeStep(move: V, next: Int32Array): string
}
