/**
 * Additional rules for Ed25519 that are the same in every implementation, so that no two replicas
 * disagree about a signature. OpenSSL accepts keys and points of small order; with such a key one
 * signature is valid for many messages.
 */
import { ed25519 } from '@noble/curves/ed25519.js'
import { equalBytes, fromHex } from '../base/bytes.js'
import { KeyError, PUBLIC_KEY_BYTES, SIGNATURE_BYTES } from '../consensus/authentication/suite.js'

/** The eight points of small order in their canonical encoding. */
const SMALL_ORDER: readonly Uint8Array[] = [
  '0100000000000000000000000000000000000000000000000000000000000000',
  'ecffffffffffffffffffffffffffffffffffffffffffffffffffffffffffff7f',
  '0000000000000000000000000000000000000000000000000000000000000000',
  '0000000000000000000000000000000000000000000000000000000000000080',
  '26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc05',
  '26e8958fc2b227b045c3f489f2ef98f0d5dfac05d3c63339b13802886d53fc85',
  'c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac037a',
  'c7176a703d4dd84fba3c0b760d10670f2a2053fa2c39ccc64ec7fd7792ac03fa',
].map((hex) => fromHex(hex) ?? new Uint8Array(0))

/**
 * Throws KeyError if the public key is invalid or has small order. A key that merely has a
 * small-order component is accepted: only its owner can have created it, and all verifiers agree on
 * its signatures. Excluding it would cost ten verifications per key, and untrusted peers supply
 * keys.
 */
export function checkPublicKey(publicKey: Uint8Array): void {
  if (publicKey.length !== PUBLIC_KEY_BYTES)
    throw new KeyError(`a public key has ${PUBLIC_KEY_BYTES} bytes, this one ${publicKey.length}`)
  // Compare encodings, because testing the order arithmetically costs as much as decoding the key.
  if (SMALL_ORDER.some((one) => equalBytes(one, publicKey)))
    throw new KeyError('the public key is of small order: anybody can sign under it')
  if (!isPoint(publicKey))
    throw new KeyError('the public key is not a point on the curve in its canonical encoding')
}

/**
 * The checks of a signature that need no curve arithmetic. Each Ed25519 implementation then
 * compares the encoded R with S·B - k·A, which rejects a non-canonical R, and rejects an S at or
 * above the group order.
 */
export function isStrictSignature(signature: Uint8Array): boolean {
  if (signature.length !== SIGNATURE_BYTES) return false
  const r = signature.subarray(0, 32)
  return !SMALL_ORDER.some((one) => equalBytes(one, r))
}

function isPoint(bytes: Uint8Array): boolean {
  try {
    ed25519.Point.fromBytes(bytes, false)
    return true
  } catch {
    return false
  }
}
