/** Files with a secret. They are readable only by their owner, and never overwritten. */

import {
  closeSync,
  existsSync,
  fstatSync,
  fsyncSync,
  openSync,
  readFileSync,
  realpathSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs'
import { basename, dirname } from 'node:path'
import { messageOf, systemCode } from '../base/error-code.js'
import type { ErrorKind, QuorateError } from '../base/error-kind.js'
import { probeNewFile, syncDirectorySync } from './mount.js'

const KEY_FILE_MODE = 0o600
/** Maximum size, so that a wrong file is not read completely. */
const KEY_FILE_BYTES_MAX = 16 * 1024
const MARKER_SUFFIX = '.development-only.txt'

/** The message says what is wrong with the file, and what to do. */
export class KeyFileError extends Error implements QuorateError {
  override readonly name = 'KeyFileError'
  readonly kind: ErrorKind = 'Invalid'
  readonly mayHaveEffect: boolean = false
}

/**
 * Writes a new file, which is on disk when this returns. Throws KeyFileError if the file exists, as
 * keys are never overwritten, or cannot be written. Then no incomplete file is left.
 */
export function writeKeyFile(path: string, pem: string): void {
  writeNewFile(path, pem, KEY_FILE_MODE)
}

/** Like writeKeyFile, for files without a secret. */
export function writeNewFile(path: string, text: string, mode = 0o644): void {
  let fd: number
  try {
    fd = openSync(path, 'wx', mode)
  } catch (error) {
    if (systemCode(error) === 'EEXIST')
      throw new KeyFileError(
        `${path} already exists, and a key is never overwritten: remove it or choose another file`,
      )
    throw new KeyFileError(`${path} cannot be written: ${messageOf(error)}`)
  }
  try {
    writeFileSync(fd, text)
    fsyncSync(fd)
    syncDirectorySync(dirname(path))
  } catch (error) {
    unlinkSync(path)
    throw new KeyFileError(`${path} cannot be written: ${messageOf(error)}`)
  } finally {
    closeSync(fd)
  }
}

/**
 * Lets `readPrivateFile` accept this development key, if its mount cannot keep any file private. A
 * key that is copied to another file system is checked again.
 */
export function markAsDevelopmentKey(path: string): void {
  const marker = path + MARKER_SUFFIX
  if (!existsSync(marker) && ignoresModes(dirname(path)))
    writeNewFile(marker, `Other users can read ${basename(path)}. Do not deploy it.\n`)
}

/** A symbolic link is judged by the mount of its target. */
function isExempt(path: string): boolean {
  return existsSync(path + MARKER_SUFFIX) && ignoresModes(dirname(realpathSync(path)))
}

function ignoresModes(directory: string): boolean {
  const file = probeNewFile(directory)
  return file !== null && isOpenToOthers(file, process.geteuid?.())
}

/**
 * `hint`: how to get such a file. Throws KeyFileError if it is missing, too large, or readable by
 * others.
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
 * Whether other users can read the file. `user` is undefined on Windows, which has access lists,
 * and the same mode for every file. Kubernetes mounts a secret read-only, owned by root, and for
 * the pod's group, even if the container runs as root. Any file of another owner needs its group.
 */
export function isOpenToOthers(
  { mode, uid }: { readonly mode: number; readonly uid: number },
  user: number | undefined,
): boolean {
  const isMounted = uid === 0 && (mode & 0o777) === 0o440
  return user !== undefined && (mode & (uid === user && !isMounted ? 0o077 : 0o007)) !== 0
}
