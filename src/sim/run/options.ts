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
  readonly operations: number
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

export interface RunOptions {
  readonly seed: number
  /** Duration of the faults in ms of simulated time. It is extended until enough has happened. */
  readonly forMs?: number
  /** Changes the drawn options, for shrinking and tests. */
  readonly adjust?: (drawn: SwarmOptions) => SwarmOptions
  /** Receives a description of each event. Has no effect on the run. */
  readonly trace?: (line: string) => void
  /** Like `trace` without the cores' inputs and effects. Not used together with it. */
  readonly story?: (line: string) => void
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

export interface SeedFailure {
  readonly invariant: string
  readonly message: string
  readonly atMs: number
  readonly atStep: number
}

export interface SeedReport {
  readonly seed: number
  readonly protocol: string
  /** `void`: too little happened to prove anything. */
  readonly verdict: 'ok' | 'failed' | 'void'
  readonly failure: SeedFailure | null
  /** Hash of all events. The same for the same seed. */
  readonly traceHash: string
  readonly steps: number
  readonly events: number
  readonly simulatedMs: number
  readonly nodes: number
  readonly faultFree: boolean
  readonly kinds: readonly string[]
  readonly faults: { readonly [kind: string]: number }
  readonly operations: { readonly ok: number; readonly failed: number; readonly unknown: number }
  /** Registers whose history could not be decided within the limits. Each one fails the seed. */
  readonly undecided: number
  /** The members that had to recover without the others. Null: all together. */
  readonly quorum: readonly string[] | null
  /** For each conditional check that is meant for this run, whether it applied. */
  readonly checks?: { readonly [check: string]: boolean }
  /** How often each situation in the protocol's table occurred. */
  readonly marks: { readonly [mark: string]: number }
  readonly notes: { readonly [event: string]: number }
}
