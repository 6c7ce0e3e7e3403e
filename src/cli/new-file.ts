/** Creates keys and related files, which are never overwritten. */
import { basename, dirname } from 'node:path'
import { messageOf, systemCode } from '../base/error-code.js'
import { createFileSync, pathExists } from '../node/host/small-file.js'
import { DEV_KEY_MARKER_SUFFIX, ignoresModes, KeyFileError } from '../os/private-file.js'

const KEY_FILE_MODE = 0o600

/**
 * Writes a new file that only its owner can read, and that is on disk when this returns. Throws
 * KeyFileError if the file exists or cannot be written. A failure leaves no incomplete file.
 */
export function writeKeyFile(path: string, pem: string): void {
  writeNewFile(path, pem, KEY_FILE_MODE)
}

/** Writes and syncs a new file. Throws KeyFileError if it exists or cannot be written. */
export function writeNewFile(path: string, text: string, mode = 0o644): void {
  try {
    createFileSync(path, text, mode)
  } catch (error) {
    if (systemCode(error) === 'EEXIST')
      throw new KeyFileError(
        `${path} already exists, and a key is never overwritten: remove it or choose another file`,
      )
    throw new KeyFileError(`${path} cannot be written: ${messageOf(error)}`)
  }
}

/**
 * Writes a marker that lets `readPrivateFile` accept a development key on a mount that ignores file
 * modes. A key that is copied to another file system is checked again.
 */
export function markAsDevelopmentKey(path: string): void {
  const marker = path + DEV_KEY_MARKER_SUFFIX
  if (!pathExists(marker) && ignoresModes(dirname(path)))
    writeNewFile(marker, `Other users can read ${basename(path)}. Do not deploy it.\n`)
}
