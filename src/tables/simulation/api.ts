/** The types of `simulateTables` (docs/tables/testing.md). */
import type { QuorateError } from '../../base/error-kind.js'
import type { Layout, Tables, View } from '../api/api.js'

/** Seeded random choices. `Math.random` and `crypto.randomUUID` are seeded too. */
export interface Draw {
  /** Returns an integer from `min` to `max`, inclusive. */
  int(min: number, max: number): number
  /** Returns true with this probability. */
  chance(probability: number): boolean
  /** Returns one of the items. */
  pick<T>(items: readonly T[]): T
}

/** The context that is passed to each instance and client. */
export interface SimulationContext<Outside> {
  /** A name such as `instance 2` or `client 14`. An instance keeps its name across restarts. */
  readonly name: string
  /** The value that the `outside` option returned for this seed. */
  readonly outside: Outside
  /** Makes random choices that are reproducible from the seed. */
  readonly draw: Draw
  /** Aborted after `durationMs`, or when a deploy stops the instance. Loops must end then. */
  readonly signal: AbortSignal
  /** Like `Date.now()`, but without the instance's clock skew. */
  trueNow(): number
}

/** A service's methods as a client sees them: each call goes to one of the instances. */
export type Remote<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends (...values: infer Values) => infer Result
    ? (...values: Values) => Promise<Awaited<Result>>
    : never
}

/** The kinds of faults in a simulation. Each is on by default. */
export interface SimulatedFaults<T = boolean | undefined> {
  /** An instance is killed, and restarts within 3 s. */
  readonly kills: T
  /** An instance is frozen for up to 25 s. */
  readonly pauses: T
  /** A commit or a client's call takes effect, but its response is lost. */
  readonly lostAnswers: T
  /** One or all instances lose the store for up to 25 s. A delayed commit may arrive afterwards. */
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

/** The version of the application that a simulated deploy rolls out. */
export interface Deploy<Next, Outside, Service> {
  /** Default: the layout of the first version. */
  readonly layout?: Next | undefined
  /** Like the first version's `instance`. It must return at least the same methods. */
  instance(db: Tables<Next>, context: SimulationContext<Outside>): Service | Promise<Service>
}

/** The application, load and checks to simulate. A check fails if it throws or returns false. */
export interface Simulation<L extends Layout, Outside, Service, Next extends Layout = L>
  extends SeedOptions {
  /** Called once per seed. Returns state that survives kills, such as fakes of other services. */
  outside?(): Outside
  /** Writes the initial rows, before any instance starts or any fault occurs. */
  setup?(db: Tables<L>, outside: Outside): unknown
  /**
   * Starts the application, and is called each time an instance starts. It returns the methods that
   * clients call, or generates its own load until `signal` is aborted.
   */
  instance(db: Tables<L>, context: SimulationContext<Outside>): Service | Promise<Service>
  /** A rolling deploy that replaces the instances one at a time during each seed. */
  readonly deploy?: Deploy<Next, Outside, NoInfer<Service>> | undefined
  /**
   * Acts as one user. A call rejects as `Indeterminate` if no response arrives. That error and
   * `Unavailable` only end this client. Any other uncaught error fails the seed.
   */
  client?(service: Remote<Service>, context: SimulationContext<Outside>): unknown
  /** Checks an invariant after each commit. Like a `read` callback, it may await only `view`. */
  always?(view: View<L & Omit<Next, keyof L>>, outside: Outside): unknown
  /** Checks the final state, after all faults and jobs have ended. The instances still run. */
  atEnd?(db: Tables<Next>, outside: Outside): unknown
  /** The number of concurrent instances of the application. Default: 3. */
  readonly instances?: number | undefined
  /** How many clients run per seed. They start at random times, some together. Default: 10. */
  readonly clients?: number | undefined
  /** How long clients arrive and faults are injected. Default: 30,000. */
  readonly durationMs?: number | undefined
  /** The wait before `atEnd`, after the last fault and client. Jobs extend it. Default: 30,000. */
  readonly settleMs?: number | undefined
  /** The simulated time at which each seed starts. Default: 2030-01-01T00:00:00Z. */
  readonly startAt?: Date | undefined
  /** Set a kind of fault to `false` to disable it. */
  readonly faults?: Partial<SimulatedFaults> | undefined
  /** `false` allows a nondeterministic application. Its failing runs are then not minimized. */
  readonly deterministic?: boolean | undefined
}

/** The totals over all seeds. */
export interface SimulationReport {
  /** The number of seeds that have run. */
  readonly seeds: number
  /** The simulated time of all seeds together. */
  readonly simulatedMs: number
  /** The number of commits in which instances changed rows, or added or completed jobs. */
  readonly commits: number
  /** The number of calls that clients made. */
  readonly calls: number
  /** The number of attempts of jobs and cron jobs. */
  readonly attempts: number
  /** How often each kind of fault was injected. */
  readonly faults: SimulatedFaults<number>
}

/** Why a simulation has failed. */
export type SimulationFailure =
  /** A check failed, or the application threw. */
  | 'Failed'
  /** The application used the network, a process, or an async function of `fs` or `crypto`. */
  | 'RealIO'
  /** A seed behaved differently when it was run again. */
  | 'NotDeterministic'
  /** A loop or function of the application did not terminate. */
  | 'NeverEnds'
  /** Nothing was committed, or no fault was injected. */
  | 'NothingTested'

/** The error of `simulateTables`. `cause` is what the check or the application threw. */
export interface SimulationError extends QuorateError {
  /** Identifies this error, which has no class for `instanceof`. */
  readonly name: 'SimulationError'
  /** The same for all simulation failures. `reason` distinguishes them. */
  readonly kind: 'SimulationFailed'
  /** Whether a check failed, or why the simulation could not test the application. */
  readonly reason: SimulationFailure
  /** The failing seed. Pass it as the `seed` option to reproduce the run. */
  readonly seed: number
  /** The full trace of the run. The message shows only an excerpt of a long trace. */
  readonly story: readonly string[]
}
