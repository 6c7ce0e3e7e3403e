/** The types of `simulateTables` (docs/tables/testing.md). */
import type { QuorateError } from '../../base/error-kind.js'
import type { Layout, Tables, View } from '../api/api.js'

/** Random choices that the seed repeats. It also repeats `Math.random` and `crypto.randomUUID`. */
export interface Draw {
  /** From `min` to `max`, both included. */
  int(min: number, max: number): number
  /** Returns true with this probability. */
  chance(probability: number): boolean
  /** Returns one of the items. */
  pick<T>(items: readonly T[]): T
}

/** What an instance or a client gets. */
export interface SimulationContext<Outside> {
  /** Such as `instance 2` or `client 14`. An instance keeps its name when it starts again. */
  readonly name: string
  /** What the option `outside` has returned for this seed. */
  readonly outside: Outside
  /** Makes random choices that the seed repeats. */
  readonly draw: Draw
  /** Aborted after `durationMs`, and when a deploy stops the instance. A loop has to end then. */
  readonly signal: AbortSignal
  /** As `Date.now()` on a clock that is right. */
  trueNow(): number
}

/** The methods of a service as a client has them: each call goes to one of the instances. */
export type Remote<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends (...values: infer Values) => infer Result
    ? (...values: Values) => Promise<Awaited<Result>>
    : never
}

/** The kinds of faults in a simulation. Each is on by default. */
export interface SimulatedFaults<T = boolean | undefined> {
  /** An instance ends at once, and starts again within 3 s. */
  readonly kills: T
  /** An instance stands still for up to 25 s. */
  readonly pauses: T
  /** A commit or a client's call has its effect, but the answer does not arrive. */
  readonly lostAnswers: T
  /** One instance or all cannot reach the store for up to 25 s. A commit may arrive after that. */
  readonly outages: T
  /** The clock of an instance is wrong by up to 20 s. */
  readonly clocks: T
}

/** Which seeds a simulation runs. The same seed gives the same run. */
export interface SeedOptions {
  /** How many seeds run. Default 100. */
  readonly seeds?: number | undefined
  /** The first of the consecutive seeds. Default 1. */
  readonly firstSeed?: number | undefined
  /** Runs only this seed, in place of `seeds` and `firstSeed`. */
  readonly seed?: number | undefined
}

/** The version of a program that a deploy brings. */
export interface Deploy<Next, Outside, Service> {
  /** Default: the layout of the first version. */
  readonly layout?: Next | undefined
  /** As the `instance` of the first version, whose methods it has to return too. */
  instance(db: Tables<Next>, context: SimulationContext<Outside>): Service | Promise<Service>
}

/**
 * The program, the load and the checks of `simulateTables`. A check fails if it throws or returns
 * false.
 */
export interface Simulation<L extends Layout, Outside, Service, Next extends Layout = L>
  extends SeedOptions {
  /** Returns what survives a kill: fakes of other services, and notes for the checks. Once a seed. */
  outside?(): Outside
  /** Writes the first rows, before any instance or fault. */
  setup?(db: Tables<L>, outside: Outside): unknown
  /**
   * Starts the program, and is called at each start of an instance. It returns the methods that
   * clients call, or makes its own load until `signal` is aborted.
   */
  instance(db: Tables<L>, context: SimulationContext<Outside>): Service | Promise<Service>
  /** Replaces the instances one after the other, during each seed. */
  readonly deploy?: Deploy<Next, Outside, NoInfer<Service>> | undefined
  /**
   * What one user does. A call rejects as `Indeterminate` if its answer does not come. That error and
   * `Unavailable` only end this client, and any other that it does not catch fails the seed.
   */
  client?(service: Remote<Service>, context: SimulationContext<Outside>): unknown
  /** Checks the tables after each commit. As the function of a `read`, it awaits only them. */
  always?(view: View<L & Omit<Next, keyof L>>, outside: Outside): unknown
  /** Checks the result, once the faults are over and the jobs are done. The instances still run. */
  atEnd?(db: Tables<Next>, outside: Outside): unknown
  /** How many instances of the program run side by side. Default 3. */
  readonly instances?: number | undefined
  /** So many times `client` is called in a seed, at random moments and some at once. Default 10. */
  readonly clients?: number | undefined
  /** For so long, clients arrive and faults strike. Default 30,000. */
  readonly durationMs?: number | undefined
  /** `atEnd` runs so long after the last fault and client, or later if jobs are left. Default 30,000. */
  readonly settleMs?: number | undefined
  /** When each seed begins. Default: 2030-01-01T00:00:00Z. */
  readonly startAt?: Date | undefined
  /** `false` turns a kind off. */
  readonly faults?: Partial<SimulatedFaults> | undefined
  /** `false` accepts a program whose seeds do not repeat. Its failures are not shortened. */
  readonly deterministic?: boolean | undefined
}

/** The sums over all seeds. */
export interface SimulationReport {
  /** The number of seeds that have run. */
  readonly seeds: number
  /** The simulated time of all seeds together. */
  readonly simulatedMs: number
  /** The commits by which instances have changed rows, or added or ended jobs. */
  readonly commits: number
  /** The calls of clients. */
  readonly calls: number
  /** The attempts of jobs and crons. */
  readonly attempts: number
  /** How often each kind of fault has struck. */
  readonly faults: SimulatedFaults<number>
}

/** Why a simulation has failed. */
export type SimulationFailure =
  /** A check has failed, or the program has thrown. */
  | 'Failed'
  /**
   * The program has used the network, a process, or an asynchronous function of `fs` or `crypto`.
   */
  | 'RealIO'
  /** A seed went another way when it ran again. */
  | 'NotDeterministic'
  /** A loop or a function of the program did not end. */
  | 'NeverEnds'
  /** Nothing was committed, or no fault has struck. */
  | 'NothingTested'

/** What `simulateTables` rejects with. `cause` is what the check or the program has thrown. */
export interface SimulationError extends QuorateError {
  /** Tells it from other errors, since it has no class. */
  readonly name: 'SimulationError'
  /** The same for each failure. `reason` tells them apart. */
  readonly kind: 'SimulationFailed'
  /** Whether a check has failed, or why the simulation could not judge the program. */
  readonly reason: SimulationFailure
  /** Pass it as the option `seed` to repeat the run. */
  readonly seed: number
  /** All lines of the run. The message shows a part of a long story. */
  readonly story: readonly string[]
}
