/** `machine state`: lists the maps of a backup or a data directory, or compares two of them. */
import type { Index } from '../../consensus/ids.js'
import { importMachine } from '../../machine/backup/own-machine.js'
import { machineDisplayName, STORE } from '../../machine/identity.js'
import { openBackup, statOfSource, withBackupPath } from '../../node/restore/backup-file.js'
import { dataRefused } from '../../replica/errors.js'
import { EXIT, usageError } from '../errors.js'
import { areMaps, entriesIn, type MapEntry, paired } from '../machine/entries.js'
import { type History, lastIndexOf, openDirectory, readHistory } from '../machine/history.js'
import { loadMachine, type MachineModule } from '../machine/module.js'
import { Replay, requireSameMachine } from '../machine/replay.js'
import { Report, verdictOf, visitAll, whileReading } from '../machine/report.js'

interface StateFlags {
  readonly machine?: string
  readonly map?: string
  readonly prefix?: string
  readonly at?: Index
  readonly json?: boolean
}

interface State {
  readonly path: string
  readonly index: Index
  readonly chunks: Iterable<Uint8Array>
  /** As in `Replay`. Absent for a backup. */
  readonly verifiedAt?: Index | null
}

interface Source {
  readonly name: string
  readonly isBackup: boolean
  readonly lastIndex: Index
  /** A backup returns its only state, whatever the index. */
  stateAt(index: Index): Promise<State>
}

/** Returns the exit code. */
export async function state(paths: readonly string[], flags: StateFlags): Promise<number> {
  const states = await statesOf(paths, flags)
  const [first = entriesIn([]), second] = states.map(({ chunks }) => selected(chunks, flags))
  const report = new Report(flags.json)
  let count = 0
  if (second === undefined)
    await visitAll('keys listed', first, (entry) => {
      count++
      report.entry(entry)
    })
  else
    await visitAll('keys compared', paired(first, second), (pair) => {
      if (pair.first === pair.second) return
      count++
      report.difference(pair)
    })
  const signs = second === undefined ? [''] : [' (-)', ' (+)']
  const where = states.map(({ path, index }, at) => `${path}${signs[at]} at index ${index}`)
  const keys = `${count} ${second === undefined ? '' : 'different '}${count === 1 ? 'key' : 'keys'}`
  const verdicts = states.flatMap(({ path, verifiedAt }) =>
    verifiedAt === undefined ? [] : verdictOf(path, verifiedAt),
  )
  report.summary([`${keys} in ${where.join(' and ')}`, ...verdicts], {
    [second === undefined ? 'keys' : 'differences']: count,
    sources: states.map(({ chunks: _, ...source }) => source),
  })
  return second !== undefined && count > 0 ? EXIT.compareFailed : EXIT.ok
}

/** Reads the sources at `--at`, at the index of a backup, or at the last index that both have. */
async function statesOf(paths: readonly string[], { machine, at }: StateFlags): Promise<State[]> {
  const sources: Source[] = []
  for (const path of paths) {
    const isDirectory = statOfSource(path)?.isDirectory() === true
    const source = isDirectory ? await directoryAt(path, machine) : backupAt(path)
    if (source.isBackup && at !== undefined && at !== source.lastIndex)
      throw usageError(`--at: the backup ${path} has only index ${source.lastIndex}`)
    sources.push(source)
  }
  const names = [...new Set(sources.map(({ name }) => machineDisplayName(name)))]
  if (names.length > 1) throw dataRefused(`${paths.join(' and ')} belong to ${names.join(' and ')}`)
  const last = Math.min(...sources.map(({ lastIndex }) => lastIndex))
  const index = at ?? sources.find(({ isBackup }) => isBackup)?.lastIndex ?? last
  const states: State[] = []
  for (const source of sources) states.push(await source.stateAt(index))
  return states
}

function* selected(
  chunks: Iterable<Uint8Array>,
  { map, prefix = '' }: StateFlags,
): Generator<MapEntry, undefined> {
  for (const entry of entriesIn(chunks))
    if (entry[0] === (map ?? entry[0]) && entry[1].startsWith(prefix)) yield entry
}

function backupAt(path: string): Source {
  const opened = openBackup(path, { skipHashCheck: false, sumNeeded: true })
  try {
    const backup = opened.isOfStore ? null : importMachine(opened.file)
    const { name } = backup?.machine ?? STORE
    if (backup === null || !areMaps(backup.chunks))
      throw dataRefused(`${path} is a backup of ${machineDisplayName(name)}, not of a defined one`)
    const only = { path, index: backup.place.appliedIndex, chunks: backup.chunks }
    return { name, isBackup: true, lastIndex: only.index, stateAt: async () => only }
  } catch (error) {
    throw withBackupPath(path, error)
  } finally {
    opened.close()
  }
}

async function directoryAt(path: string, file: string | undefined): Promise<Source> {
  const directory = openDirectory(path)
  if (file === undefined) throw usageError(`${path}: its log needs the code; add --machine FILE`)
  const module = loadMachine(file)
  requireSameMachine(directory, module)
  const history = await whileReading(path, readHistory(directory))
  const stateAt = (index: Index) => replayedTo(index, history, module)
  const lastIndex = lastIndexOf(history.restart)
  return { name: module.identity.name, isBackup: false, lastIndex, stateAt }
}

async function replayedTo(index: Index, history: History, module: MachineModule): Promise<State> {
  const { path, starts, restart, recorded } = history
  const start = starts.findLast((one) => one.index <= index)
  if (start === undefined || index > lastIndexOf(start))
    throw usageError(
      `${path} has the indices ${starts[0]?.index} to ${lastIndexOf(restart)}, not ${index}`,
    )
  const replay = new Replay(module, history, start)
  let chunks = replay.instance.snapshot()
  // Continue to the recorded hash, so that the state of wrong code is not shown as the node's.
  const end = Math.max(index, recorded?.index ?? 0)
  await visitAll('entries replayed', start.entries.slice(0, end - start.index), (entry) => {
    replay.apply(entry)
    if (entry.index === index) chunks = replay.instance.snapshot()
  })
  return { path, index, chunks, verifiedAt: replay.verifiedAt }
}
