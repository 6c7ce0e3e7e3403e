/**
 * Recovers from a lost `root` password: anyone with write access to a member's data directory can
 * put a password there, which logs `root` in once.
 */
import { timingSafeEqual } from 'node:crypto'
import { join } from 'node:path'
import { systemCode } from '../../base/error-code.js'
import type { Log } from '../../base/log.js'
import { digest } from '../../crypto/hashing.js'
import { type Disk, realDisk } from '../host/disk.js'

/** A file in the data directory whose first line is a one-time password for `root`. */
export const ROOT_PASSWORD_FILE = 'root-password'

/** Returns true, and removes the one-time password file, if the file contains this password. */
export async function takeRootPassword(
  dataDir: string,
  password: string,
  log: Log,
  disk: Disk = realDisk,
): Promise<boolean> {
  const file = join(dataDir, ROOT_PASSWORD_FILE)
  const text = await disk.read(file).catch((error: unknown) => {
    if (systemCode(error) !== 'ENOENT') log.warn({ err: error, file }, 'the file cannot be read')
    return ''
  })
  const [line = ''] = text.split(/\r?\n/)
  if (line === '' || !isSame(line, password)) return false
  try {
    // If two logins race, only one succeeds in removing the file.
    await disk.remove(file)
  } catch (error) {
    log.warn({ err: error, file }, 'the password is not accepted, since its file cannot be removed')
    return false
  }
  log.warn({ file }, 'root has logged in with the password in the data directory')
  return true
}

function isSame(a: string, b: string): boolean {
  return timingSafeEqual(digest(Buffer.from(a)), digest(Buffer.from(b)))
}
