/** The options of one simulator run, and its report. */
import type { Core } from '../../consensus/contract.js'
import type { Application } from '../application.js'
import type { Recorded } from '../checkers/history.js'
import type { Happened } from '../kept.js'
import type { SimProtocol } from '../protocol.js'
import type { SwarmOptions } from '../swarm.js'

/** Default duration of the fault phase (ms of simulated time). */
export const FAULTY_MS = 30_000
/** Default time limit for each step of the recovery after the faults (ms of simulated time). */
export const HEAL_MS = 60_000

/** What must happen in a run before it may end. */
export interface Demands {
  /** How many client operations must succeed in the whole run. */
  readonly operations: number
  /** How many faults must be injected, if the run has faults at all. */
  readonly faults: number
  /** How many operations must succeed after the faults, before the load ends. */
  readonly progress: number
}

export const DEMANDS: Demands = { operations: 300, faults: 10, progress: 10 }
/** No minimum activity, for shrunk runs, which only have to reproduce a failure. */
export const NO_DEMANDS: Demands = { operations: 0, faults: 0, progress: 0 }

export interface SeedOptions<M extends { readonly type: string }, R, O, C extends Core<M, R>>
  extends RunOptions {
  readonly sim: SimProtocol<M, R, O, C>
}

/** The options of one run of a protocol in the simulator. */
export interface RunOptions {
  /** Determines the cluster, the load and the faults. The same seed gives the same run. */
  readonly seed: number
  /** Duration of the fault phase in ms of simulated time. Extended if `demands` are not met. */
  readonly forMs?: number
  /** Changes the options that the seed drew, for shrinking and tests. */
  readonly adjust?: (drawn: SwarmOptions) => SwarmOptions
  /** Receives a description of each event. Has no effect on the run. */
  readonly trace?: (line: string) => void
  /** Like `trace`, but without the cores' inputs and effects. Ignored if `trace` is set. */
  readonly story?: (line: string) => void
  /**
   * What must happen before the run may end. Default: 300 successful operations, 10 faults, and 10
   * successful operations after the faults.
   */
  readonly demands?: Demands
  /** Time limit for each step of the recovery after the faults, in ms of simulated time. */
  readonly healMs?: number
  /** Replaces the simulator's own state machine and load. */
  readonly application?: Application
  /** Called at the end of the run with the faults and operations that occurred. */
  readonly happened?: (happened: Happened) => void
  /** Called at the end of every run with the clients' history. */
  readonly history?: (operations: readonly Recorded[]) => void
}

/** Why a seed has failed. */
export interface SeedFailure {
  /** The name of the violated invariant, or of the error that was thrown. */
  readonly invariant: string
  /** A human-readable description of the failure. */
  readonly message: string
  /** When the failure was detected, in ms of simulated time. */
  readonly atMs: number
  /** How many inputs the consensus cores had processed before the failure, on all nodes. */
  readonly atStep: number
}

/** The result and statistics of one seed's run. */
export interface SeedReport {
  /** The seed that reproduces this run. */
  readonly seed: number
  /** The consensus protocol: `raft` or `pbft`. */
  readonly protocol: string
  /** The result. `void` means that too few operations or faults occurred to prove anything. */
  readonly verdict: 'ok' | 'failed' | 'void'
  /** The first violation, or null if there was none. */
  readonly failure: SeedFailure | null
  /** A hash of all events of the run. The same seed always gives the same hash. */
  readonly traceHash: string
  /** How many inputs the consensus cores processed, on all nodes together. */
  readonly steps: number
  /** How many events the simulator executed, such as timers and message deliveries. */
  readonly events: number
  /** The length of the run in simulated time, including the recovery after the faults. */
  readonly simulatedMs: number
  /** The size of the cluster at the start. */
  readonly nodes: number
  /** Whether this run was meant to have no faults. */
  readonly faultFree: boolean
  /** The kinds of faults that were allowed in this run. */
  readonly kinds: readonly string[]
  /** How often each kind of fault occurred. */
  readonly faults: { readonly [kind: string]: number }
  /** Counts of client operations by outcome. An `unknown` operation may have taken effect. */
  readonly operations: { readonly ok: number; readonly failed: number; readonly unknown: number }
  /** Number of registers whose linearizability could not be decided. Any of them fails the seed. */
  readonly undecided: number
  /** The members that had to recover while the others were down, or null if none was kept down. */
  readonly quorum: readonly string[] | null
  /** For each check that needs a certain situation and was planned for this run: whether it ran. */
  readonly checks?: { readonly [check: string]: boolean }
  /** What the workload has measured, by name, such as `longest-outage-ms`. */
  readonly measures?: { readonly [name: string]: number }
  /** How often each coverage mark (a situation that long runs must reach) occurred. */
  readonly marks: { readonly [mark: string]: number }
  /** How often the nodes reported each protocol event, such as `became-leader`. */
  readonly notes: { readonly [event: string]: number }
}
