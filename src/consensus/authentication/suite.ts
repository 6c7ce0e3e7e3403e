/**
 * The cryptographic functions that Quorate needs, pure and synchronous. `crypto/node.ts`
 * implements them, `self-test/portable-crypto.ts` is a reference in pure JavaScript with identical results,
 * and `sim/fake-suite.ts` is for the simulator.
 */

/** A raw Ed25519 key has 32 bytes. */
export const PUBLIC_KEY_BYTES = 32
export const SIGNATURE_BYTES = 64

export interface Hashing {
  /** SHA-256. */
  digest(bytes: Uint8Array): Uint8Array
  /** HMAC-SHA256. */
  mac(key: Uint8Array, bytes: Uint8Array): Uint8Array
}

export interface Suite extends Hashing {
  /** Creates a signer from the 32-byte private key of RFC 8032. */
  signer(seed: Uint8Array): Signer
  /** Creates a verifier. Throws KeyError for a public key that no honest participant can have. */
  verifier(publicKey: Uint8Array): Verifier
}

/** Signs with a private key, which it does not reveal. */
export interface Signer {
  /** The Ed25519 public key that verifies its signatures, 32 bytes. */
  readonly publicKey: Uint8Array
  /** Deterministic: signing the same bytes again gives the same signature. */
  sign(bytes: Uint8Array): Uint8Array
  /**
   * Returns 32 secret bytes that only the owners of both keys can compute (X25519 with the keys'
   * Montgomery forms), or null if the other key yields no usable secret.
   */
  agree(publicKey: Uint8Array): Uint8Array | null
}

export interface Verifier {
  readonly publicKey: Uint8Array
  /** Returns false for anything invalid and never throws. */
  verify(bytes: Uint8Array, signature: Uint8Array): boolean
}

/** A replica and the key by which its messages are verified. */
export interface NamedKey {
  /** The name of the replica. */
  readonly name: string
  /** The replica's Ed25519 public key, 32 bytes. */
  readonly publicKey: Uint8Array
}

/** Thrown for a key that must not be used. The message says why. */
export class KeyError extends Error {
  override readonly name = 'KeyError'
}
