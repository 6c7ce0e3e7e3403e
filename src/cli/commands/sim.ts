/**
 * `sim`: runs many seeds of the simulator on all cores. Each failure is printed as a command that
 * replays it.
 */

import { writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import {
  ADVERSARY_MARKS,
  ARCHIVE_MARKS,
  AUTO_JOIN_MARKS,
  COSTLY_READS_MARKS,
  CPU_OVERLOAD_MARKS,
  DEPLOY_MARKS,
  MOVES_MARKS,
  OVERLOAD_MARKS,
  PBFT_NODE_MARKS,
  PROGRESS_MARKS,
  RAFT_NODE_MARKS,
  RAFT_OVERLOAD_MARKS,
  RAFT_RESTORES_MARKS,
  RAFT_SHARED_WATCHES_MARKS,
  READS_MARKS,
  RESTORES_MARKS,
  SHARED_WATCHES_MARKS,
  STARVATION_MARKS,
  TABLES_MARKS,
  VOTES_MARKS,
  WHOLE_ARCHIVE_MARKS,
  WRITERS_MARKS,
} from '../../self-test/nodes/marks.js'
import {
  ADVERSARY,
  ARCHIVE,
  AUTO_JOIN,
  COSTLY_READS,
  CPU_OVERLOAD,
  DEPLOY,
  FALSE_VOTES,
  FIRST_START,
  MOVES,
  NODE_FAULTS,
  OVERLOAD,
  RESTORES,
  SECOND_WRITER,
  SHARED_WATCHES,
  STARVATION,
} from '../../self-test/nodes/plan.js'
import type { Recorded } from '../../sim/checkers/history.js'
import type { SeedReport } from '../../sim/index.js'
import type { Job, SimMachineName } from '../../sim/job.js'
import { CHECKPOINT_MARKS } from '../../sim/marks/raft-table.js'
import type { SimProtocolName } from '../../sim/protocols.js'
import { simProtocols } from '../../sim/protocols.js'
import { EXIT, usageError } from '../errors.js'
import { print, printJson } from '../output.js'
import { LOCAL_NODES_MAX } from '../program/options.js'
import { simProgress } from '../progress.js'
import { Doublecheck } from '../sim/doublecheck.js'
import { historyLines } from '../sim/history-lines.js'
import {
  parseFaults,
  parseFor,
  parseLiars,
  parseMachine,
  parseProtocol,
  parseSeeds,
  runJob,
  runWholeNodes,
} from '../sim/job.js'
import { runPool } from '../sim/pool.js'
import {
  addReport,
  hasPassed,
  measuresOf,
  newSummary,
  rareChecks,
  type Summary,
  summaryLines,
  uninjectedFaultKinds,
  unreachedMarks,
} from '../sim/summary.js'

/** Whole-node fault kinds that run their own client workload. */
const OWN_LOADS = [
  DEPLOY,
  AUTO_JOIN,
  MOVES,
  ARCHIVE,
  SECOND_WRITER,
  RESTORES,
  SHARED_WATCHES,
  FALSE_VOTES,
  ADVERSARY,
  OVERLOAD,
  CPU_OVERLOAD,
  STARVATION,
  COSTLY_READS,
] as const

export interface SimFlags {
  readonly protocol: string
  readonly machine?: string
  readonly seeds: string
  readonly seed?: string
  readonly nodes?: number
  readonly for?: string
  readonly faults?: string
  readonly liars?: string
  readonly smallLimits?: boolean
  readonly memberChanges?: boolean
  readonly wholeNodes?: boolean
  readonly tables?: boolean
  readonly progress?: boolean
  readonly reads?: boolean
  readonly jobs?: number
  readonly trace?: boolean
  readonly open?: boolean
  readonly doublecheck?: boolean
  readonly history?: string
  readonly json?: boolean
  readonly shrink?: boolean
  readonly shrinkRuns: number
  readonly shrinkFor: string
  readonly recipe?: string
  readonly diagram?: string
}

type OnReport = (report: SeedReport) => void

interface Plan {
  readonly protocol: SimProtocolName
  readonly machine: SimMachineName
  readonly first: number
  readonly last: number
  job(seed: number): Job
}

export async function sim(flags: SimFlags): Promise<number> {
  const isWhole = flags.wholeNodes === true
  if (isWhole) requireFlagsOfWholeNodes(flags)
  else if (flags.tables === true) throw usageError('--tables: needs --whole-nodes')
  if (flags.progress === true && flags.tables !== true)
    throw usageError('--progress: needs --tables')
  if (
    flags.reads === true &&
    (flags.tables !== true || flags.progress || flags.protocol !== 'raft')
  )
    throw usageError('--reads: needs --tables and --protocol raft, without --progress')
  const ownLoad = OWN_LOADS.find((kind) => kindsIn(flags.faults ?? 'none').includes(kind))
  if (flags.tables === true && ownLoad !== undefined)
    throw usageError(`--tables: cannot be combined with the fault ${ownLoad}`)
  if (flags.shrink === true || flags.recipe !== undefined || flags.diagram !== undefined)
    return (await import('../sim/shrink.js')).shrinkOrReplay(flags)
  const plan = planned(flags)
  if (flags.open === true) return (await import('../sim/open.js')).openJob(plan.job(plan.first))
  const ofNodes = plan.protocol === 'raft' ? RAFT_NODE_MARKS : PBFT_NODE_MARKS
  const ofService = flags.progress === true ? PROGRESS_MARKS : TABLES_MARKS
  const ofTables = flags.reads === true ? READS_MARKS : ofService
  const ofArchive = plan.protocol === 'raft' ? ARCHIVE_MARKS : WHOLE_ARCHIVE_MARKS
  const ofStore = flags.tables === true ? ofTables : ofNodes
  const marks =
    ownLoad === undefined
      ? ofStore
      : {
          [DEPLOY]: DEPLOY_MARKS,
          [AUTO_JOIN]: AUTO_JOIN_MARKS,
          [MOVES]: MOVES_MARKS,
          [ARCHIVE]: ofArchive,
          [SECOND_WRITER]: WRITERS_MARKS,
          [RESTORES]: plan.protocol === 'raft' ? RAFT_RESTORES_MARKS : RESTORES_MARKS,
          [SHARED_WATCHES]:
            plan.protocol === 'raft' ? RAFT_SHARED_WATCHES_MARKS : SHARED_WATCHES_MARKS,
          [FALSE_VOTES]: VOTES_MARKS,
          [ADVERSARY]: ADVERSARY_MARKS,
          [OVERLOAD]: plan.protocol === 'raft' ? RAFT_OVERLOAD_MARKS : OVERLOAD_MARKS,
          [CPU_OVERLOAD]: CPU_OVERLOAD_MARKS,
          [STARVATION]: STARVATION_MARKS,
          [COSTLY_READS]: COSTLY_READS_MARKS,
        }[ownLoad]
  const hasPages = plan.protocol === 'raft' && plan.machine === 'etcd'
  const others = { ...simProtocols[plan.protocol].marks, ...(hasPages ? CHECKPOINT_MARKS : {}) }
  const summary = newSummary(plan.protocol, isWhole ? marks : others)
  const { nodes, faults, liars, smallLimits, memberChanges } = flags
  const changed = [nodes, faults, liars, smallLimits, memberChanges].some(
    (flag) => flag !== undefined,
  )
  summary.adjusted = changed || plan.machine !== 'ledger'
  const beganAt = performance.now()
  const count = plan.last - plan.first + 1
  const runs = flags.doublecheck === true ? 2 * count : count
  const progress = flags.trace === true || flags.json === true ? null : simProgress(runs)
  let traceHash = ''
  const onReport: OnReport = (report) => {
    addReport(summary, report)
    traceHash = report.traceHash
    if (report.failure !== null && flags.json !== true)
      for (const line of failureLines(report, flags)) print(line)
  }
  try {
    if (flags.trace === true || flags.history !== undefined) await runHere(plan, flags, onReport)
    else await runElsewhere(plan, flags, { onReport, onEnd: () => progress?.ended() })
  } finally {
    progress?.stop()
  }
  // Omit the elapsed time, so that a seed's trace is identical in every run.
  if (flags.trace !== true) summary.realMs = performance.now() - beganAt
  if (flags.json === true) printJson(asJson(summary, plan, flags))
  else {
    // The playground shows the same hash at the end of the same run.
    if (count === 1) print(`trace hash ${traceHash}`)
    for (const line of summaryLines(nameOf(plan, isWhole), summary)) print(line)
  }
  return hasPassed(summary) ? EXIT.ok : EXIT.generic
}

function nameOf({ protocol, machine }: Plan, isWhole: boolean): string {
  if (isWhole) return `sim-${protocol}-whole-nodes`
  return machine === 'ledger' ? `sim-${protocol}` : `sim-${protocol}-${machine}`
}

/** How long faults are injected with `--whole-nodes`, whose steps are more expensive. */
const WHOLE_NODES_FOR = { raft: '15s', pbft: '8s' } as const

/** Throws CliError for a flag that cannot be combined with `--whole-nodes`. */
function requireFlagsOfWholeNodes(flags: SimFlags): void {
  const { machine, liars, smallLimits, memberChanges, open, history, shrink, recipe, diagram } =
    flags
  const others = {
    machine,
    liars,
    smallLimits,
    memberChanges,
    open,
    history,
    shrink,
    recipe,
    diagram,
  }
  const [name] = Object.entries(others).find(([, value]) => value !== undefined) ?? []
  if (name === undefined) return
  const flag = name.replace(/[A-Z]/, (letter) => `-${letter.toLowerCase()}`)
  throw usageError(`--whole-nodes: cannot be combined with --${flag}`)
}

/** Parses `--faults` for `--whole-nodes`. Throws CliError. */
function parseNodeFaults(text: string, protocol: SimProtocolName): string[] {
  const known: readonly string[] = [
    ...NODE_FAULTS,
    DEPLOY,
    ARCHIVE,
    RESTORES,
    SHARED_WATCHES,
    OVERLOAD,
    COSTLY_READS,
    ...(protocol === 'raft'
      ? [FIRST_START, AUTO_JOIN, MOVES, SECOND_WRITER]
      : [FALSE_VOTES, ADVERSARY, STARVATION, CPU_OVERLOAD]),
  ]
  const kinds = kindsIn(text)
  const [one, another] = [FIRST_START, ...OWN_LOADS].filter((kind) => kinds.includes(kind))
  if (another !== undefined) throw usageError(`--faults: ${one} cannot be combined with ${another}`)
  const unknown = kinds.find((kind) => !known.includes(kind))
  if (unknown === undefined) return kinds
  throw usageError(
    `--faults: ${JSON.stringify(unknown)} is not supported with --whole-nodes; expected none, or some of ${known.join()}`,
  )
}

function kindsIn(text: string): string[] {
  return text === 'none' ? [] : text.split(',').map((kind) => kind.trim())
}

function planned(flags: SimFlags): Plan {
  const protocol = parseProtocol(flags.protocol)
  const machine = parseMachine(flags.machine ?? 'ledger')
  if (flags.history !== undefined && machine !== 'ledger')
    throw usageError("--history: only of the simulator's own machine, without --machine")
  const { first, last } = parseSeeds(flags.seed ?? flags.seeds)
  const wholeNodes = flags.wholeNodes === true
  const faults =
    flags.faults === undefined
      ? null
      : (wholeNodes ? parseNodeFaults : parseFaults)(flags.faults, protocol)
  const nodes = flags.nodes ?? LOCAL_NODES_MAX
  const liars = flags.liars === undefined ? null : parseLiars(flags.liars, protocol, nodes)
  const forMs = parseFor(
    flags.for ?? (wholeNodes ? WHOLE_NODES_FOR[protocol] : undefined),
    protocol,
  )
  if (flags.history !== undefined && first !== last)
    throw usageError('--history: expected one seed, as --seed 42')
  if (flags.history !== undefined && flags.doublecheck === true)
    throw usageError('--history: cannot be combined with --doublecheck')
  if (flags.trace === true && flags.doublecheck === true)
    throw usageError('--trace: cannot be combined with --doublecheck')
  if (flags.open === true && first !== last)
    throw usageError('--open: expected one seed, as --seed 42')
  return {
    protocol,
    machine,
    first,
    last,
    job: (seed) => ({
      seed,
      protocol,
      machine,
      nodes: flags.nodes ?? null,
      faults,
      forMs,
      liars,
      smallLimits: flags.smallLimits === true,
      memberChanges: flags.memberChanges === true,
      ...(wholeNodes ? { wholeNodes } : {}),
      ...(flags.tables === true ? { tables: true } : {}),
      ...(flags.progress === true ? { progress: true } : {}),
      ...(flags.reads === true ? { reads: true } : {}),
    }),
  }
}

/** Runs the seeds in this process, as traces and histories are not sent between processes. */
async function runHere(plan: Plan, flags: SimFlags, onReport: OnReport): Promise<void> {
  const { history } = flags
  const watch = {
    ...(flags.trace === true ? { trace: print } : {}),
    ...(history === undefined
      ? {}
      : {
          history: (operations: readonly Recorded[]) =>
            writeFileSync(history, `${historyLines(operations).join('\n')}\n`),
        }),
  }
  const run = flags.wholeNodes === true ? runWholeNodes : runJob
  for (const job of jobs(plan)) onReport(await run(job, watch))
}

async function runElsewhere(
  plan: Plan,
  flags: SimFlags,
  { onReport, onEnd }: { readonly onReport: OnReport; readonly onEnd: () => void },
): Promise<void> {
  const count = plan.last - plan.first + 1
  const workers = Math.min(count, flags.jobs ?? availableParallelism())
  const run = (each: OnReport) =>
    runPool(jobs(plan), workers, (report) => {
      onEnd()
      each(report)
    })
  if (flags.doublecheck !== true) return run(onReport)
  const doublecheck = new Doublecheck()
  await run((report) => doublecheck.first(report))
  await run((report) => onReport(doublecheck.second(report)))
}

function asJson(summary: Summary, { first, last }: Plan, flags: SimFlags): object {
  return {
    protocol: flags.protocol,
    seeds: `${first}..${last}`,
    passed: summary.passed,
    failed: summary.failed.map((report) => ({
      ...report,
      replay: replayLine(report, flags),
      ...(flags.wholeNodes === true ? {} : { open: openLine(report, flags) }),
    })),
    skipped: summary.voided,
    undecided: summary.undecided,
    operations: summary.operations,
    steps: summary.steps,
    simulatedMs: summary.simulatedMs,
    realMs: Math.round(summary.realMs),
    faults: Object.fromEntries([...summary.struck].sort()),
    marks: Object.fromEntries([...summary.marks].sort()),
    unreachedMarks: unreachedMarks(summary),
    checks: Object.fromEntries([...summary.checks].sort()),
    rareChecks: rareChecks(summary),
    measures: Object.fromEntries(measuresOf(summary)),
    idleKinds: uninjectedFaultKinds(summary),
  }
}

function failureLines(report: SeedReport, flags: SimFlags): string[] {
  const { failure } = report
  if (failure === null) return []
  const where = `${Math.round(failure.atMs)} ms, step ${failure.atStep}`
  return [
    `seed ${report.seed} failed at ${where}: ${failure.invariant}: ${failure.message}`,
    `replay: ${replayLine(report, flags)}`,
    ...(flags.wholeNodes === true ? [] : [`watch: ${openLine(report, flags)}`]),
  ]
}

/** Returns the command that reproduces a failure. Nondeterminism needs `--doublecheck`. */
function replayLine(report: SeedReport, flags: SimFlags): string {
  const how = report.failure?.invariant === 'determinism' ? '--doublecheck' : '--trace'
  return `${seedLine(report, flags)} ${how}`
}

/** Returns the command that opens the same run in the playground. */
function openLine(report: SeedReport, flags: SimFlags): string {
  return `${seedLine(report, flags)} --open`
}

function seedLine({ seed }: SeedReport, flags: SimFlags): string {
  const machine = flags.machine === undefined ? '' : ` --machine ${flags.machine}`
  const nodes = flags.nodes === undefined ? '' : ` --nodes ${flags.nodes}`
  const faults = flags.faults === undefined ? '' : ` --faults ${flags.faults}`
  const forMs = flags.for === undefined ? '' : ` --for ${flags.for}`
  const liars = flags.liars === undefined ? '' : ` --liars ${flags.liars}`
  const limits = flags.smallLimits === true ? ' --small-limits' : ''
  const members = flags.memberChanges === true ? ' --member-changes' : ''
  const whole = flags.wholeNodes === true ? ' --whole-nodes' : ''
  const load = flags.progress ? ' --progress' : flags.reads ? ' --reads' : ''
  const tables = flags.tables === true ? ` --tables${load}` : ''
  return `quorate sim --protocol ${flags.protocol}${whole}${tables}${machine} --seed ${seed}${nodes}${forMs}${faults}${liars}${limits}${members}`
}

function* jobs({ first, last, job }: Plan): Generator<Job> {
  for (let seed = first; seed <= last; seed++) yield job(seed)
}
