/**
 * Converts between raw keys of 32 bytes and the KeyObjects of node:crypto, for Ed25519 and X25519
 * (RFC 8410).
 */
import { createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto'

export const PRIVATE_KEY_BYTES = 32

/** The bytes of PKCS8 and SPKI before the raw key. */
const PREFIXES = {
  Ed25519: {
    privateKey: Buffer.from('302e020100300506032b657004220420', 'hex'),
    publicKey: Buffer.from('302a300506032b6570032100', 'hex'),
  },
  X25519: {
    privateKey: Buffer.from('302e020100300506032b656e04220420', 'hex'),
    publicKey: Buffer.from('302a300506032b656e032100', 'hex'),
  },
} as const

type Curve = keyof typeof PREFIXES

export function privateKeyObject(curve: Curve, raw: Uint8Array): KeyObject {
  const key = Buffer.concat([PREFIXES[curve].privateKey, raw])
  return createPrivateKey({ key, format: 'der', type: 'pkcs8' })
}

export function publicKeyObject(curve: Curve, raw: Uint8Array): KeyObject {
  // Node imports a JWK in a tenth of the time of other formats.
  if (curve === 'Ed25519') {
    const x = Buffer.from(raw).toString('base64url')
    return createPublicKey({ key: { kty: 'OKP', crv: curve, x }, format: 'jwk' })
  }
  const key = Buffer.concat([PREFIXES[curve].publicKey, raw])
  return createPublicKey({ key, format: 'der', type: 'spki' })
}

export function rawPrivateKey(key: KeyObject): Uint8Array {
  const der = key.export({ format: 'der', type: 'pkcs8' })
  return new Uint8Array(der.subarray(PREFIXES.Ed25519.privateKey.length))
}

export function rawPublicKey(key: KeyObject): Uint8Array {
  const der = createPublicKey(key).export({ format: 'der', type: 'spki' })
  return new Uint8Array(der.subarray(PREFIXES.Ed25519.publicKey.length))
}
