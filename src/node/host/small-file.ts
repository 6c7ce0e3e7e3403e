/**
 * Replaces small files as a whole: a reader finds either the old or the new content, even after a
 * power loss.
 */
import { fsync, writeFileSync } from 'node:fs'
import { type FileHandle, open, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { messageOf, systemCode } from '../../base/error-code.js'
import { explainSyncError, SYNCS_DIRECTORIES, syncDirectorySync } from '../../crypto/mount.js'
import { dataRefused, diskFailed, NodeError } from '../../replica/errors.js'
import { rename, renameSync } from './file-names.js'

const OWNERS_MODE = 0o600

/** Resolves once the file is on disk. */
export async function replaceFile(file: string, text: string): Promise<void> {
  await writeFile(`${file}.tmp`, text, { mode: OWNERS_MODE, flush: true })
  await rename(`${file}.tmp`, file)
  await syncDirectory(dirname(file))
}

/** Returns once the file is on disk. */
export function replaceFileSync(file: string, text: string, mode = OWNERS_MODE): void {
  writeFileSync(`${file}.tmp`, text, { mode, flush: true })
  renameSync(`${file}.tmp`, file)
  syncDirectorySync(dirname(file))
}

/** Yarn's Plug'n'Play replaces FileHandle with a class whose `sync` throws. */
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

/** Error codes that mean the path is wrong rather than the disk. */
const NOT_WRITABLE: ReadonlySet<string> = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOTDIR', 'ENOENT'])

/** Runs `act` and turns its errors into a NodeError about the data directory. */
export async function onDisk<T>(dataDir: string, act: () => T | Promise<T>): Promise<T> {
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
