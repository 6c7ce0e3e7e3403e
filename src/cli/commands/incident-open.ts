/** `incident open`: summarizes incident recordings, and serves the playground with them. */
import { readdir, readFile, stat } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { systemCode } from '../../base/error-code.js'
import { EXTENSION } from '../../diagnostics/incident/format.js'
import {
  describeReplay,
  type Incident,
  type IncidentFile,
  openIncident,
  UnreadableError,
} from '../../diagnostics/incident/incident.js'
import { timeOfDay } from '../../diagnostics/incident/words.js'
import { CliError, EXIT, lineOf, usageError } from '../errors.js'
import { escapeControls } from '../format/visible.js'
import { print } from '../output.js'
import { servePlayground } from '../playground.js'

/** The limit on the recordings' total size, since all are in memory, here and in the browser. */
const BYTES_MAX = 1024 * 1024 * 1024

interface OpenFlags {
  readonly text?: boolean
  readonly replayAll?: boolean
}

export async function openIncidentFiles(paths: readonly string[], flags: OpenFlags): Promise<void> {
  const files = await readFiles(paths)
  const replaysAll = flags.replayAll === true
  try {
    for (const line of linesOf(openIncident(files, { replaysAll }))) print(escapeControls(line))
  } catch (error) {
    throw error instanceof UnreadableError
      ? new CliError(EXIT.usage, escapeControls(error.message))
      : error
  }
  if (flags.text === true) return
  print('')
  const names = Buffer.from(JSON.stringify(files.map(({ name }) => name)))
  const served = files.map(({ bytes }, i) => [`recordings/${i}`, bytes] as const)
  await servePlayground(
    `incident=files${replaysAll ? '&replay=all' : ''}`,
    new Map([['recordings', names], ...served]),
  )
}

function linesOf({ episodes, calm, caveats, tracks, twoLeaders, twoEntries }: Incident): string[] {
  const told = episodes.map(({ fromMs, text }) => `${timeOfDay(fromMs)} UTC  ${text}`)
  const violations = [twoLeaders, twoEntries, ...tracks.map(({ survey }) => survey.violation)]
  return [
    ...(told.length === 0 ? [calm] : told),
    '',
    ...tracks.map((track) => `${track.survey.recording.file}: ${describeReplay(track)}`),
    ...violations.flatMap((one) => (one === null ? [] : [`An invariant is violated: ${one}`])),
    ...caveats,
  ]
}

/** Reads files, the recordings in a folder, or those in a data directory's `incidents`. */
async function readFiles(paths: readonly string[]): Promise<IncidentFile[]> {
  const files = new Map<string, IncidentFile>()
  let bytes = 0
  for (const given of paths)
    try {
      for (const path of await filesAt(given)) {
        bytes += (await stat(path)).size
        if (bytes > BYTES_MAX) throw new Error('the files exceed 1 GiB; open fewer of them')
        files.set(path, { name: basename(path), bytes: await readFile(path) })
      }
    } catch (error) {
      const why = systemCode(error) === 'ENOENT' ? 'no such file or folder' : lineOf(error)
      throw usageError(`${given}: ${why}`)
    }
  return [...files.values()]
}

async function filesAt(path: string): Promise<string[]> {
  if (!(await stat(path)).isDirectory()) return [path]
  const names = (await readdir(path)).sort()
  const files = names.filter((name) => name.endsWith(EXTENSION)).map((name) => join(path, name))
  if (files.length > 0) return files
  if (names.includes('incidents')) return filesAt(join(path, 'incidents'))
  throw new Error(`this directory has no files that end in ${EXTENSION}`)
}
