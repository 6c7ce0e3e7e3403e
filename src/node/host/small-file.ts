/**
 * Reads, writes and removes small files for the node and the command line. It has two rules:
 *
 * - Only "not found" means missing. A caller that took EIO or EMFILE for a missing file would start
 *   afresh, and overwrite what the file records.
 * - A change returns once it is on disk, and a reader finds the old or the new content, even after
 *   a power loss. All syncs are explicit, because Deno 2.9.4 and earlier ignore the option `flush`.
 *
 * Reads throw NodeError. Changes throw the system's error, so that a caller can survive a full
 * disk.
 */
import {
  closeSync,
  fsync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { type FileHandle, mkdir, open, rm, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import { promisify } from 'node:util'
import { messageOf, systemCode } from '../../base/error-code.js'
import { explainSyncError, SYNCS_DIRECTORIES } from '../../os/mount.js'
import { decodeStored } from '../../os/text-file.js'
import { DISK_FULL, dataRefused, diskFailed, NodeError } from '../../replica/errors.js'
import { rename, renameSync, unlink, unlinkIfExists } from './file-names.js'

const FILE_MODE = 0o600
const DIRECTORY_MODE = 0o700
/** Error codes that mean the path is wrong rather than the disk. */
const NOT_WRITABLE: ReadonlySet<string> = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'ENOENT'])
const DISK_FAULTS: ReadonlySet<string> = new Set([
  'EIO',
  'EMFILE',
  'ENFILE',
  'ENOMEM',
  ...DISK_FULL,
])

/** Whether the disk or the process has failed, as opposed to a wrong path or a lack of permission. */
export function isDiskFault(error: unknown): boolean {
  return DISK_FAULTS.has(systemCode(error) ?? '')
}

/** Returns null if a read of `path` has failed because nothing is there. Otherwise throws NodeError. */
export function nullIfMissing(path: string, error: unknown): null {
  const code = systemCode(error)
  if (code === 'ENOENT' || code === 'ENOTDIR') return null
  throw Object.assign(diskFailed(`${path} cannot be read: ${messageOf(error)}`), { cause: error })
}

function unlessMissing<T>(path: string, read: () => T): T | null {
  try {
    return read()
  } catch (error) {
    return nullIfMissing(path, error)
  }
}

/** Returns a file's text. Throws the system's error. */
export function readStored(file: string): string {
  return decodeStored(readFileSync(file))
}

/** Returns a file's text, or null if it is missing. `disk` defaults to the real disk. */
export function readIfExists(
  file: string,
  disk: { readNow(file: string): string } = { readNow: readStored },
): string | null {
  return unlessMissing(file, () => disk.readNow(file))
}

/** Lists a directory. A missing directory counts as empty. `disk` defaults to the real disk. */
export function namesIn(
  directory: string,
  disk: { listNow(directory: string): string[] } = { listNow: (path) => readdirSync(path) },
): string[] {
  return unlessMissing(directory, () => disk.listNow(directory)) ?? []
}

/** Replaces `existsSync`, which returns false for every error. */
export function pathExists(path: string): boolean {
  return Boolean(unlessMissing(path, () => statSync(path, { throwIfNoEntry: false })))
}

export async function replaceFile(file: string, content: string | Uint8Array): Promise<void> {
  const temporary = await open(`${file}.tmp`, 'w', FILE_MODE)
  try {
    await temporary.writeFile(content)
    await syncFile(temporary)
  } finally {
    await temporary.close()
  }
  await move(`${file}.tmp`, file)
}

export function replaceFileSync(file: string, text: string, mode: number = FILE_MODE): void {
  writeAndClose(openSync(`${file}.tmp`, 'w', mode), text)
  renameSync(`${file}.tmp`, file)
  syncDirectorySync(dirname(file))
}

/** Creates a file durably. Throws EEXIST if it exists. Other errors leave no incomplete file. */
export function createFileSync(file: string, text: string, mode: number): void {
  const fd = openSync(file, 'wx', mode)
  try {
    writeAndClose(fd, text)
    syncDirectorySync(dirname(file))
  } catch (error) {
    unlinkIfExists(file)
    throw error
  }
}

function writeAndClose(fd: number, text: string): void {
  try {
    writeFileSync(fd, text)
    fsyncSync(fd)
  } finally {
    closeSync(fd)
  }
}

export async function move(from: string, to: string): Promise<void> {
  await rename(from, to)
  // Sync the new directory first, so that a power loss in between cannot leave the file nameless.
  for (const parent of new Set([dirname(to), dirname(from)])) await syncDirectory(parent)
}

/** Removes a file durably. Throws ENOENT if the file is missing. */
export async function removeFile(file: string): Promise<void> {
  await unlink(file)
  await syncDirectory(dirname(file))
}

export function removeIfExistsSync(file: string): void {
  // Return early for a missing file: its directory may be missing too, and could not be synced.
  if (!pathExists(file)) return
  unlinkIfExists(file)
  syncDirectorySync(dirname(file))
}

/** Removes a file, or a directory with its contents, if it exists. */
export async function removeTree(path: string): Promise<void> {
  await rm(path, { recursive: true, force: true })
  await syncDirectory(dirname(path))
}

/**
 * Creates the directory and its missing parents, and fsyncs each one's entry in its parent. A power
 * loss could otherwise remove the directory with everything in it. An existing directory is synced
 * too, because an operator or an interrupted startup may just have created it.
 *
 * Node's recursive mkdir is avoided: it never returns under a parent in which nothing can be
 * created, such as /proc.
 */
export async function makeDirectory(path: string): Promise<void> {
  const parent = dirname(resolve(path))
  // If `stat` fails, `mkdir` either finds the directory or reports the cause.
  if (await stat(path).catch(() => null)) return syncParentDirectory(path)
  if (parent !== resolve(path)) await makeDirectory(parent)
  await mkdir(path, { mode: DIRECTORY_MODE }).catch(tolerateExisting)
  await syncDirectory(parent)
}

/** Fsyncs the parent of a directory that someone else may have created, to persist its entry. */
export function syncParentDirectory(path: string): Promise<void> {
  return syncDirectory(dirname(resolve(path))).catch(tolerateForeignParent)
}

/** The synchronous version of `makeDirectory`. */
export function makeDirectorySync(path: string, mode: number = DIRECTORY_MODE): void {
  const parent = dirname(resolve(path))
  if (pathExists(path)) return attempt(() => syncDirectorySync(parent), tolerateForeignParent)
  if (parent !== resolve(path)) makeDirectorySync(parent, mode)
  attempt(() => mkdirSync(path, { mode }), tolerateExisting)
  syncDirectorySync(parent)
}

function attempt(change: () => void, onError: (error: unknown) => void): void {
  try {
    change()
  } catch (error) {
    onError(error)
  }
}

/**
 * Ignores a failed sync of a parent directory, unless the disk has failed. The parent of a mount
 * point may be unreadable, or on a file system that cannot sync.
 */
function tolerateForeignParent(error: unknown): void {
  if (isDiskFault(error)) throw error
}

/** Ignores EEXIST, because another process may have created the directory meanwhile. */
function tolerateExisting(error: unknown): void {
  if (systemCode(error) !== 'EEXIST') throw error
}

/** Fsyncs by descriptor, because FileHandle's `sync` throws under Yarn's Plug'n'Play. */
export function syncFile({ fd }: FileHandle): Promise<void> {
  return promisify(fsync)(fd)
}

export async function syncDirectory(path: string): Promise<void> {
  if (!SYNCS_DIRECTORIES) return
  const directory = await open(path, 'r')
  try {
    await syncFile(directory)
  } catch (error) {
    throw explainSyncError(error, path)
  } finally {
    await directory.close()
  }
}

function syncDirectorySync(path: string): void {
  if (!SYNCS_DIRECTORIES) return
  const directory = openSync(path, 'r')
  try {
    fsyncSync(directory)
  } catch (error) {
    throw explainSyncError(error, path)
  } finally {
    closeSync(directory)
  }
}

/** Runs `act` and turns its errors into a NodeError about the data directory. */
export async function withDiskErrors<T>(dataDir: string, act: () => T | Promise<T>): Promise<T> {
  try {
    return await act()
  } catch (error) {
    if (error instanceof NodeError) throw error
    const why = messageOf(error)
    const code = systemCode(error) ?? ''
    if (NOT_WRITABLE.has(code))
      throw dataRefused(`${dataDir} is not writable: ${why}; check --data-dir`)
    throw diskFailed(`${dataDir}: ${why}`)
  }
}
