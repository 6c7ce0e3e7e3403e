/** Runs the seeds of `simulateTables`, and reports the first failing one as an error. */
import { createRequire } from 'node:module'
import type { Layout } from '../api/api.js'
import type { SimulationError, SimulationReport } from './api.js'
import { execute } from './execute.js'
import { type Plan, planOf } from './plan.js'
import type { Failure } from './runtime.js'
import { SeedRun } from './seed.js'
import { type Settings, settingsOf } from './settings.js'
import { minimizeFailure } from './shorten.js'

/**
 * Timeouts for detecting an endless loop. The first is below Vitest's and Jest's 5 s test timeout.
 * The longer ones are for retries on a busy machine.
 */
const WATCHDOGS_MS = [3_000, 15_000, 60_000]
/** One in this many seeds runs twice, to check that it is deterministic. */
const REPEATED = 25
/** Warn above this many events per seed. The default options cause a few thousand. */
const EVENTS_USUAL_MAX = 100_000
const HEAVY =
  'simulateTables: the program does so much that each seed takes seconds. Let its loops sleep, or lower `durationMs`'
const BEFORE = 'What happened last (! marks a fault):'

export async function search(layout: Layout, simulation: unknown): Promise<SimulationReport> {
  const settings = settingsOf(layout, simulation)
  const { firstSeed, seeds } = settings
  const run = runnerOf(settings)
  const faults = { kills: 0, pauses: 0, lostAnswers: 0, outages: 0, clocks: 0 }
  const report = { seeds, simulatedMs: 0, commits: 0, calls: 0, attempts: 0, faults }
  let isHeavy = false
  for (let nth = 0; nth < seeds; nth++) {
    const seed = await run(planOf(firstSeed + nth, settings))
    const { failure, world } = seed.runtime
    if (failure !== null) throw await explain(seed, failure, run)
    if (world.events > EVENTS_USUAL_MAX && !isHeavy) process.emitWarning(HEAVY, 'QuorateWarning')
    isHeavy ||= world.events > EVENTS_USUAL_MAX
    const difference = nth % REPEATED === 0 ? await differenceOf(seed, run) : null
    if (difference !== null) throw errorOf(seed, difference, [])
    report.simulatedMs += Math.round(world.now)
    for (const name of ['commits', 'calls', 'attempts'] as const) report[name] += seed.counts[name]
    for (const { kind } of seed.faults.struck) faults[kind]++
    const gap = nth === seeds - 1 ? gapOf(report, settings) : null
    if (gap !== null)
      throw errorOf(
        seed,
        { reason: 'NothingTested', text: gap },
        headed(BEFORE, seed.runtime.story.tail()),
      )
  }
  if (settings.faults.length === 0)
    process.emitWarning('simulateTables: all faults are turned off', 'QuorateWarning')
  return report
}

function runnerOf(settings: Settings): (plan: Plan) => Promise<SeedRun> {
  const warned = new Set<string>()
  const run = async (plan: Plan, nth = 0): Promise<SeedRun> => {
    const seed = new SeedRun(settings, plan)
    const { warnings, wasStarved } = await execute(
      seed.runtime,
      isDebugged() ? undefined : WATCHDOGS_MS[nth],
    )
    for (const [text, values] of warnings) {
      if (!warned.has(text)) Reflect.apply(process.emitWarning, process, values)
      warned.add(text)
    }
    return wasStarved && nth + 1 < WATCHDOGS_MS.length ? run(plan, nth + 1) : seed
  }
  return run
}

/** Under a debugger the watchdog is disabled, since a breakpoint is not an endless loop. */
function isDebugged(): boolean {
  if (!process.features.inspector) return false
  return createRequire(process.execPath)('node:inspector').url() !== undefined
}

function gapOf({ commits, faults, seeds }: SimulationReport, settings: Settings): string | null {
  const all = seeds === 1 ? 'this seed' : `any of ${seeds} seeds`
  if (commits === 0)
    return `no instance has committed anything in ${all}, so nothing was tested. Let \`client\` call a method that writes, or let \`instance\` write`
  if (settings.faults.length > 0 && Object.values(faults).every((count) => count === 0))
    return `no fault was injected in ${all}, so nothing was tested. Run more seeds, or allow more \`faults\``
  return null
}

async function explain(failed: SeedRun, failure: Failure, run: (plan: Plan) => Promise<SeedRun>) {
  const { story } = failed.runtime
  const repeat = `To repeat it, add the option \`seed: ${failed.plan.seed}\`.`
  if (failure.reason !== 'Failed')
    return errorOf(failed, failure, [...headed(BEFORE, story.tail()), repeat])
  const whole = headed('What happened (! marks a fault):', story.excerpt(failure.text))
  if (!failed.settings.isDeterministic) return errorOf(failed, failure, whole)
  const difference = await differenceOf(failed, run)
  if (difference !== null) {
    const text = `${difference.text}\n\nIn the first run, ${failure.text}`
    return errorOf(failed, { ...failure, reason: difference.reason, text }, whole)
  }
  const short = await minimizeFailure(failed, run)
  const found = short.runtime.failure ?? failure
  const hasFault = short.runtime.story.lines.some(({ isFault }) => isFault)
  const heading = `What led to it (${hasFault ? '! marks a fault' : 'it needs no fault'}):`
  return errorOf(short, found, [
    ...headed(heading, short.runtime.story.excerpt(found.text)),
    repeat,
  ])
}

const headed = (heading: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [] : [[heading, ...lines].join('\n')]

/** Runs the seed again, and returns the first difference between the two runs, if any. */
async function differenceOf(
  seed: SeedRun,
  run: (plan: Plan) => Promise<SeedRun>,
): Promise<Failure | null> {
  if (!seed.settings.isDeterministic) return null
  const linesOf = ({ runtime: { story, failure } }: SeedRun) => [
    ...story.texts,
    failure?.text ?? 'the seed passes',
  ]
  const [first, second] = [linesOf(seed), linesOf(await run(seed.plan))]
  const at = first.findIndex((line, nth) => line !== second[nth])
  if (at < 0) return null
  const text =
    'the program is not deterministic: a second run behaved differently. ' +
    'It keeps state in a module or in the test, or has saved a function such as Date.now or randomUUID ' +
    'from before the simulation. Create its state in `instance` or `outside`. ' +
    'If a library keeps such state, as some id generators do, set `deterministic: false`.' +
    `\n  first:  ${first[at]?.trim()}\n  second: ${second[at]?.trim()}`
  return { reason: 'NotDeterministic', text }
}

function errorOf(
  { plan, runtime }: SeedRun,
  failure: Failure,
  paragraphs: string[],
): SimulationError {
  const { reason, text, cause } = failure
  const where = reason === 'NothingTested' ? 'simulateTables' : `seed ${plan.seed}`
  const message = [`${where}: ${text}`, ...paragraphs].join('\n\n')
  const error = new Error(message, cause === undefined ? {} : { cause })
  // Make these non-enumerable: test runners would print them, and the message has them already.
  const values = {
    name: 'SimulationError',
    kind: 'SimulationFailed',
    mayHaveEffect: false,
    reason,
    seed: plan.seed,
    story: runtime.story.texts,
  }
  for (const [name, value] of Object.entries(values))
    Object.defineProperty(error, name, { value, configurable: true, writable: true })
  return error as SimulationError
}
