/** All that a node does with files. Errors are the system's, with their `code`. */
import { readdirSync, type StatsFs } from 'node:fs'
import { mkdir, readdir, readFile, stat, statfs, unlink } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { systemCode } from '../../base/error-code.js'
import type { OwnOffer } from '../../client/holder.js'
import { readTextFile, textOf } from '../../crypto/text-file.js'
import type { FileSystem } from '../../wal/file-system.js'
import { rename } from './file-names.js'
import { logFileSystem, nodeFileSystem } from './file-system.js'
import { replaceFile, replaceFileSync, syncDirectory } from './small-file.js'

export interface Disk {
  /** For snapshots and the commit mark. */
  readonly files: FileSystem
  /** For the log. `synced` receives how many seconds each sync took. */
  logFiles(synced?: (seconds: number) => void): FileSystem
  read(file: string): Promise<string>
  readNow(file: string): string
  /** Replaces a small file as a whole, and resolves once it is on disk. */
  replace(file: string, text: string): Promise<void>
  replaceNow(file: string, text: string): void
  /** Of several concurrent calls for one file, only one succeeds. */
  remove(file: string): Promise<void>
  /** Moves a file or a folder to a name that is free, and resolves once that is on disk. */
  rename(from: string, to: string): Promise<void>
  exists(path: string): Promise<boolean>
  list(directory: string): Promise<string[]>
  listNow(directory: string): string[]
  /** Creates the directory and its missing parents, and resolves once they are on disk. */
  makeDirectory(path: string): Promise<void>
  /** Null if that is unknown. The next write then shows whether there is space. */
  freeBytes(path: string): Promise<number | null>
  /** The size of the files in a directory, as far as they can be seen. */
  usedBytes(directory: string): Promise<number>
  /** Replaces the lock of directory/lock.ts: in a simulation, or if the caller already holds it. */
  lock?(directory: string): Promise<Lock>
  /** Replaces the function of directory/lock.ts in a simulation. */
  lockIdOf?(directory: string): string
}

export interface Lock {
  release(): Promise<void>
  /** Creates and locks a deleted file again, and returns whether it did. Absent: it never does. */
  renew?(): boolean
  /** Checks whether another process has opened the same files despite the lock. Absent: none can. */
  isTakenOver?(): boolean
  /** Sets the function that is called after each check that finds a takeover. */
  onTakeover?(listener: () => void): void
  /** Advertises how other processes reach this node. Throws the system's error. */
  publish?(offer: OwnOffer): void
}

export const realDisk: Disk = {
  files: nodeFileSystem,
  logFiles: logFileSystem,
  read: (file) => readFile(file).then(textOf),
  readNow: readTextFile,
  replace: replaceFile,
  replaceNow: replaceFileSync,
  remove: serialRemove(),
  rename: renameDurably,
  exists: (path) =>
    stat(path).then(
      () => true,
      () => false,
    ),
  list: (directory) => readdir(directory),
  listNow: (directory) => readdirSync(directory),
  makeDirectory,
  freeBytes: (path) =>
    statfs(path)
      .catch(() => null)
      .then((space) => (space === null ? null : availableBytes(space))),
  usedBytes,
}

/**
 * Blocks are counted in fragments, whose size only newer versions of Node report. `bsize` is the
 * best size of a transfer: mostly the same, but 256 times as much in Docker's shared folders.
 */
export function availableBytes({ bavail, bsize, frsize }: StatsFs & { frsize?: number }): number {
  return bavail * (frsize || bsize)
}

/** On Windows, concurrent deletions of one file can all succeed. */
function serialRemove(): Disk['remove'] {
  let previous = Promise.resolve()
  return (file) => {
    const removed = previous.then(() => unlink(file))
    previous = removed.catch(() => {})
    return removed
  }
}

async function renameDurably(from: string, to: string): Promise<void> {
  await rename(from, to)
  // The new name first, so that a power loss in between cannot leave the data without any name.
  for (const parent of new Set([dirname(to), dirname(from)])) await syncDirectory(parent)
}

async function usedBytes(directory: string): Promise<number> {
  let bytes = 0
  // One by one, as the log needs the same threads. A file may be deleted meanwhile.
  for (const name of await readdir(directory).catch(() => []))
    bytes += (await stat(join(directory, name)).catch(() => null))?.size ?? 0
  return bytes
}

/**
 * Each name is synced in its parent, because a power loss could otherwise remove the directory with
 * everything in it. (Node's recursive mkdir never returns if a parent exists in which nothing can be
 * created, such as /proc.)
 */
export async function makeDirectory(path: string): Promise<void> {
  const parent = dirname(path)
  try {
    await mkdir(path, { mode: 0o700 })
  } catch (error) {
    const code = systemCode(error)
    if (code === 'EEXIST') return
    if (code !== 'ENOENT' || parent === path) throw error
    await makeDirectory(parent)
    await mkdir(path, { mode: 0o700 }).catch((again: unknown) => {
      // Another process may have created it meanwhile.
      if (systemCode(again) !== 'EEXIST') throw again
    })
  }
  await syncDirectory(parent)
}
