/** `quorate keygen`: creates a key for a replica or a client. */
import { toHex } from '../../base/bytes.js'
import { generateKey, readKeyFile } from '../../crypto/key-file.js'
import { withUsageErrors } from '../cluster-keys.js'
import { writeKeyFile } from '../new-file.js'
import { print, printJson } from '../output.js'

interface KeygenFlags {
  readonly public?: boolean
  readonly json?: boolean
}

/** Writes the private key and prints the public one. With `--public` it reads an existing file. */
export function keygen(file: string, flags: KeygenFlags): void {
  const publicKey = toHex(
    withUsageErrors(() => (flags.public === true ? publicOf(file) : make(file))),
  )
  if (flags.json === true) printJson({ file, publicKey })
  else print(publicKey)
}

function publicOf(file: string): Uint8Array {
  return readKeyFile(file).publicKey
}

function make(file: string): Uint8Array {
  const { pem, publicKey } = generateKey()
  writeKeyFile(file, pem)
  return publicKey
}
