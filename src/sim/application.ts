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
  /** Receives the result: for a command, the bytes that the state machine's `apply` returned. */
  answered(bytes: Uint8Array): void
  failed(): void
  unknown(): void
}

export interface Load {
  /** Draws an operation. It starts when the returned function is called, which may never happen. */
  next(client: number): () => Asked
  /** Draws a write that must succeed in a healthy cluster, to test for progress. */
  last(client: number): () => Asked
  counts(): { readonly ok: number; readonly failed: number; readonly unknown: number }
  /** If true, clients keep reading after the load has ended. */
  readonly readsOn?: boolean
  /** Whether most runs enable all features at once, because that changes the state's format. */
  readonly upgradesEarly?: boolean
  /**
   * Whether the state no longer changes without requests, for example because all leases have
   * expired. Absent: always true.
   */
  isSettled?(): boolean
  /** Checks the run and throws a Violation. Returns the number of undecided histories. */
  judge(final: StateMachine): number
  /** Checks only the clients' history, for runs whose replicas may have lost their state. */
  judgeHistory(): number
  /** The recorded ledger operations, which `quorate sim --history` writes to a file. */
  readonly operations: readonly Recorded[]
}

/** A node as seen by clients that read from that node's local state. */
export interface Member {
  /** The node's running process, or null if the node cannot respond now. */
  readonly life: MemberLife | null
}

export interface MemberLife {
  readonly machine: StateMachine
  /** Whether the node may serve its local state (replica/driver/serving.ts). */
  caughtUp(): boolean
  /** Waits until a linearizable read is allowed. A node that fails never calls back. */
  read(deadlineMs: number, done: ReadDone): void
}

export interface Application {
  newMachine(): StateMachine
  newLoad(
    world: World,
    options: WorkloadOptions,
    swarm: SwarmOptions,
    /** The nodes that clients may read from directly. Absent: there are no such reads. */
    members?: readonly Member[],
  ): Load
  /** Called when a node's state machine has changed. Throws a Violation if a check fails. */
  inspect?(node: NodeId, machine: StateMachine): void
}
