/**
 * Replaces small files as a whole: a reader finds either the old or the new content, even after a
 * power loss.
 */
import { closeSync, fsync, fsyncSync, openSync, renameSync, writeFileSync } from 'node:fs'
import { type FileHandle, open, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { promisify } from 'node:util'
import { messageOf, systemCode } from '../../base/error-code.js'
import { dataRefused, diskFailed, NodeError } from '../../replica/errors.js'
import { isHeld, renameOnceFree, SYNCS_DIRECTORIES } from './file-system.js'

const OWNERS_MODE = 0o600

/** Resolves once the file is on disk. */
export async function replaceFile(file: string, text: string): Promise<void> {
  await writeFile(`${file}.tmp`, text, { mode: OWNERS_MODE, flush: true })
  await promisify(renameOnceFree)(`${file}.tmp`, file)
  await syncDirectory(dirname(file))
}

/** Returns once the file is on disk. */
export function replaceFileSync(file: string, text: string, mode = OWNERS_MODE): void {
  writeFileSync(`${file}.tmp`, text, { mode, flush: true })
  renameSyncOnceFree(`${file}.tmp`, file)
  if (!SYNCS_DIRECTORIES) return
  const directory = openSync(dirname(file), 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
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
  } finally {
    await directory.close()
  }
}

const TRIES_MAX = 20
const PAUSE_MS = 50

function renameSyncOnceFree(from: string, to: string): void {
  for (let tries = 1; ; tries++) {
    try {
      return renameSync(from, to)
    } catch (error) {
      if (!isHeld(error) || tries === TRIES_MAX) throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, PAUSE_MS)
    }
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
