/**
 * The secret file of a cluster whose members have no certificates. Members prove their identity
 * with it.
 */
import { randomBytes } from 'node:crypto'
import { KeyFileError, readPrivateFile } from '../os/private-file.js'
import { encodingWarning } from '../os/text-file.js'

const BYTES = 32
/** Length of a secret made by `openssl rand -base64 16`, without padding. */
const CHARS_MIN = 22

export function generateSecret(): string {
  return `${randomBytes(BYTES).toString('hex')}\n`
}

/** Returns the secret without surrounding white space, which editors add. Throws KeyFileError. */
export function readSecretFile(path: string): { secret: Uint8Array; warning: string | null } {
  const bytes = readPrivateFile(path, 'create one with: quorate pki --protocol raft')
  const text = bytes.toString().trim()
  if (text.length < CHARS_MIN)
    throw new KeyFileError(
      `${path}: expected a secret of ${CHARS_MIN} characters or more, got ${text.length}; make one with: openssl rand -hex 32`,
    )
  return { secret: Buffer.from(text), warning: encodingWarning(path, bytes) }
}
