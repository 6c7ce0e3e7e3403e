/** Detects missing file system features, as on shared folders and network drives. */
import { randomUUID } from 'node:crypto'
import { closeSync, fstatSync, openSync, type Stats, unlinkSync } from 'node:fs'
import { join } from 'node:path'
import { systemCode } from '../base/error-code.js'

/** Node cannot sync a directory on Windows (docs/internals/reliability.md#macos-and-windows). */
export const SYNCS_DIRECTORIES = process.platform !== 'win32'
export const USE_LOCAL_DISK = 'use a directory on a local disk or a Docker volume'
/** A process that is killed during `probeNewFile` leaves an empty file with this prefix. */
export const PROBE_PREFIX = '.probe-'

const UNSUPPORTED: ReadonlySet<unknown> = new Set(['EINVAL', 'ENOSYS', 'ENOTSUP'])

export function isUnsupported(error: unknown): boolean {
  return UNSUPPORTED.has(systemCode(error))
}

/** Adds the cause to the error of a directory sync, if the file system has no such operation. */
export function explainSyncError<T>(error: T, directory: string): T | NodeJS.ErrnoException {
  if (!isUnsupported(error)) return error
  const code = String(systemCode(error))
  const message = `the file system of ${directory} cannot sync directories (${code}), so a power failure could lose files; ${USE_LOCAL_DISK}`
  return Object.assign(new Error(message), { code })
}

/**
 * Returns the mode and owner that a new private file gets in this directory, or null if none can be
 * created. Some mounts fix both for all files, such as a Windows drive in WSL.
 */
export function probeNewFile(directory: string): Pick<Stats, 'mode' | 'uid'> | null {
  const path = join(directory, PROBE_PREFIX + randomUUID())
  try {
    const fd = openSync(path, 'wx', 0o600)
    try {
      return fstatSync(fd)
    } finally {
      closeSync(fd)
      unlinkSync(path)
    }
  } catch {
    return null
  }
}
