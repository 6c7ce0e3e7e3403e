/** A folder of backups that are named by their time. Other files in it are never read or deleted. */
import { readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { messageOf } from '../../base/error-code.js'
import { BoltReader } from '../../machine/backup/bolt-reader.js'
import { importMachine } from '../../machine/backup/own-machine.js'
import { summaryOf } from '../../machine/backup/summary.js'
import { dataRefused, diskFailed } from '../../replica/errors.js'
import { unlinkIfExists } from '../host/file-names.js'
import { pathExists } from '../host/small-file.js'
import { openBackup, statOfSource, withBackupPath } from './backup-file.js'
import { type BackupChunks, writeBackup } from './write-backup.js'

const NAME = /^quorate-(\d{4}-\d\d-\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)\.db$/
/** A partial file that has not been modified for this long is deleted as abandoned. */
const ABANDONED_MS = 3_600_000

interface SaveOptions {
  /** How many backups to keep, including the new one. Default: all. */
  readonly keep?: number | undefined
  warn(text: string): void
}

export function isFolder(path: string): boolean {
  return statOfSource(path)?.isDirectory() === true
}

/** Returns the newest backup in `path` if that is a folder, or else `path`. Throws NodeError. */
export function backupAt(path: string): string {
  if (!isFolder(path)) return path
  const newest = backupsIn(path).at(-1)
  if (newest === undefined)
    throw dataRefused(
      `${path} is a folder without a backup named quorate-TIME.db, as \`quorate snapshot save FOLDER\` writes them: name a file`,
    )
  return join(path, newest)
}

/** Saves and verifies a backup, then deletes older ones. Returns its path. Throws NodeError. */
export async function saveInFolder(
  folder: string,
  source: string,
  pieces: BackupChunks,
  { keep = Number.POSITIVE_INFINITY, warn }: SaveOptions,
): Promise<string> {
  removeAbandoned(folder)
  const older = backupsIn(folder)
  const path = join(folder, nextBackupName(older.at(-1), warn))
  let position = 0
  await writeBackup(resolve(path), source, pieces, (part) => {
    position = verifyBackup(part)
  })
  for (const name of older.toReversed().slice(keep - 1)) {
    const file = join(folder, name)
    // Keep a backup that is ahead of the new one. Otherwise a cluster that was bootstrapped empty
    // by mistake would push out the lost cluster's backups.
    const reason = reasonToKeep(file, position)
    // Do not warn about a backup that a concurrent run has deleted.
    if (reason === null || !pathExists(file)) inFolder(folder, () => unlinkIfExists(file))
    else warn(`${reason}; it stays until you delete it`)
  }
  return path
}

export function reasonToKeep(file: string, newPosition: number): string | null {
  try {
    if (verifyBackup(file) <= newPosition) return null
    return `${file} has a later state than the new backup, so it may belong to another cluster`
  } catch (error) {
    return messageOf(error)
  }
}

/** Verifies a whole backup. Returns the store's revision, or a custom state machine's log index. */
export function verifyBackup(path: string): number {
  const { file, isOfStore, close } = openBackup(path, { skipHashCheck: false, sumNeeded: true })
  try {
    return isOfStore
      ? summaryOf(new BoltReader(file)).revision
      : importMachine(file).place.appliedIndex
  } catch (error) {
    throw withBackupPath(path, error)
  } finally {
    close()
  }
}

/** Names a new backup. A restore takes the last name, so it sorts last even if a clock is wrong. */
export function nextBackupName(newest: string | undefined, warn: SaveOptions['warn']): string {
  const now = Date.now()
  const last = newest === undefined ? 0 : timeOf(newest)
  if (last > now)
    warn(`${newest} is dated in the future, and so is the new backup: check the clock`)
  return `quorate-${new Date(Math.max(now, last + 1)).toISOString().replaceAll(':', '')}.db`
}

/** Returns the time in a backup's file name, or NaN for any other name. */
function timeOf(name: string): number {
  return NAME.test(name) ? Date.parse(name.replace(NAME, '$1:$2:$3')) : Number.NaN
}

export function isBackup(name: string): boolean {
  return !Number.isNaN(timeOf(name))
}

/** Returns the backups' names, oldest first. */
function backupsIn(folder: string): string[] {
  return inFolder(folder, () => readdirSync(folder).filter(isBackup).sort())
}

/** Deletes partial files, since each killed run leaves one and they would fill the disk. */
function removeAbandoned(folder: string): void {
  inFolder(folder, () => {
    for (const name of readdirSync(folder)) {
      if (!name.endsWith('.part') || !isBackup(name.slice(0, -'.part'.length))) continue
      const path = join(folder, name)
      const stat = statSync(path, { throwIfNoEntry: false })
      if (stat?.isFile() && Date.now() - stat.mtimeMs > ABANDONED_MS) unlinkIfExists(path)
    }
  })
}

function inFolder<T>(folder: string, act: () => T): T {
  try {
    return act()
  } catch (error) {
    throw diskFailed(`${folder} cannot be used for backups: ${messageOf(error)}`)
  }
}
