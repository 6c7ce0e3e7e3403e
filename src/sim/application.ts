/**
 * What a simulated cluster replicates: a state machine, the operations of its clients, and the
 * check of their results.
 */
import type { NodeId } from '../consensus/ids.js'
import type { StateMachine } from '../machine/state-machine.js'
import type { ReadDone } from '../replica/driver/outcomes.js'
import type { Recorded } from './checkers/history.js'
import type { SwarmOptions } from './swarm.js'
import type { WorkloadOptions } from './workload.js'
import type { World } from './world.js'

/** An operation that a client has started. */
export interface Asked {
  readonly type: 'command' | 'query'
  readonly bytes: Uint8Array
  readonly recorded: { readonly outcome: 'pending' | 'ok' | 'failed' | 'unknown' }
  told(): string
  /** The result of the machine's `apply`, for a command. */
  answered(bytes: Uint8Array): void
  failed(): void
  unknown(): void
}

export interface Load {
  /** Draws an operation. It starts when the returned function is called, which may never happen. */
  next(client: number): () => Asked
  /** Draws an operation that must succeed in a healthy cluster. */
  last(client: number): () => Asked
  counts(): { readonly ok: number; readonly failed: number; readonly unknown: number }
  /** If true, clients keep reading after the load has ended. */
  readonly readsOn?: boolean
  /** Whether most runs finish the upgrade immediately, since it changes the state's format. */
  readonly upgradesEarly?: boolean
  /**
   * Whether the state no longer changes without requests, for example because all leases have
   * expired. Absent: always true.
   */
  isSettled?(): boolean
  /** Checks the run and throws a Violation. Returns the number of undecided histories. */
  judge(final: StateMachine): number
  /** Checks only the history, for runs whose replicas may have lost their state. */
  judgeHistory(): number
  /** The operations of the simulator's own machine, to be written to a file. */
  readonly operations: readonly Recorded[]
}

/** A node as seen by clients that read its own state. */
export interface Member {
  /** Null if the node cannot respond now. */
  readonly life: MemberLife | null
}

export interface MemberLife {
  readonly machine: StateMachine
  /** Whether the node may serve its local state (replica/driver/serving.ts). */
  caughtUp(): boolean
  /** A linearizable read. A node that fails never calls back. */
  read(deadlineMs: number, done: ReadDone): void
}

export interface Application {
  newMachine(): StateMachine
  newLoad(
    world: World,
    options: WorkloadOptions,
    swarm: SwarmOptions,
    /** Absent: clients do not read from single nodes. */
    members?: readonly Member[],
  ): Load
  /** Called when a node's machine has changed. Throws a Violation. */
  inspect?(node: NodeId, machine: StateMachine): void
}
