/**
 * Ed25519 for servers: uses libsodium if its binding loads, and otherwise OpenSSL, which takes
 * nearly twice as long. After the checks of strict.ts both compare the encoded R with S·B - k·A, so
 * replicas with different implementations agree (decision 17).
 */
import { type KeyObject, sign, verify } from 'node:crypto'
import { SIGNATURE_BYTES } from '../consensus/authentication/suite.js'
import { requireInstalled } from '../os/package-files.js'
import { PRIVATE_KEY_BYTES, publicKeyObject, rawPrivateKey, rawPublicKey } from './der.js'

export interface Ed25519 {
  readonly library: 'libsodium' | 'OpenSSL'
  signing(key: KeyObject): (bytes: Uint8Array) => Uint8Array
  /** Returns a function that verifies signatures of 64 bytes under this valid public key. */
  verifying(publicKey: Uint8Array): (bytes: Uint8Array, signature: Uint8Array) => boolean
}

/**
 * The part of `sodium-native` that is used. It has no types, and stops the process if a length is
 * wrong.
 */
interface Sodium {
  crypto_sign_detached(signature: Uint8Array, bytes: Uint8Array, secretKey: Uint8Array): void
  crypto_sign_verify_detached(
    signature: Uint8Array,
    bytes: Uint8Array,
    publicKey: Uint8Array,
  ): boolean
}

export const openSsl: Ed25519 = {
  library: 'OpenSSL',
  signing: (key) => (bytes) => {
    const { buffer, byteOffset, length } = sign(null, bytes, key)
    // Do not return a Buffer, whose `slice` would not copy.
    return new Uint8Array(buffer, byteOffset, length)
  },
  verifying: (publicKey) => {
    const key = publicKeyObject('Ed25519', publicKey)
    return (bytes, signature) => verify(null, bytes, key, signature)
  },
}

/** The libsodium implementation. Null if it is not installed, or not available for this system. */
export const libsodium: Ed25519 | null = bySodium(load())

export const fastestEd25519: Ed25519 = libsodium ?? openSsl

/** Reused buffers outside V8's heap. Passing a short on-heap array to native code is slower. */
const SIGNATURE = new Uint8Array(SIGNATURE_BYTES)
const SHORT = new Uint8Array(64)

function outsideHeap(bytes: Uint8Array): Uint8Array {
  if (bytes.length > SHORT.length) return bytes
  SHORT.set(bytes)
  return SHORT.subarray(0, bytes.length)
}

function bySodium(sodium: Sodium | null): Ed25519 | null {
  if (sodium === null) return null
  return {
    library: 'libsodium',
    signing: (key) => {
      const secretKey = new Uint8Array(2 * PRIVATE_KEY_BYTES)
      secretKey.set(rawPrivateKey(key))
      secretKey.set(rawPublicKey(key), PRIVATE_KEY_BYTES)
      return (bytes) => {
        sodium.crypto_sign_detached(SIGNATURE, outsideHeap(bytes), secretKey)
        return SIGNATURE.slice()
      }
    },
    verifying: (publicKey) => {
      const key = new Uint8Array(publicKey)
      return (bytes, signature) =>
        sodium.crypto_sign_verify_detached(signature, outsideHeap(bytes), key)
    },
  }
}

/** Loads libsodium, or returns null. It is optional, and some systems have no build of it. */
function load(): Sodium | null {
  try {
    return requireInstalled('sodium-native') as Sodium
  } catch {
    return null
  }
}
