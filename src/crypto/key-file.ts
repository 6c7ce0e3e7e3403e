/**
 * Private keys in files: Ed25519, PKCS8, PEM, readable by their owner only. Anybody who can read
 * the file can act as the replica or client without being noticed.
 */
import { createPrivateKey, generateKeyPairSync } from 'node:crypto'
import type { Signer } from '../consensus/authentication/suite.js'
import { KeyFileError, readPrivateFile } from '../os/private-file.js'
import { pemOrDer } from '../os/text-file.js'
import { signerOf } from './node.js'

export interface NewKey {
  readonly pem: string
  readonly publicKey: Uint8Array
}

export function generateKey(): NewKey {
  const { privateKey } = generateKeyPairSync('ed25519')
  const pem = privateKey.export({ format: 'pem', type: 'pkcs8' }).toString()
  return { pem, publicKey: signerOf(privateKey).publicKey }
}

/** Reads a private key, and returns a signer for it. Throws KeyFileError. */
export function readKeyFile(path: string): Signer {
  const bytes = readPrivateFile(path, 'make one with: quorate keygen')
  return signerOf(parse(path, pemOrDer(bytes).toString()))
}

function parse(path: string, pem: string): ReturnType<typeof createPrivateKey> {
  if (pem.includes('BEGIN PUBLIC KEY') || pem.includes('BEGIN CERTIFICATE'))
    throw new KeyFileError(`${path} holds a public key, and the private one is needed`)
  if (pem.includes('BEGIN ENCRYPTED PRIVATE KEY'))
    throw new KeyFileError(`${path} is encrypted; expected a plain PKCS8 key, mode 600`)
  let key: ReturnType<typeof createPrivateKey>
  try {
    key = createPrivateKey({ key: pem, format: 'pem' })
  } catch {
    throw new KeyFileError(`${path} is not a private key; expected PEM (BEGIN PRIVATE KEY)`)
  }
  if (key.asymmetricKeyType !== 'ed25519')
    throw new KeyFileError(`${path} holds a key of type ${key.asymmetricKeyType}, not ed25519`)
  return key
}
