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

/** A client operation: the bytes to send, and its description for the linearizability model. */
export interface SimulatedOperation {
  /** `command`: bytes for `apply`. `query`: bytes for `query`, as a linearizable read. */
  readonly type: 'command' | 'query'
  /** The encoded command or query that the state machine receives. */
  readonly bytes: Uint8Array
  /** The name of the operation for the model, such as `read`. */
  readonly f: string
  /** The key that the operation is about, if the model has keys. */
  readonly key?: Value
  /** The argument of the operation, which the model gets as `input`. */
  readonly value?: Value
  /** Decodes the response for the model. Throw on invalid bytes to fail the seed. */
  readonly answer: (bytes: Uint8Array) => Value
}

/** What `simulate` checks about your state machine. */
export interface Checks<T extends StateMachine> {
  /** The history must be linearizable according to this model. */
  readonly model?: Model
  /**
   * Invariants by name, checked on each node's machine after each change. Return true, or report a
   * violation with false or a message.
   */
  readonly invariants?: { readonly [name: string]: (machine: T) => boolean | string }
}

/** The options of `simulate`. */
export interface SimulateOptions<T extends StateMachine> {
  /** Returns a new machine in its initial state. Called for each start of each node. */
  readonly machine: () => T
  /** Returns the next operation of a client. */
  readonly workload: (draw: Draw) => SimulatedOperation
  /** Your own checks, in addition to those of the simulator. */
  readonly check?: Checks<T>
  /** Number of seeds, starting at 1, or a list of them. Default 20. */
  readonly seeds?: number | readonly number[]
  /** Number of nodes, 1 to 9. Default: depends on the seed. */
  readonly nodes?: number
  /** Duration of the faults in ms of simulated time. Default 10,000. */
  readonly duration?: number
  /** The kinds or groups of faults to inject, or `[]` for none. Default: each seed chooses. */
  readonly faults?: readonly (FaultGroup | FaultKind)[]
  /** Receives a description of each event. Has no effect on the run. */
  readonly trace?: (line: string) => void
}

/** A seed of `simulate` that has failed. */
export interface SimulatedFailure extends SeedFailure {
  /** The seed that has failed. */
  readonly seed: number
  /** Source code of a `simulate` call that replays only this seed, with a trace. */
  readonly replay: string
}

/** The result of `simulate`, summed over all seeds. */
export interface SimulateReport {
  /** True if no seed failed and at least one passed. */
  readonly ok: boolean
  /** The number of seeds that have passed. */
  readonly passed: number
  /** The failure of each seed that failed. */
  readonly failures: readonly SimulatedFailure[]
  /** Number of seeds in which too few operations succeeded to prove anything. */
  readonly skipped: number
  /** Counts of client operations by outcome. An `unknown` operation may have taken effect. */
  readonly operations: { readonly ok: number; readonly failed: number; readonly unknown: number }
  /** How often each kind of fault occurred. */
  readonly faults: { readonly [kind: string]: number }
  /** The simulated time of all seeds together. */
  readonly simulatedMs: number
}
