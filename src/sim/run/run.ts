/**
 * Runs one seed:
 * 1. Forms a cluster, and injects faults while clients use it.
 * 2. Ends the faults. A quorum has to recover without the other nodes, then the others catch up.
 * 3. Checks the clients' history against the final state.
 *
 * The same seed gives the same history, event for event.
 */

import type { Core } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { check, Violation } from '../checkers/violation.js'
import { Cluster } from '../cluster.js'
import { behaviourOf, FaultCounts } from '../faults.js'
import { KeyOperator } from '../key-operator.js'
import { ledgerApplication } from '../ledger-load.js'
import { CHECKPOINT_MARKS } from '../marks/raft-table.js'
import { Nemesis } from '../nemesis/nemesis.js'
import { Operator } from '../operator.js'
import { sessionCodec } from '../sessions.js'
import { SLOWNESS, withSlowLinks } from '../slow-links.js'
import { drawSwarm, type SwarmOptions, withOnlyEnabledFaults } from '../swarm.js'
import { Workload } from '../workload.js'
import { World } from '../world.js'
import type { AppliedChecks } from './applied-checks.js'
import {
  chooseQuorum,
  completeChanges,
  type HealingContext,
  healQuorum,
  healRest,
  type MemberOperator,
} from './healing.js'
import {
  DEMANDS,
  type Demands,
  FAULTY_MS,
  HEAL_MS,
  type SeedFailure,
  type SeedOptions,
  type SeedReport,
} from './options.js'
import { endless, type Goal, type Phases, until } from './phases.js'

/** Maximum extension of the fault phase when too little has happened (simulated ms). */
const LONGER_MS_MAX = 60_000
/** Time for a cluster to settle after faults that may have destroyed all copies of data (ms). */
const HOPELESS_MS = 10_000
/** The event limit of a run: a base plus an allowance per simulated ms. It stops runaway runs. */
const EVENTS_MAX = 2_000_000
const EVENTS_PER_MS_MAX = 50
/**
 * Events that node startup or the operator reports. They count as coverage marks, although no core
 * reports them.
 */
const MARKS_OF_STARTS = [
  'torn-tail-cut',
  'mute',
  'snapshot-lost',
  'log-damaged',
  'wiped-disk-refused',
  'old-copy-refused',
  'old-copy-hopeless',
  'lost-end-refused',
  'older-snapshot-used',
  ...Object.keys(CHECKPOINT_MARKS),
  'replica-added',
  'replica-added-to-byzantine',
  'replica-removed',
]
/** Interval for checking whether a phase is over (ms). */
const CHECK_MS = 50

interface Current extends Goal {
  readonly endMs: number
  checkAtMs: number
}

export function runSeed<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  options: SeedOptions<M, R, O, C>,
): SeedReport {
  const run = new Run(options)
  while (run.step());
  return run.report()
}

/** A run that can pause between any two events. */
export class Run<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly #options: SeedOptions<M, R, O, C>
  readonly #forMs: number
  readonly #healMs: number
  readonly #swarm: SwarmOptions
  readonly #world: World
  readonly #counts = new FaultCounts()
  readonly #cluster: Cluster<M, R, O, C>
  readonly #nemesis: Nemesis<M, R, O, C>
  readonly #workload: Workload
  #quorum: ReadonlySet<NodeId> | null = null
  readonly #checks: AppliedChecks = {}
  /** The operator that changes the membership, or null if the members stay the same. */
  readonly #operator: MemberOperator | null
  readonly #demands: Demands
  readonly #struckMessages: ReadonlySet<string> | null
  #undecided = 0
  #phases: Phases
  #current: Current | null = null
  #failure: SeedFailure | null = null
  #hasEnded = false

  constructor(options: SeedOptions<M, R, O, C>) {
    this.#options = options
    this.#phases = this.#allPhases()
    this.#forMs = options.forMs ?? FAULTY_MS
    this.#demands = options.demands ?? DEMANDS
    const swarm = drawSwarm(options.seed)
    const drawn = options.sim.fitted?.(swarm, options.seed) ?? swarm
    const wanted = withOnlyEnabledFaults(options.adjust?.(drawn) ?? drawn)
    const isSlow = options.sim.wallClock && wanted.kinds.has('links-slow')
    this.#swarm = isSlow ? withSlowLinks(wanted, options.seed) : wanted
    this.#healMs = (isSlow ? SLOWNESS : 1) * (options.healMs ?? HEAL_MS)
    this.#world = new World(
      options.seed,
      options.trace ?? options.story ?? null,
      options.trace !== undefined,
    )
    const application = options.application ?? ledgerApplication
    const { sim } = options
    this.#cluster = new Cluster(this.#world, this.#counts, this.#swarm, sim, application)
    this.#struckMessages = options.happened ? this.#cluster.network.recordStruck() : null
    this.#nemesis = new Nemesis(this.#world, this.#counts, this.#swarm, this.#cluster)
    this.#workload = new Workload({
      world: this.#world,
      counts: this.#counts,
      options: this.#swarm.workload,
      load: application.newLoad(this.#world, this.#swarm.workload, this.#swarm, this.#honest),
      kept: this.#swarm.kept.operations,
      nodes: this.#cluster.listed,
      clientApi: this.#cluster.clientApi,
      session: sessionCodec(this.#swarm),
      sceptical: options.sim.sceptical === true,
      clientsPerKey: this.#swarm.limits?.clientsPerKey ?? 1,
    })
    this.#cluster.isAwaited = (request) => this.#workload.awaits(request)
    const changes = this.#swarm.memberChanges === true
    this.#operator = changes ? this.#newOperator() : null
  }

  #newOperator(): MemberOperator {
    const { keys } = this.#cluster
    if (keys !== null) return new KeyOperator(this.#world, this.#cluster, keys)
    return new Operator(this.#world, this.#cluster, this.#swarm)
  }

  get world(): World {
    return this.#world
  }

  get cluster(): Cluster<M, R, O, C> {
    return this.#cluster
  }

  get workload(): Workload {
    return this.#workload
  }

  get hasEnded(): boolean {
    return this.#hasEnded
  }

  /** The first invariant violation, or null. */
  get failure(): SeedFailure | null {
    return this.#failure
  }

  /** Runs the next event. Returns false if the run has ended. */
  step(): boolean {
    if (this.#hasEnded) return false
    try {
      if (this.#reachesEvent()) return true
    } catch (error) {
      this.#failure = this.#failed(error)
    }
    this.#end()
    return false
  }

  /** Changes the cluster between two events. Exceptions end the run as a failure. */
  betweenEvents(task: () => void): void {
    if (this.#hasEnded) return
    try {
      task()
    } catch (error) {
      this.#failure = this.#failed(error)
      this.#end()
    }
  }

  /** Lets the cluster run indefinitely. From now on only safety is checked, not recovery. */
  runWithoutEnd(): void {
    if (this.#hasEnded) return
    this.#phases = endless()
    this.#current = null
  }

  report(): SeedReport {
    return this.#report(this.#failure)
  }

  *#allPhases(): Phases {
    this.#cluster.start()
    const led = () => this.#cluster.isLed(this.#all)
    yield until(this.#healMs, led, 'formation: a leader')
    yield* this.#underFaults()
    const { hopeless, kinds } = this.#swarm
    this.#checks.liveness = !hopeless
    this.#checks['snapshot-file'] = !hopeless && !kinds.has('snapshot-rot')
    if (hopeless) yield* this.#endHopeless()
    else {
      const healing = this.#healing
      yield* completeChanges(healing)
      this.#quorum = chooseQuorum(healing)
      yield* healQuorum(healing, this.#quorum)
      yield* healRest(healing, this.#quorum)
      this.#judge()
    }
  }

  #end(): void {
    this.#hasEnded = true
    this.#options.happened?.({
      strikes: this.#nemesis.executed.map(({ ordinal }) => ordinal),
      messages: [...(this.#struckMessages ?? [])],
      operations: this.#workload.asked,
    })
    this.#options.history?.(this.#workload.load.operations)
  }

  get #honest() {
    return this.#cluster.nodes.filter(({ id }) => !this.#cluster.faulty.ids.has(id))
  }

  /** The nodes that must recover: all but the faulty and removed ones. */
  get #all(): ReadonlySet<NodeId> {
    return new Set(this.#cluster.sound)
  }

  *#underFaults(): Phases {
    this.#nemesis.start()
    this.#operator?.start()
    const began = this.#world.now
    const longerMs = this.#options.sim.longerMs ?? LONGER_MS_MAX
    const over = () => {
      const ms = this.#world.now - began
      if (ms < this.#forMs) return false
      return ms >= this.#forMs + longerMs || this.#isEnough()
    }
    yield until(this.#forMs + 2 * longerMs, over, 'faulty phase')
  }

  #isEnough(): boolean {
    const { operations, faults } = this.#demands
    const enough = this.#workload.load.counts().ok >= operations
    // Byzantine behaviour is not counted as faults, so a run with only those kinds needs none.
    const strikes = [...this.#swarm.kinds].some((kind) => behaviourOf(kind) === null)
    return enough && (!strikes || this.#counts.total >= faults)
  }

  /**
   * Ends a run in which faults may have destroyed all copies of some data. Nodes may refuse to
   * start, but every response must have been correct.
   */
  *#endHopeless(): Phases {
    this.#workload.faulty = false
    this.#nemesis.stop()
    const end = this.#world.now + HOPELESS_MS
    yield until(2 * HOPELESS_MS, () => this.#world.now >= end, 'the end')
    if (this.#cluster.isConverged(this.#all)) return this.#judge()
    this.#undecided = this.#workload.load.judgeHistory()
    this.#checkDecided()
  }

  get #healing(): HealingContext<M, R, O, C> {
    return {
      seed: this.#options.seed,
      sim: this.#options.sim,
      swarm: this.#swarm,
      world: this.#world,
      cluster: this.#cluster,
      nemesis: this.#nemesis,
      workload: this.#workload,
      healMs: this.#healMs,
      checks: this.#checks,
      operator: this.#operator,
      demands: this.#demands,
    }
  }

  /**
   * Runs one event, after starting the next phase if the current one is over. Returns false after
   * the last phase.
   */
  #reachesEvent(): boolean {
    const world = this.#world
    for (;;) {
      const current = this.#current ?? this.#next()
      if (current === null) return false
      if (world.now >= current.checkAtMs) {
        if (current.done()) {
          this.#current = null
          continue
        }
        current.checkAtMs = world.now + CHECK_MS
      }
      if (world.now >= current.endMs) throw notReached(current, `not within ${current.ms} ms`)
      if (world.events >= EVENTS_MAX + EVENTS_PER_MS_MAX * world.now)
        throw notReached(current, 'too many events')
      if (!world.step()) throw notReached(current, 'nothing happens any more')
      return true
    }
  }

  #next(): Current | null {
    const { value } = this.#phases.next()
    if (value === undefined) return null
    const { now } = this.#world
    this.#current = { ...value, endMs: now + value.ms, checkAtMs: now }
    return this.#current
  }

  #judge(): void {
    const machine = this.#cluster.soundNode?.machine ?? null
    check(machine !== null, 'liveness', () => 'no machine to hold the history against')
    if (machine === null) return
    this.#undecided = this.#workload.load.judge(machine.ledger)
    this.#checkDecided()
  }

  /** An undecided history was not shown to be correct, so it fails the seed. */
  #checkDecided(): void {
    const undecided = this.#undecided
    check(undecided === 0, 'undecided', () => `${undecided} registers could not be judged in time`)
  }

  #failed(error: unknown): SeedFailure {
    const { invariant, message, stack } = described(error)
    this.#world.tell(() => `${invariant}: ${message} ${stack}`)
    return { invariant, message, atMs: this.#world.now, atStep: this.#cluster.steps }
  }

  #report(failure: SeedFailure | null): SeedReport {
    return {
      seed: this.#options.seed,
      protocol: this.#options.sim.protocol.name,
      verdict: failure !== null ? 'failed' : this.#isEnough() ? 'ok' : 'void',
      failure,
      traceHash: this.#world.hash.toString(16).padStart(8, '0'),
      steps: this.#cluster.steps,
      events: this.#world.events,
      simulatedMs: Math.round(this.#world.now),
      nodes: this.#swarm.nodes,
      faultFree: this.#swarm.faultFree,
      kinds: [...this.#swarm.kinds].sort(),
      faults: this.#counts.plain(),
      operations: this.#workload.load.counts(),
      undecided: this.#undecided,
      quorum: this.#quorum === null ? null : [...this.#quorum].sort(),
      checks: this.#checks,
      marks: this.#marks(),
      notes: sortedCounts(this.#cluster.notes),
    }
  }

  /** Returns the count of each coverage mark, including those from startup and the operator. */
  #marks(): { readonly [mark: string]: number } {
    const marks = new Map(this.#cluster.protocolChecker.marks ?? [])
    for (const name of MARKS_OF_STARTS) {
      const count = this.#cluster.notes.get(name)
      if (count !== undefined) marks.set(name, count)
    }
    return sortedCounts(marks)
  }
}

function notReached({ invariant, demand }: Goal, why: string): Violation {
  return new Violation(invariant, `${typeof demand === 'string' ? demand : demand()}: ${why}`)
}

function described(error: unknown): { invariant: string; message: string; stack: string } {
  if (error instanceof Violation)
    return { invariant: error.invariant, message: error.message, stack: '' }
  if (error instanceof Error)
    return { invariant: error.name, message: error.message, stack: error.stack ?? '' }
  return { invariant: 'thrown', message: String(error), stack: '' }
}

function sortedCounts(counts: ReadonlyMap<string, number>): { readonly [name: string]: number } {
  const out: { [name: string]: number } = {}
  for (const name of [...counts.keys()].sort()) out[name] = counts.get(name) ?? 0
  return out
}
