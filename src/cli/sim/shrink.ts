/** `sim --shrink` reduces a failing run and draws it. `sim --recipe` replays a reduced run. */
import { writeFileSync } from 'node:fs'
import { extname } from 'node:path'
import { messageOf } from '../../base/error-code.js'
import { readTextFile } from '../../os/text-file.js'
import type { Diagram } from '../../sim/diagram/diagram.js'
import { diagramHtml } from '../../sim/diagram/html.js'
import { diagramMermaid } from '../../sim/diagram/mermaid.js'
import { DiagramOfTrace } from '../../sim/diagram/of-trace.js'
import { diagramText } from '../../sim/diagram/text.js'
import { simProtocols } from '../../sim/index.js'
import { isSimProtocol } from '../../sim/protocols.js'
import { HEAL_MS } from '../../sim/run/options.js'
import { type Attempt, eventsOf } from '../../sim/shrink/attempt.js'
import {
  parseRecipe,
  printRecipe,
  type Recipe,
  RecipeError,
  wholeRun,
} from '../../sim/shrink/recipe.js'
import { type Shrunk, shrink } from '../../sim/shrink/shrink.js'
import type { SimFlags } from '../commands/sim.js'
import { EXIT, usageError } from '../errors.js'
import { note, print } from '../output.js'
import { parseDuration } from '../parse/duration.js'
import { parseFaults, parseFor, parseProtocol, parseSeeds } from './job.js'

/** Interval of progress reports (ms of real time). */
const PROGRESS_MS = 1_000

export async function shrinkOrReplay(flags: SimFlags): Promise<number> {
  for (const other of ['doublecheck', 'history', 'json', 'liars'] as const)
    if (flags[other] !== undefined)
      throw usageError(`--${other}: cannot be combined with --shrink or --recipe`)
  if (flags.machine !== undefined && flags.machine !== 'ledger')
    throw usageError('--machine: cannot be combined with --shrink or --recipe')
  parseProtocol(flags.protocol)
  if (flags.diagram !== undefined) format(flags.diagram)
  if (flags.shrink === true) return shrinkSeed(flags)
  if (flags.smallLimits === true) throw usageError('--small-limits: part of the recipe')
  if (flags.memberChanges === true) throw usageError('--member-changes: part of the recipe')
  if (flags.recipe === undefined) throw usageError('--diagram: needs --shrink or --recipe FILE')
  const recipe = readRecipe(flags.recipe)
  if (flags.open === true)
    return (await import('./open.js')).openRecipe(recipe, parseProtocol(recipe.protocol))
  return replay(recipe, flags)
}

function shrinkSeed(flags: SimFlags): number {
  const { first, last } = parseSeeds(flags.seed ?? flags.seeds)
  if (first !== last) throw usageError('--shrink: expected one seed, as --seed 42')
  const { recipe, before, after, runs, whole, ms } = shrunk(wholeOf(first, flags), flags) ?? {}
  if (recipe === undefined || before === undefined || after === undefined) {
    print(`seed ${first} does not fail, so there is nothing to reduce`)
    return EXIT.ok
  }
  const { recipe: file } = flags
  if (file !== undefined) writeFileSync(file, printRecipe(recipe))
  const lines = [
    failureLine(first, after),
    `shrunk in ${runs} runs, ${Math.round((ms ?? 0) / 1_000)} s: ${eventsLine(before, after)}`,
    sizesLine(before, after),
    ...(recipe.healMs < HEAL_MS ? [recoveryTimeLine(recipe)] : []),
    ...(whole === true ? [] : ['shrinking stopped at a limit: --shrink-runs or --shrink-for']),
    file === undefined
      ? `recipe: ${JSON.stringify(recipe)}`
      : `replay: quorate sim --recipe ${file} --trace`,
    ...(file === undefined ? [] : [`watch: quorate sim --recipe ${file} --open`]),
  ]
  for (const line of lines) print(line)
  print('')
  draw(recipe, lines, flags)
  return EXIT.generic
}

function recoveryTimeLine({ healMs }: Recipe): string {
  return `it has ${healMs / 1_000} s for each recovery step, and also fails with ${HEAL_MS / 1_000} s`
}

function replay(recipe: Recipe, flags: SimFlags): number {
  if (flags.trace === true) {
    const again = attempt(recipe, print)
    if (again.kind !== null) print(failureLine(recipe.seed, again))
    return again.kind === null ? EXIT.ok : EXIT.generic
  }
  const found = attempt(recipe)
  if (found.kind === null) {
    print('the run of this recipe does not fail (with this version)')
    return EXIT.ok
  }
  const lines = [failureLine(recipe.seed, found)]
  for (const line of lines) print(line)
  print('')
  draw(recipe, lines, flags)
  return EXIT.generic
}

function wholeOf(seed: number, flags: SimFlags): Recipe {
  const protocol = parseProtocol(flags.protocol)
  return {
    ...wholeRun(seed, parseFor(flags.for, protocol), protocol),
    smallLimits: flags.smallLimits === true,
    memberChanges: flags.memberChanges === true,
    nodes: flags.nodes ?? null,
    kinds: flags.faults === undefined ? null : parseFaults(flags.faults, protocol),
  }
}

function shrunk(recipe: Recipe, flags: SimFlags): (Shrunk & { readonly ms: number }) | null {
  const forMs = parseDuration(flags.shrinkFor)
  if (forMs === null || forMs <= 0)
    throw usageError(`--shrink-for: expected a duration such as 2m, got ${flags.shrinkFor}`)
  const beganAt = performance.now()
  let reportedAt = beganAt
  const result = shrink(recipe, {
    run: (one) => attempt(one),
    runsMax: flags.shrinkRuns,
    shouldStop: () => performance.now() - beganAt > forMs,
    progress: ({ runs, events, pass }) => {
      if (performance.now() - reportedAt < PROGRESS_MS) return
      reportedAt = performance.now()
      note(`${runs} runs: ${events} events left; reducing: ${pass}`)
    },
  })
  return result === null ? null : { ...result, ms: performance.now() - beganAt }
}

/** Runs a recipe once more, and draws its events as a diagram. */
function draw(recipe: Recipe, lines: readonly string[], { diagram: file }: SimFlags): void {
  const reader = new DiagramOfTrace()
  const { report } = attempt(recipe, (line) => reader.line(line))
  const { failure } = report
  if (failure !== null) reader.end(failure.atMs, `${failure.invariant}: ${failure.message}`)
  const diagram = reader.diagram()
  for (const line of diagramText(diagram)) print(line)
  if (file === undefined) return
  writeFileSync(file, format(file)(diagram, lines))
  print(`drawn: ${file}`)
}

function format(file: string): (diagram: Diagram, lines: readonly string[]) => string {
  switch (extname(file)) {
    case '.html':
      return (diagram, lines) => diagramHtml(diagram, { title: lines[0] ?? '', lines })
    case '.mmd':
      return (diagram) => diagramMermaid(diagram)
    default:
      throw usageError(`--diagram: expected a file .html or .mmd, got ${JSON.stringify(file)}`)
  }
}

function readRecipe(file: string): Recipe {
  try {
    const recipe = parseRecipe(readTextFile(file))
    if (!isSimProtocol(recipe.protocol)) throw new RecipeError(`no protocol ${recipe.protocol}`)
    return recipe
  } catch (error) {
    throw usageError(`--recipe: ${file}: ${messageOf(error)}`)
  }
}

function failureLine(seed: number, { report: { failure } }: Attempt): string {
  return `seed ${seed} failed: ${failure?.invariant}: ${failure?.message}`
}

function eventsLine(before: Attempt, after: Attempt): string {
  const part = (name: keyof Attempt['happened'], what: string) =>
    `${what} ${before.happened[name].length} -> ${after.happened[name].length}`
  const parts = [
    part('strikes', 'faults'),
    part('messages', 'faulty messages'),
    part('operations', 'operations'),
  ]
  return `${eventsOf(before)} -> ${eventsOf(after)} events (${parts.join(', ')})`
}

function sizesLine({ report: before }: Attempt, { report: after }: Attempt): string {
  const kinds = after.kinds.length === 0 ? 'none' : after.kinds.join(', ')
  const seconds = (ms: number) => (ms / 1_000).toFixed(2)
  return `${before.nodes} -> ${after.nodes} nodes, ${seconds(before.simulatedMs)} -> ${seconds(after.simulatedMs)} s, ${before.steps} -> ${after.steps} steps; kinds of fault left: ${kinds}`
}

function attempt(recipe: Recipe, trace?: (line: string) => void): Attempt {
  return simProtocols[parseProtocol(recipe.protocol)].attempt(recipe, trace)
}
