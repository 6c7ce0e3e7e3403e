/**
 * Runs a user's state machine, replicated by Raft, with all kinds of faults. Machine, consensus,
 * log and client are the production code. Only clock, network and disks are simulated.
 */
import { definedPartsOf } from '../../machine/defined.js'
import { identityOf } from '../../machine/identity.js'
import type { StateMachine } from '../../machine/state-machine.js'
import type { Application } from '../application.js'
import { Violation } from '../checkers/violation.js'
import { behaviourOf, FAULT_GROUPS, FAULT_KINDS, type FaultKind } from '../faults.js'
import { PRODUCTION_LIMITS } from '../limits.js'
import { raftSim } from '../raft.js'
import { NO_DEMANDS } from '../run/options.js'
import { runSeed } from '../run/run.js'
import type { SwarmOptions } from '../swarm.js'
import { UserLoad } from './load.js'
import type { SimulatedFailure, SimulateOptions, SimulateReport } from './options.js'

const SEEDS = 20
const DURATION_MS = 10_000
const DURATION_MS_MAX = 3_600_000
const NODES_MAX = 9
/** What must happen in a run before its result counts. */
const DEMANDS = { ...NO_DEMANDS, operations: 50, progress: 10 }

/**
 * Runs your state machine in simulated clusters with faults, one for each seed. Throws a TypeError
 * for invalid options. Errors of the machine are reported in the result.
 *
 *     const report = simulate({
 *       machine: () => new Counter(),
 *       workload: () => ({ type: 'command', f: 'add', bytes: Uint8Array.of(1), answer: () => null }),
 *       check: { invariants: { 'is not negative': (counter) => counter.sum >= 0 } },
 *     })
 *     assert.ok(report.ok, report.failures[0]?.message)
 */
export function simulate<T extends StateMachine>(options: SimulateOptions<T>): SimulateReport {
  const duration = options.duration ?? DURATION_MS
  demand(inRange(duration, 1, DURATION_MS_MAX), 'duration: expected 1 to 3,600,000 ms')
  const { nodes } = options
  demand(nodes === undefined || inRange(nodes, 1, NODES_MAX), 'nodes: expected 1 to 9')
  const kinds = kindsOf(options.faults)
  const failures: SimulatedFailure[] = []
  const faults: { [kind: string]: number } = {}
  const operations = { ok: 0, failed: 0, unknown: 0 }
  let passed = 0
  let skipped = 0
  let simulatedMs = 0
  for (const seed of seedsOf(options.seeds ?? SEEDS)) {
    const report = runSeed({
      sim: raftSim,
      seed,
      forMs: duration,
      demands: DEMANDS,
      application: applicationOf(options),
      adjust: (drawn) => adjusted(drawn, nodes ?? drawn.nodes, kinds),
      ...(options.trace === undefined ? {} : { trace: options.trace }),
    })
    if (report.failure !== null)
      failures.push({ seed, ...report.failure, replay: replayOf(seed, duration, options) })
    else if (report.verdict === 'void') skipped++
    else passed++
    for (const [kind, count] of Object.entries(report.faults))
      faults[kind] = (faults[kind] ?? 0) + count
    operations.ok += report.operations.ok
    operations.failed += report.operations.failed
    operations.unknown += report.operations.unknown
    simulatedMs += report.simulatedMs
  }
  const ok = failures.length === 0 && passed > 0
  return { ok, passed, failures, skipped, operations, faults, simulatedMs }
}

function applicationOf<T extends StateMachine>(options: SimulateOptions<T>): Application {
  const { machine, workload, check = {} } = options
  const invariants = Object.entries(check.invariants ?? {})
  /** Returns the first of the user's invariants that the machine violates, or null. */
  const broken = (one: T): { readonly name: string; readonly why: string } | null => {
    for (const [name, holds] of invariants) {
      const verdict = holds(one)
      if (verdict !== true) return { name, why: verdict === false ? 'it does not hold' : verdict }
    }
    return null
  }
  /** Maps each wrapper to the user's machine, and to the first violation that a command caused. */
  const made = new WeakMap<StateMachine, { readonly one: T; found: ReturnType<typeof broken> }>()
  const newMachine = (): StateMachine => {
    const one = machine()
    const seen = { one, found: null as ReturnType<typeof broken> }
    // Commands run with the machine's own version, as they do in a new cluster.
    const { version } = identityOf(one)
    const watched: StateMachine = {
      advance: (context) => {
        one.advance?.({ ...context, version })
        seen.found ??= failureOf(one)
      },
      // Check after each command: a later command of the same entry could hide a violation.
      apply: (command, context) => {
        const result = one.apply(command, { ...context, version })
        seen.found ??= broken(one)
        return result
      },
      query: (query, signer) => one.query(query, signer),
      snapshot: () => one.snapshot(),
      restore: (chunks) => one.restore(chunks),
      hash: () => one.hash(),
      nextDeadline: () => {
        const deadline = one.nextDeadline?.() ?? null
        seen.found ??= failureOf(one)
        return deadline
      },
    }
    made.set(watched, seen)
    return watched
  }
  return {
    newMachine,
    newLoad: (world) => new UserLoad(world, workload, check, newMachine),
    inspect: (node, changed) => {
      const seen = made.get(changed)
      if (seen === undefined) return
      const found = seen.found ?? broken(seen.one)
      if (found !== null) throw new Violation(found.name, `${node}: ${found.why}`)
    },
  }
}

/** A defined machine catches these errors, and no caller would see them. */
function failureOf(one: StateMachine): { readonly name: string; readonly why: string } | null {
  const failure = definedPartsOf(one)?.failure() ?? null
  return failure && { name: 'machine-failing', why: `${failure.name} has thrown: ${failure.why}` }
}

function adjusted(
  drawn: SwarmOptions,
  nodes: number,
  kinds: ReadonlySet<FaultKind> | null,
): SwarmOptions {
  // Always keep a good copy of the data, since runs that need not recover test only the simulator.
  // Use production's limits, since small ones could reject the responses of a user's machine.
  const base = { ...drawn, nodes, hopeless: false, limits: PRODUCTION_LIMITS }
  return kinds === null
    ? base
    : { ...base, kinds, faultFree: kinds.size === 0, memberChanges: false }
}

function kindsOf(names: SimulateOptions<StateMachine>['faults']): ReadonlySet<FaultKind> | null {
  if (names === undefined) return null
  const kinds = new Set<FaultKind>()
  for (const name of names) {
    const group = Object.entries(FAULT_GROUPS).find(([one]) => one === name)
    const some = group?.[1] ?? FAULT_KINDS.filter((kind) => kind === name)
    demand(group !== undefined || some.length > 0, `faults: ${name} is not a fault kind or group`)
    demand(
      !some.some((kind) => behaviourOf(kind) !== null),
      `faults: over Raft nobody lies: ${name}`,
    )
    for (const kind of some) kinds.add(kind)
  }
  return kinds
}

function seedsOf(seeds: number | readonly number[]): readonly number[] {
  const all = typeof seeds === 'number' ? Array.from({ length: seeds }, (_, i) => i + 1) : seeds
  demand(all.length > 0 && all.every((seed) => inRange(seed, 0, 2 ** 50)), 'seeds: expected some')
  return all
}

/** Returns the source code of a `simulate` call that replays one seed. */
function replayOf(
  seed: number,
  duration: number,
  { nodes, faults }: Pick<SimulateOptions<StateMachine>, 'nodes' | 'faults'>,
): string {
  const more = [
    nodes === undefined ? '' : `, nodes: ${nodes}`,
    faults === undefined ? '' : `, faults: ${JSON.stringify(faults)}`,
  ]
  return `simulate({ ...options, seeds: [${seed}], duration: ${duration}${more.join('')}, trace: console.log })`
}

function inRange(value: number, min: number, max: number): boolean {
  return Number.isSafeInteger(value) && value >= min && value <= max
}

function demand(condition: boolean, problem: string): void {
  if (!condition) throw new TypeError(problem)
}
