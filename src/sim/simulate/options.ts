/** The options and the report of `simulate`, the public API of the simulator. */

import type { Model } from '../../check/model.js'
import type { Value } from '../../check/value.js'
import type { StateMachine } from '../../machine/state-machine.js'
import type { FaultGroup, FaultKind } from '../faults.js'
import type { SeedFailure } from '../run/options.js'

/**
 * The source of random values for a workload. The same seed gives the same values. Nothing else may
 * influence the operations.
 */
export interface Draw {
  /** Number of the client, starting at 0. */
  readonly client: number
  /** A number that is unique in this run, starting at 1. */
  readonly unique: number
  /** Returns an integer from `min` to `max`, both included. */
  int(min: number, max: number): number
  /** Returns true with this probability. */
  chance(share: number): boolean
  /** Returns one of the given values. */
  pick<T>(some: readonly T[]): T
}

/** An operation as it is sent, and as the model reads it. */
export interface SimulatedOperation {
  /** `command`: bytes for `apply`. `query`: bytes for `query`, as a linearizable read. */
  readonly type: 'command' | 'query'
  readonly bytes: Uint8Array
  /** For the model and for people: the operation, its key and its value. */
  readonly f: string
  readonly key?: Value
  readonly value?: Value
  /**
   * Decodes an answer. Throws on bytes that a correct machine never returns, which fails the seed.
   */
  readonly answer: (bytes: Uint8Array) => Value
}

export interface Checks<T extends StateMachine> {
  /** The history must be linearizable according to this model. */
  readonly model?: Model
  /** By name. Called for each node's machine after each change. False or a text is a violation. */
  readonly invariants?: { readonly [name: string]: (machine: T) => boolean | string }
}

export interface SimulateOptions<T extends StateMachine> {
  /** Returns a new machine in its initial state. Called for each start of each node. */
  readonly machine: () => T
  /** Returns the next operation of a client. */
  readonly workload: (draw: Draw) => SimulatedOperation
  readonly check?: Checks<T>
  /** Number of seeds, starting at 1, or a list of them. Default 20. */
  readonly seeds?: number | readonly number[]
  /** Number of nodes, 1 to 9. Default: depends on the seed. */
  readonly nodes?: number
  /** Duration of the faults in ms of simulated time. Default 10,000. */
  readonly duration?: number
  /** Kinds or groups of faults. Default: drawn from the seed. `[]`: none. */
  readonly faults?: readonly (FaultGroup | FaultKind)[]
  /** Receives a description of each event. Has no effect on the run. */
  readonly trace?: (line: string) => void
}

export interface SimulatedFailure extends SeedFailure {
  readonly seed: number
  /** The options that repeat only this seed. */
  readonly replay: string
}

export interface SimulateReport {
  /** Nothing has failed, and something was tested. */
  readonly ok: boolean
  readonly passed: number
  readonly failures: readonly SimulatedFailure[]
  /** Number of seeds in which too little happened to prove anything. */
  readonly skipped: number
  readonly operations: { readonly ok: number; readonly failed: number; readonly unknown: number }
  /** How often each kind of fault occurred. */
  readonly faults: { readonly [kind: string]: number }
  readonly simulatedMs: number
}
