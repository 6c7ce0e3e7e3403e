/** The options and the report of a seed. */
import type { Core } from '../../consensus/contract.js'
import type { Application } from '../application.js'
import type { Recorded } from '../checkers/history.js'
import type { Happened } from '../kept.js'
import type { SimProtocol } from '../protocol.js'
import type { SwarmOptions } from '../swarm.js'

/** Default simulated time with faults. */
export const FAULTY_MS = 30_000
/** Default time for each step of the recovery after the faults (ms of simulated time). */
export const HEAL_MS = 60_000

/** What must happen in a run before it may end. */
export interface Demands {
  /** The operations of clients that must succeed in the whole run. */
  readonly operations: number
  /** The faults that must strike, if the run has any kind of them. */
  readonly faults: number
  /** Operations that must succeed after the faults before the load ends. */
  readonly progress: number
}

export const DEMANDS: Demands = { operations: 300, faults: 10, progress: 10 }
/** For runs that are reduced, which only have to fail. */
export const NO_DEMANDS: Demands = { operations: 0, faults: 0, progress: 0 }

export interface SeedOptions<M extends { readonly type: string }, R, O, C extends Core<M, R>>
  extends RunOptions {
  readonly sim: SimProtocol<M, R, O, C>
}

/** The options of one run of a protocol in the simulator. */
export interface RunOptions {
  /** Decides the cluster, the load and the faults. The same seed gives the same run. */
  readonly seed: number
  /** Duration of the faults in ms of simulated time. It is extended until enough has happened. */
  readonly forMs?: number
  /** Changes the drawn options, for shrinking and tests. */
  readonly adjust?: (drawn: SwarmOptions) => SwarmOptions
  /** Receives a description of each event. Has no effect on the run. */
  readonly trace?: (line: string) => void
  /** Like `trace` without the cores' inputs and effects. Not used together with it. */
  readonly story?: (line: string) => void
  /**
   * What must happen before the run may end. Default: 300 operations, 10 faults, and 10 operations
   * after them.
   */
  readonly demands?: Demands
  /** For each step of the recovery, in ms of simulated time. */
  readonly healMs?: number
  /** Replaces the simulator's own state machine and load. */
  readonly application?: Application
  /** Called at the end of every run with the executed events. */
  readonly happened?: (happened: Happened) => void
  /** Called at the end of every run with the clients' history. */
  readonly history?: (operations: readonly Recorded[]) => void
}

/** Why a seed has failed. */
export interface SeedFailure {
  /** The name of the rule that was broken, or of the error that was thrown. */
  readonly invariant: string
  /** What has happened, for people. */
  readonly message: string
  /** When it was noticed, in ms of simulated time. */
  readonly atMs: number
  /** How many steps the nodes had made by then. */
  readonly atStep: number
}

/** What has happened in the run of one seed. */
export interface SeedReport {
  /** The seed that repeats this run. */
  readonly seed: number
  /** `raft` or `pbft`. */
  readonly protocol: string
  /** `void`: too little happened to prove anything. */
  readonly verdict: 'ok' | 'failed' | 'void'
  /** The first violation, or null if there was none. */
  readonly failure: SeedFailure | null
  /** Hash of all events. The same for the same seed. */
  readonly traceHash: string
  /** The steps that the protocol has made, on all nodes together. */
  readonly steps: number
  /** The events that the simulator has executed, such as timers and deliveries of messages. */
  readonly events: number
  /** The length of the run in simulated time, with the recovery. */
  readonly simulatedMs: number
  /** The size of the cluster at the start. */
  readonly nodes: number
  /** Whether this run was meant to have no faults. */
  readonly faultFree: boolean
  /** The kinds of faults that were allowed in this run. */
  readonly kinds: readonly string[]
  /** How often each kind of fault has struck. */
  readonly faults: { readonly [kind: string]: number }
  /** The operations of clients by their outcome. An `unknown` one may have had an effect. */
  readonly operations: { readonly ok: number; readonly failed: number; readonly unknown: number }
  /** Registers whose history could not be decided within the limits. Each one fails the seed. */
  readonly undecided: number
  /** The members that had to recover without the others. Null: all together. */
  readonly quorum: readonly string[] | null
  /** For each conditional check that is meant for this run, whether it applied. */
  readonly checks?: { readonly [check: string]: boolean }
  /** What the workload has measured, by name, such as `longest-outage-ms`. */
  readonly measures?: { readonly [name: string]: number }
  /** How often each situation in the protocol's table occurred. */
  readonly marks: { readonly [mark: string]: number }
  /** How often the nodes have noted each event, such as `became-leader`. */
  readonly notes: { readonly [event: string]: number }
}
