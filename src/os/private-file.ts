/** Reads secret files, and checks that other users cannot read them. */

import { closeSync, existsSync, fstatSync, openSync, readFileSync, realpathSync } from 'node:fs'
import { dirname } from 'node:path'
import { messageOf, systemCode } from '../base/error-code.js'
import type { ErrorKind, QuorateError } from '../base/error-kind.js'
import { probeNewFile } from './mount.js'

/** Maximum size, so that a wrong file is not read completely. */
const KEY_FILE_BYTES_MAX = 16 * 1024
/** A file with this suffix marks the key beside it as one for development. */
export const DEV_KEY_MARKER_SUFFIX = '.development-only.txt'

/** The message says what is wrong with the file, and what to do. */
export class KeyFileError extends Error implements QuorateError {
  override readonly name = 'KeyFileError'
  readonly kind: ErrorKind = 'Invalid'
  readonly mayHaveEffect: boolean = false
}

/**
 * True if the key is marked as for development, and its file system ignores permissions. For a
 * symlink, the file system of the target counts.
 */
function isExempt(path: string): boolean {
  return existsSync(path + DEV_KEY_MARKER_SUFFIX) && ignoresModes(dirname(realpathSync(path)))
}

export function ignoresModes(directory: string): boolean {
  const file = probeNewFile(directory)
  return file !== null && isOpenToOthers(file, process.geteuid?.())
}

/**
 * `hint` tells the user how to create the file. Throws KeyFileError if it is missing, too large, or
 * readable by others.
 */
export function readPrivateFile(path: string, hint: string): Buffer {
  let fd: number
  try {
    fd = openSync(path, 'r')
  } catch (error) {
    if (systemCode(error) === 'ENOENT')
      throw new KeyFileError(`${path}: there is no such key file; ${hint}`)
    throw new KeyFileError(`${path} cannot be read: ${messageOf(error)}`)
  }
  try {
    const stat = fstatSync(fd)
    if (!stat.isFile()) throw new KeyFileError(`${path} is not a file`)
    if (isOpenToOthers(stat, process.geteuid?.()) && !isExempt(path))
      throw new KeyFileError(
        `${path} may be read by others (mode ${(stat.mode & 0o777).toString(8)}): chmod 600 ${path}, and make a new key if others could have read it. If chmod has no effect, as on a Windows drive in WSL, move the file to another file system. Mount a secret with the mode 0440, in Kubernetes with an fsGroup`,
      )
    if (stat.size > KEY_FILE_BYTES_MAX) throw new KeyFileError(`${path} is too large for a key`)
    return readFileSync(fd)
  } finally {
    closeSync(fd)
  }
}

/**
 * Whether other users can read the file. `user` is undefined on Windows, which uses ACLs and
 * reports one mode for all files. Group access is allowed if another user owns the file, since we
 * then read it through the group. It is also allowed for root's mode 0440, because Kubernetes
 * mounts secrets that way even if the container runs as root.
 */
export function isOpenToOthers(
  { mode, uid }: { readonly mode: number; readonly uid: number },
  user: number | undefined,
): boolean {
  const isMounted = uid === 0 && (mode & 0o777) === 0o440
  return user !== undefined && (mode & (uid === user && !isMounted ? 0o077 : 0o007)) !== 0
}
