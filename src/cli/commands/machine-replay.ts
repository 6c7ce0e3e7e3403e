/** `machine replay`: prints a node's commands, a key's history, or where two modules differ. */
import { equalBytes } from '../../base/bytes.js'
import { SILENT } from '../../base/log.js'
import type { Index } from '../../consensus/ids.js'
import { FIRST_VERSION } from '../../consensus/machine-version.js'
import { definedPartsOf } from '../../machine/defined.js'
import { type CommandChanges, commandChanges } from '../../node/data/machine-record.js'
import { EXIT, usageError } from '../errors.js'
import { entriesIn, paired } from '../machine/entries.js'
import { lastIndexOf, openDirectory, readHistory, type Start } from '../machine/history.js'
import { loadMachine, type MachineModule } from '../machine/module.js'
import { Replay, requireSameMachine, type Step } from '../machine/replay.js'
import {
  nameOf,
  Report,
  stepJson,
  stepLine,
  verdictOf,
  visitAll,
  whileReading,
} from '../machine/report.js'

interface ReplayFlags {
  readonly machine: string
  readonly against?: string
  readonly map?: string
  readonly key?: string
  readonly json?: boolean
}

interface Run {
  readonly start: Start
  readonly report: Report
  /** How often each command was executed, by name. */
  readonly counts: Map<string, number>
}

/** A step with the state that it has left. */
interface Captured {
  readonly step: Step
  readonly hash: string
  readonly chunks: Iterable<Uint8Array>
}

/** Returns the exit code. */
export async function replay(path: string, flags: ReplayFlags): Promise<number> {
  const { against, map, key } = flags
  if ((map === undefined) !== (key === undefined)) throw usageError('give both --map and --key')
  const directory = openDirectory(path)
  const module = loadMachine(flags.machine)
  const deployed = against === undefined ? module : loadMachine(against, '--against')
  for (const one of [module, deployed]) requireSameMachine(directory, one)
  const history = await whileReading(path, readHistory(directory))
  const { restart, starts, oldestVersion } = history
  // Go back as far as possible, but not to a version whose code may have been deleted.
  const start = starts.find(({ version }) => version >= oldestVersion) ?? restart
  const run: Run = { start, report: new Report(flags.json), counts: new Map() }
  const original = new Replay(deployed, history, start)
  let differsAt: Index | null = null
  if (against !== undefined)
    differsAt = await compare(
      run,
      original,
      new Replay(module, { ...history, recorded: null }, start),
    )
  else if (map !== undefined && key !== undefined) await printKey(run, original, map, key)
  else await printCommands(run, original)

  const { verifiedAt } = original
  const lastIndex = differsAt ?? lastIndexOf(start)
  const commands = [...run.counts].map(([name, count]) => `${count} ${name}`).join(', ')
  const compared = `${against} (-) and ${flags.machine} (+)`
  const outcome = commands === '' ? 'no command to compare' : 'same results and writes'
  const lines = [
    `replayed from index ${start.index} to ${lastIndex}: ${commands || 'no commands'}`,
    `restarts and new members need the code of version ${oldestVersion} and later`,
    ...(differsAt === null ? [verdictOf(path, verifiedAt)] : []),
  ]
  if (against !== undefined)
    lines.push(differsAt === null ? outcome : `${compared} first differ at index ${differsAt}`)
  const active = directory.identity.machine?.version ?? FIRST_VERSION
  const changes = changesAt(active, deployed, module)
  if (changes !== null)
    lines.push(
      `${flags.machine} ${changes.text} at the active version ${active}: give a new command a higher \`since\`, and keep each old one`,
    )
  run.report.summary(lines, {
    ...{ startIndex: start.index, lastIndex, commands: Object.fromEntries(run.counts), verifiedAt },
    oldestVersion,
    ...(against !== undefined && {
      differsAt,
      added: changes?.added ?? [],
      removed: changes?.removed ?? [],
    }),
  })
  if (differsAt !== null || changes !== null) return EXIT.compareFailed
  return against !== undefined && commands === '' ? EXIT.unknown : EXIT.ok
}

/** Compares the modules' commands as a member does at startup. The log may have no call of them. */
function changesAt(
  version: number,
  ...modules: [deployed: MachineModule, next: MachineModule]
): CommandChanges | null {
  const [before, after] = modules.map((one) =>
    definedPartsOf(one.create(SILENT))?.commandsAt?.(version),
  )
  return before === undefined || after === undefined ? null : commandChanges(before, after)
}

function count({ counts }: Run, step: Step): void {
  const name = nameOf(step)
  if (step.command !== null) counts.set(name, (counts.get(name) ?? 0) + 1)
}

/** Prints each command, and each call of `advance` that writes or fails. */
function printCommands(run: Run, replay: Replay): Promise<void> {
  let hash = replay.instance.hash()
  replay.onStep = (step) => {
    count(run, step)
    const before = hash
    hash = replay.instance.hash()
    if (step.command === null && step.error === undefined && hash === before) return
    run.report.print(
      () => stepLine(step),
      () => ({ type: 'step', ...stepJson(step) }),
    )
  }
  return visitAll('entries replayed', run.start.entries, (entry) => replay.apply(entry))
}

/** Prints the steps that changed a key, each with the value after it. */
function printKey(run: Run, replay: Replay, name: string, key: string): Promise<void> {
  const { state } = replay.instance
  const map = Object.hasOwn(state, name) ? state[name] : undefined
  if (map === undefined)
    throw usageError(`--map: expected one of ${Object.keys(state).join(', ')}, got ${name}`)
  const read = (): string => JSON.stringify(map.get(key)) ?? 'absent'
  const { start, report } = run
  let text = read()
  if (map.has(key))
    report.print(
      () => `${start.index} (snapshot)\n  ${text}`,
      () => ({ type: 'snapshot', index: start.index, value: map.get(key) }),
    )
  replay.onStep = (step) => {
    count(run, step)
    const before = text
    text = read()
    if (text === before) return
    report.print(
      () => `${stepLine(step)}\n  ${text}`,
      () => ({ type: 'step', ...stepJson(step), value: map.get(key) }),
    )
  }
  return visitAll('entries replayed', start.entries, (entry) => replay.apply(entry))
}

/** Prints the first step whose result or writes differ, and returns its index. Null if none. */
async function compare(run: Run, deployed: Replay, next: Replay): Promise<Index | null> {
  const [firsts, seconds] = [capture(deployed), capture(next)]
  const found: [Captured, Captured][] = []
  await visitAll('entries compared', run.start.entries, (entry) => {
    deployed.apply(entry)
    next.apply(entry)
    // Equal results leave equal sessions, so both have the same steps up to the first difference.
    const others = seconds.splice(0)
    return firsts.splice(0).every((first, at) => {
      count(run, first.step)
      const second = others[at] ?? first
      if (isSame(first, second)) return true
      found.push([first, second])
      return false
    })
  })
  const [[first, second] = []] = found
  if (first === undefined || second === undefined) return null
  const [a, b] = [stepLine(first.step), stepLine(second.step)]
  run.report.print(
    () => (a === b ? `  ${a}` : `- ${a}\n+ ${b}`),
    () => ({ type: 'mismatch', first: stepJson(first.step), second: stepJson(second.step) }),
  )
  const pairs = paired(entriesIn(first.chunks), entriesIn(second.chunks))
  await visitAll('keys compared', pairs, (pair) => {
    if (pair.first !== pair.second) run.report.difference(pair)
  })
  return first.step.context.index
}

/** `advance` has no result, so it also differs if only the new code throws. */
function isSame({ step, hash }: Captured, next: Captured): boolean {
  const breaksAdvance =
    step.command === null && step.error === undefined && next.step.error !== undefined
  return hash === next.hash && equalBytes(step.result, next.step.result) && !breaksAdvance
}

/** Collects a replay's steps. Capturing a state is cheap, since it copies only the maps' roots. */
function capture(replay: Replay): Captured[] {
  const { instance } = replay
  const steps: Captured[] = []
  replay.onStep = (step) => steps.push({ step, hash: instance.hash(), chunks: instance.snapshot() })
  return steps
}
