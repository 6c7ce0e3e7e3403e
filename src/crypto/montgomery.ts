/**
 * Converts Ed25519 keys for X25519 (RFC 7748 §4.1): the same point on the other form of the curve,
 * and the scalar that RFC 8032 derives from the seed. Two participants that know each other's
 * public key can then derive a shared secret without a handshake.
 */
import { ed25519 } from '@noble/curves/ed25519.js'

/** Returns null if the key is not a point on the curve, or has small order. */
export function montgomeryOf(publicKey: Uint8Array): Uint8Array | null {
  try {
    const point = ed25519.Point.fromBytes(publicKey, false)
    return point.isSmallOrder() ? null : ed25519.utils.toMontgomery(publicKey)
  } catch {
    return null
  }
}

export function montgomerySecretOf(seed: Uint8Array): Uint8Array {
  return ed25519.utils.toMontgomerySecret(new Uint8Array(seed))
}
