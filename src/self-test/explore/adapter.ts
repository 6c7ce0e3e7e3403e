/** The interface through which the model checker drives and checks a consensus protocol. */

import type { SharedObjects } from '../../base/plain.js'
import type { Core, Input, Protocol } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'

/** The fixed time of all clocks, so that log entries differ only by position and content. */
export const NOW_MS = 1

/** The kinds of event that may occur only a limited number of times on one path of the search. */
export const BUDGETS = [
  'crashes',
  'drops',
  'duplicates',
  'entries',
  'timeouts',
  'resends',
  'stepDowns',
  'reads',
] as const
export type Budget = (typeof BUDGETS)[number]
export type Budgets = { readonly [B in Budget]: number }

/** The state of a linearizable read. A number is the last log index that the read has seen. */
export type ReadState = 'waiting' | 'rejected' | Index

/** A timer that may fire at any time. `arm` sets the core's counters just before the Tick. */
export interface Timer<C> {
  readonly name: string
  readonly cost: Budget
  enabled(core: C): boolean
  arm(core: C): void
  /** The peers whose connections the Tick reports as closed. */
  readonly disconnected?: readonly NodeId[]
}

export interface ProtocolAdapter<
  M extends { readonly type: string },
  R,
  O,
  C extends Core<M, R>,
  F,
  G,
> {
  readonly protocol: Omit<Protocol<M, R, O>, 'recover'> & {
    recover(...args: Parameters<Protocol<M, R, O>['recover']>): {
      core: C
      effects: ReturnType<Protocol<M, R, O>['recover']>['effects']
    }
  }
  readonly options: O
  readonly members: readonly NodeId[]
  /** The log record that bootstraps the cluster, identical on every disk. */
  readonly bootstrap: R
  readonly shared: SharedObjects
  readonly timers: readonly Timer<C>[]
  /** Returns the core's whole state as plain data. */
  stateOf(core: C): object
  coreOf(state: object): C
  /**
   * Normalizes the core's state, so that states which no future step can distinguish become equal.
   * Batches are renumbered relative to the last one on disk. Returns the batch number that became
   * 0, so that the caller can renumber its own batches.
   */
  normalise(core: C): number
  /** Adjusts the core before it gets an input, as if any needed time had passed. */
  beforeStep(core: C, input: Input<M>): void
  /** Returns a shorter log that recovers to the same state, even if records are appended later. */
  compact(id: NodeId, records: readonly R[]): readonly R[]
  mayPropose(core: C): boolean
  /** Returns an input to use in place of client request `seq`, or null to propose the request. */
  proposal?(seq: number): Input<M> | null

  /** Checks one step or start of a node. Returns the violation or null. */
  checkStep(before: C | null, after: C): string | null
  /**
   * Checks that the votes or entries that a message vouches for are on disk. Returns a violation or
   * null.
   */
  checkLeaving(id: NodeId, to: NodeId, message: M, disk: readonly R[]): string | null
  /** Extracts the facts about one node that the cluster-wide invariants need. */
  factsOf(core: C, disk: readonly R[], reads: readonly ReadState[]): F
  readonly noGhost: G
  /** Checks the invariants after node `at` stepped. Returns the new ghost state or a violation. */
  judge(ghost: G, facts: readonly F[], at: number): G | string
  /** Permutes the nodes in the ghost state. `to[i]` is the new position of node i. */
  renameGhost(ghost: G, to: readonly number[]): G

  describeMessage(message: M): string
  describeCore(core: C): string
}
