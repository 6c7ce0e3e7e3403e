/** `snapshot list`, `renew` and `forget`: the commands for an archive. */
import { tmpdir } from 'node:os'
import { bytesText } from '../../base/bytes-text.js'
import { BoltReader } from '../../machine/backup/bolt-reader.js'
import { importMachine } from '../../machine/backup/own-machine.js'
import { locationOf } from '../../node/archive/location.js'
import {
  type Chain,
  chainFrom,
  endOf,
  lineIn,
  pointText,
  Replay,
  strayText,
} from '../../node/archive/moments.js'
import { RENEW, type Stored } from '../../node/archive/names.js'
import { type Listed, type Objects, openObjects } from '../../node/archive/objects.js'
import { forgetBranch } from '../../node/archive/retention.js'
import { datedBackupsIn, findSource, requireEmpty, withFile } from '../../node/archive/sources.js'
import { type Line, strays, survey, undoneTo } from '../../node/archive/survey.js'
import { timeText } from '../../node/archive/times.js'
import { verifiedPosition } from '../../node/restore/backup-folder.js'
import { withBackup } from '../../node/restore/restore.js'
import { dataRefused, NodeError } from '../../replica/errors.js'
import { printTable } from '../format/table.js'
import { note, print, printJson } from '../output.js'

interface ListFlags {
  readonly verify?: boolean
  readonly json?: boolean
}

/** Moments that follow each other without a gap. */
interface Span {
  readonly branch: string
  readonly from: Stored
  to: Stored
  backups: number
  pieces: number
  bytes: number
  /** Whether a restore has undone all of it. */
  isUndone: boolean
  /** The revision after which a restore has undone the rest. */
  undoneAfter: number | null
}

const ADVICE = {
  intact: 'the newest state is intact, and what is damaged is pruned in its time',
  broken:
    'the newest state cannot be restored; if the store is healthy, `quorate snapshot renew` has it save a new backup',
}

/** Throws NodeError after the list if something is missing or damaged. */
export function list(place: string, flags: ListFlags): Promise<void> {
  return withObjects(place, async (objects) => {
    const found = await survey(objects)
    const faults: string[] = []
    const check = async (verify: () => Promise<unknown>): Promise<boolean> => {
      try {
        if (flags.verify === true) await verify()
        return true
      } catch (error) {
        if (!(error instanceof NodeError) || error.kind !== 'DataRefused') throw error
        faults.push(error.message)
        return false
      }
    }
    if (found.branches.length === 0) {
      const backups = await datedBackupsIn(objects)
      if (backups.length === 0) {
        await requireEmpty(objects)
        throw dataRefused(`${objects.url} has no archive and no backup`)
      }
      for (const one of backups)
        await check(() => withFile(objects, one, tmpdir(), verifiedPosition))
      printBackups(backups, flags)
    } else {
      // It throws if no branch has a backup.
      if (found.lines.length === 0) lineIn(objects, found, undefined)
      const spans: Span[] = []
      let isNewestBroken = false
      for (const line of found.lines) {
        let end: Stored | null = null
        let isIntact = false
        for (const backup of line.backups) {
          const chain = await chainFrom(objects, line, backup)
          isIntact = await check(() => verify(objects, chain))
          extend(spans, line, chain, end?.sequence === backup.sequence)
          end = endOf(chain)
        }
        if (end?.sequence !== line.head.sequence) faults.push(unreachable(line, end))
        isNewestBroken ||= !isIntact || end?.sequence !== line.head.sequence
      }
      // Older ones have arrived after their branch was pruned.
      const oldest = found.backups.reduce((least, { time }) => Math.min(least, time), Date.now())
      const lost = (await strays(objects)).filter(({ time }) => time >= oldest)
      faults.push(...lost.map(strayText))
      isNewestBroken ||= lost.some(({ time }) => found.lines.some(({ head }) => time >= head.time))
      if (isNewestBroken) faults.push(ADVICE.broken)
      else if (faults.length > 0 && flags.verify === true) faults.push(ADVICE.intact)
      printSpans(spans, flags)
      if (found.lines.length > 1) note('the archive is forked: a restore needs --branch')
    }
    if (faults.length > 0) throw dataRefused(faults.join('\n'))
    if (flags.verify === true) note('verified: all of it can be restored')
  })
}

/** The request lies in the archive, so it reaches any leader, also one without a port or a later one. */
export function renew(place: string): Promise<void> {
  return withObjects(place, async (objects) => {
    const { lines } = await survey(objects)
    if (lines.length === 0)
      throw dataRefused(`${objects.url} has no archive; a leader begins one by itself`)
    // A line without a backup gets one unasked.
    for (const { name } of lines.flatMap(({ backups }) => backups.slice(-1)))
      await objects.put(name + RENEW, [])
    print('Asked for a new backup. The leader begins it within a minute, or at its next start.')
  })
}

export function forget(place: string, { branch }: { readonly branch: string }): Promise<void> {
  return withObjects(place, async (objects) => {
    print(`Deleted the history that ended at ${pointText(await forgetBranch(objects, branch))}`)
  })
}

/** Calls `use` with the newest backup of a place, as a local file. */
export async function withNewest(place: string, use: (path: string) => void): Promise<void> {
  const source = await findSource(locationOf(place, 'the backup'), {}, {})
  const { objects } = source
  try {
    if (source.type === 'Empty') throw dataRefused(`${objects.url} has no archive and no backup`)
    note(`the backup is ${objects.url}/${source.backup.name}`)
    if (source.type === 'Archive') note('`quorate snapshot list` shows the changes after it')
    await withFile(objects, source.backup, tmpdir(), use)
  } finally {
    objects.close()
  }
}

async function withObjects(place: string, use: (objects: Objects) => Promise<void>) {
  const objects = await openObjects(locationOf(place, 'the archive'))
  await use(objects).finally(() => objects.close())
}

function verify(objects: Objects, chain: Chain): Promise<unknown> {
  return withFile(objects, chain.backup, tmpdir(), (path) =>
    withBackup(path, {}, async ({ file, isOfStore }) => {
      if (isOfStore) await new Replay(objects, chain, new BoltReader(file)).run({})
      else importMachine(file)
    }),
  )
}

function extend(spans: Span[], line: Line, chain: Chain, follows: boolean): void {
  const { backup, pieces } = chain
  const empty = { backups: 0, pieces: 0, bytes: 0, isUndone: false, undoneAfter: null }
  const before = follows ? spans.pop() : undefined
  const span = before ?? { branch: line.branch.id, from: backup, to: backup, ...empty }
  span.to = endOf(chain)
  span.isUndone = undoneTo(line, span.from) !== null
  span.undoneAfter = span.isUndone ? null : (undoneTo(line, span.to)?.revision ?? null)
  span.backups++
  span.pieces += pieces.length
  span.bytes += pieces.reduce((sum, { bytes }) => sum + bytes, backup.bytes)
  spans.push(span)
}

function unreachable({ branch, head }: Line, end: Stored | null): string {
  const lacks = end === null ? 'a backup' : `piece ${end.sequence + 1}`
  return `the branch ${branch.id} lacks ${lacks}, so its changes up to ${pointText(head)} cannot be restored`
}

function printSpans(spans: readonly Span[], { json }: ListFlags): void {
  const pointOf = ({ time, revision, index }: Stored) => ({ time: timeText(time), revision, index })
  if (json === true)
    return printJson(spans.map((one) => ({ ...one, from: pointOf(one.from), to: pointOf(one.to) })))
  printTable(
    ['branch', 'from', 'to', 'revisions', 'backups', 'pieces', 'size', 'undone'],
    spans.map(({ branch, from, to, backups, pieces, bytes, isUndone, undoneAfter }) => [
      ...[branch, timeText(from.time), timeText(to.time)],
      to.revision === 0 ? '-' : `${from.revision}-${to.revision}`,
      ...[String(backups), String(pieces), bytesText(bytes)],
      isUndone ? 'all' : undoneAfter === null ? '-' : `after revision ${undoneAfter}`,
    ]),
  )
}

function printBackups(backups: readonly Listed[], { json }: ListFlags): void {
  if (json === true) return printJson(backups)
  printTable(
    ['backup', 'size'],
    backups.map(({ name, bytes }) => [name, bytesText(bytes)]),
  )
}
