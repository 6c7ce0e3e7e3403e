/** What the search needs to know about a protocol besides the contract. */

import type { Shared } from '../../base/plain.js'
import type { Core, Input, Protocol } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'

/**
 * The fixed time of all clocks. Agreed time does not advance, so entries differ only by position
 * and content.
 */
export const NOW_MS = 1

/** Limited events. Each is counted over the whole path. */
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

/** A linearizable read waits, was rejected, or has seen the entries up to an index. */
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

export interface Adapter<M extends { readonly type: string }, R, O, C extends Core<M, R>, F, G> {
  readonly protocol: Omit<Protocol<M, R, O>, 'recover'> & {
    recover(...args: Parameters<Protocol<M, R, O>['recover']>): {
      core: C
      effects: ReturnType<Protocol<M, R, O>['recover']>['effects']
    }
  }
  readonly options: O
  readonly members: readonly NodeId[]
  /** The record that formed the cluster, identical on every disk. */
  readonly bootstrap: R
  readonly shared: Shared
  readonly timers: readonly Timer<C>[]
  /** Returns the core's whole state as plain data. */
  stateOf(core: C): object
  coreOf(state: object): C
  /**
   * Replaces the state by a representative of all states that no future step can distinguish.
   * Batches are renumbered relative to the last one on disk, and the caller does the same with its
   * own. Returns the number that became 0.
   */
  normalise(core: C): number
  /** Called before this input, to account for the time that has passed. */
  beforeStep(core: C, input: Input<M>): void
  /** Returns fewer records that lead to the same state, also if others are appended later. */
  compact(id: NodeId, records: readonly R[]): readonly R[]
  mayPropose(core: C): boolean
  /** Returns what to propose instead of a client's request. Absent or null: a request. */
  proposal?(seq: number): Input<M> | null

  /** Checks one step or start of a node. Returns the violation or null. */
  checkStep(before: C | null, after: C): string | null
  /** Checks that the message's promises are on the sender's disk. Returns the violation or null. */
  checkLeaving(id: NodeId, to: NodeId, message: M, disk: readonly R[]): string | null
  /** Computes what the checks need to know about a node. */
  factsOf(core: C, disk: readonly R[], reads: readonly ReadState[]): F
  readonly noGhost: G
  /** Returns the ghost state (path history) after a step of node `at`, or the violation. */
  judge(ghost: G, facts: readonly F[], at: number): G | string
  /** `to[i]`: the new position of node i. */
  renameGhost(ghost: G, to: readonly number[]): G

  describeMessage(message: M): string
  describeCore(core: C): string
}
