/** A node's file operations. They throw the system's errors, with their `code`. */
import { readdirSync, type StatsFs } from 'node:fs'
import { readdir, readFile, stat, statfs } from 'node:fs/promises'
import { join } from 'node:path'
import type { OwnSharingInfo } from '../../client/holder.js'
import { decodeStored } from '../../os/text-file.js'
import type { FileSystem } from '../../wal/file-system.js'
import { logFileSystem, nodeFileSystem } from './file-system.js'
import {
  makeDirectory,
  move,
  nullIfMissing,
  readStored,
  removeFile,
  replaceFile,
  replaceFileSync,
} from './small-file.js'

export interface Disk {
  /** The file system for snapshots and the commit index file. */
  readonly files: FileSystem
  /** Returns the log's file system. `synced` receives the duration of each sync in seconds. */
  logFiles(synced?: (seconds: number) => void): FileSystem
  read(file: string): Promise<string>
  readNow(file: string): string
  /** Replaces a small file as a whole, and resolves once it is on disk. */
  replace(file: string, text: string): Promise<void>
  replaceNow(file: string, text: string): void
  /** Resolves once the removal is synced. Of concurrent calls for one file, only one succeeds. */
  remove(file: string): Promise<void>
  /** Moves a file or a folder to a name that is free, and resolves once that is on disk. */
  rename(from: string, to: string): Promise<void>
  /** Throws NodeError if the file's existence cannot be determined. */
  exists(path: string): Promise<boolean>
  list(directory: string): Promise<string[]>
  listNow(directory: string): string[]
  /** Creates the directory and its missing parents, and resolves once they are on disk. */
  makeDirectory(path: string): Promise<void>
  /** Returns null if the free space is unknown. The next write then shows whether there is any. */
  freeBytes(path: string): Promise<number | null>
  /** The total size of the files in a directory. Files that cannot be read count as empty. */
  usedBytes(directory: string): Promise<number>
  /** Overrides the lock of directory/lock.ts, in a simulation or if it is already held. */
  lock?(directory: string): Promise<Lock>
  /** Replaces `lockIdOf` of directory/lock.ts in a simulation. */
  lockIdOf?(directory: string): string
}

export interface Lock {
  release(): Promise<void>
  /** Recreates and locks a deleted lock file, and returns whether that succeeded. */
  renew?(): boolean
  /** Whether another process has opened the files despite the lock. If absent, none can. */
  isTakenOver?(): boolean
  /** Sets the function that is called after each check that finds a takeover. */
  onTakeover?(listener: () => void): void
  /** Advertises how other processes reach this node. Throws the system's error. */
  publish?(offer: OwnSharingInfo): void
}

export const realDisk: Disk = {
  files: nodeFileSystem,
  logFiles: logFileSystem,
  read: (file) => readFile(file).then(decodeStored),
  readNow: readStored,
  replace: replaceFile,
  replaceNow: replaceFileSync,
  remove: serialRemove(),
  rename: move,
  exists: (path) =>
    stat(path).then(
      () => true,
      (error) => nullIfMissing(path, error) ?? false,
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
 * Returns a file system's free bytes. Blocks are counted in units of `frsize`, which only newer
 * versions of Node report. The fallback `bsize` is the optimal transfer size, which is usually the
 * same, but 256 times as much in Docker's shared folders.
 */
export function availableBytes({ bavail, bsize, frsize }: StatsFs & { frsize?: number }): number {
  return bavail * (frsize || bsize)
}

/**
 * Returns a `remove` that deletes one file at a time. On Windows, concurrent deletions of the same
 * file could otherwise all succeed.
 */
function serialRemove(): Disk['remove'] {
  let previous = Promise.resolve()
  return (file) => {
    const removed = previous.then(() => removeFile(file))
    previous = removed.catch(() => {})
    return removed
  }
}

async function usedBytes(directory: string): Promise<number> {
  let bytes = 0
  // Stat one by one, as the log needs the same thread pool. A file may be deleted meanwhile.
  for (const name of await readdir(directory).catch(() => []))
    bytes += (await stat(join(directory, name)).catch(() => null))?.size ?? 0
  return bytes
}
