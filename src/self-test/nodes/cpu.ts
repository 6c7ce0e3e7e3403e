/**
 * Makes cryptography take simulated time. It is most of a PBFT replica's CPU time, so other work is
 * not charged.
 */
import { createHash } from 'node:crypto'
import { equalBytes } from '../../base/bytes.js'
import type { Suite } from '../../consensus/authentication/suite.js'
import { nodeSuite } from '../../crypto/node.js'
import type { Replacements } from '../../tables/simulation/replace.js'
import type { Runtime } from './runtime.js'

/** Approximate durations on one core of a server. A process's `slowdown` multiplies them. */
export const VERIFY_MS = 0.07
export const SIGN_MS = 0.03
const HASH_MS = 0.002
const HASHED_BYTES_PER_MS = 1_000_000

/**
 * Charges each signature, digest and MAC to the process that computes it. Signatures become hashes,
 * which saves real time but lets anybody forge them. Call this before any key is created.
 */
export function simulateCrypto(runtime: Runtime, replacements: Replacements): void {
  const real = { ...nodeSuite }
  const charged = <T>(ms: number, bytes: Uint8Array, result: T): T => {
    runtime.current.compute(ms + bytes.length / HASHED_BYTES_PER_MS)
    return result
  }
  replacements.set(nodeSuite, {
    digest: (bytes) => charged(HASH_MS, bytes, real.digest(bytes)),
    mac: (key, bytes) => charged(HASH_MS, bytes, real.mac(key, bytes)),
    signer: (seed) => {
      const { publicKey, agree } = real.signer(seed)
      return {
        publicKey,
        agree,
        sign: (bytes) => charged(SIGN_MS, bytes, signatureOf(publicKey, bytes)),
      }
    },
    verifier: (key) => {
      const { publicKey } = real.verifier(key)
      return {
        publicKey,
        verify: (bytes, signature) =>
          charged(VERIFY_MS, bytes, equalBytes(signature, signatureOf(publicKey, bytes))),
      }
    },
  } satisfies Suite)
}

function signatureOf(publicKey: Uint8Array, bytes: Uint8Array): Uint8Array {
  return new Uint8Array(createHash('sha512').update(publicKey).update(bytes).digest())
}
