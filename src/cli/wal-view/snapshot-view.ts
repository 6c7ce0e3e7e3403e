/** Verifies the snapshots in a node's data directory, without opening it as a node. */

import { existsSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { SnapshotMeta } from '../../consensus/contract.js'
import { protocols } from '../../consensus/protocols.js'
import { readOnlyFileSystem } from '../../node/host/file-system.js'
import { COMMIT_FILE, SNAPSHOT_FOLDER, WAL_FOLDER } from '../../replica/storage.js'
import type { Done, FileError } from '../../wal/file-system.js'
import { snapshotName } from '../../wal/snapshot-file.js'
import { SNAPSHOT_CORRUPT } from '../../wal/snapshot-reader.js'
import { namedSnapshotFile, SnapshotVerifier } from '../../wal/snapshot-verifier.js'
import { CliError, EXIT } from '../errors.js'
import { detectFormatter, type InspectedWal, inspect, recordsOf } from './wal-view.js'

/** The maximum number of verification attempts, since a running node may replace its snapshots. */
const ATTEMPTS_MAX = 5

export interface VerifiedSnapshots {
  /** The index of the newest snapshot. */
  readonly index: number
  readonly files: number
  readonly bytes: number
  /** The corrupted files. `isNeeded` is true if the newest snapshot needs the file. */
  readonly damage: readonly { file: string; problem: string; isNeeded: boolean }[]
}

/** Returns the snapshots that the log names, newest first. */
function namedSnapshots({ recovered }: InspectedWal): SnapshotMeta[] {
  const records =
    detectFormatter(recovered.items).protocol === 'raft'
      ? recordsOf(recovered, protocols.raft)
      : recordsOf(recovered, protocols.pbft)
  // If two records name a snapshot with the same index, keep the later one.
  const named = new Map<number, SnapshotMeta>()
  for (const record of records)
    if ('snapshot' in record && record.snapshot !== null)
      named.set(record.snapshot.index, record.snapshot)
  return [...named.values()].sort((a, b) => b.index - a.index)
}

export function namedSnapshot(inspected: InspectedWal): SnapshotMeta | undefined {
  return namedSnapshots(inspected)[0]
}

/**
 * Verifies the snapshots that the log refers to. Returns null if there are none, or if the log is
 * not in a data directory. Throws CliError.
 */
export async function verifySnapshots(
  walFolder: string,
  inspected: InspectedWal,
): Promise<VerifiedSnapshots | null> {
  const beside = (name: string): string => join(dirname(walFolder), name)
  const isDataDir = [SNAPSHOT_FOLDER, COMMIT_FILE].some((name) => existsSync(beside(name)))
  if (basename(walFolder) !== WAL_FOLDER || !isDataDir) return null
  const intact = new Set<string>()
  for (let named = namedSnapshots(inspected), left = ATTEMPTS_MAX; named.length > 0; left--) {
    const verified = await verifyAll(beside(SNAPSHOT_FOLDER), named, intact)
    if (verified.damage.length === 0 || left === 1) return verified
    const before = named[0]
    named = namedSnapshots(await inspect(walFolder))
    if (named[0]?.digest === before?.digest) return verified
  }
  return null
}

/** Verifies the files of these snapshots. Skips the files in `intact`, and adds verified ones. */
async function verifyAll(
  folder: string,
  named: readonly SnapshotMeta[],
  intact: Set<string>,
): Promise<VerifiedSnapshots> {
  const verifier = new SnapshotVerifier(readOnlyFileSystem, folder)
  const seen = new Set<string>()
  const damage: VerifiedSnapshots['damage'][number][] = []
  let bytes = 0
  for (const snapshot of named) {
    const isNeeded = snapshot === named[0]
    if (!isNeeded && !existsSync(join(folder, snapshotName(snapshot.index)))) continue
    const [, pages] = await outcome(verifier.pageFilesOf.bind(verifier, snapshot))
    for (const file of [namedSnapshotFile(snapshot), ...(pages ?? [])]) {
      if (seen.has(file.name)) continue
      seen.add(file.name)
      bytes += file.bytes
      if (intact.has(file.name + file.digest)) continue
      const [error] = await outcome<void>((done) => verifier.verify(file, done))
      if (error === null) intact.add(file.name + file.digest)
      else {
        const problem = error.message.replace(`${SNAPSHOT_CORRUPT}: ${error.path} `, '')
        damage.push({ file: file.name, problem, isNeeded })
      }
    }
  }
  return { index: named[0]?.index ?? 0, files: seen.size, bytes, damage }
}

/** Runs a file operation. Resolves with its value or a corruption error, and rejects otherwise. */
function outcome<T>(act: (done: Done<T>) => void): Promise<[FileError | null, T | null]> {
  return new Promise((resolve, reject) =>
    act((error, value) => {
      if (error === null || error.code === SNAPSHOT_CORRUPT) resolve([error, value])
      else reject(new CliError(EXIT.disk, error.message))
    }),
  )
}
