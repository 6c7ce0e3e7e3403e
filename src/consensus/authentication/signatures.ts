/**
 * A cache of verified signatures, so that each is verified once. The same statement often arrives
 * several times: alone, in certificates, in view changes, and from several peers.
 */
import { latin1Decode } from '../../base/latin1.js'
import { keepNewest } from '../../base/oldest.js'
import { Writer } from '../../base/varint.js'
import { isInManifest, isMultiRequest, manifestSignedBytes, signatureIn } from './manifest.js'
import { readSeal, signedBySeal } from './seals.js'
import type { Suite, Verifier } from './suite.js'

/**
 * Maximum number of remembered valid signatures. The oldest are dropped first. Each takes 32 bytes,
 * and its entry in the map.
 */
export const VERIFIED_MAX = 65_536

export class Signatures {
  readonly #suite: Suite
  readonly #verified = new Set<string>()
  /** Caches the last valid manifest and its signer, as requests signed together arrive together. */
  #manifest: { readonly bytes: Uint8Array; readonly by: Verifier } | null = null
  #verifications = 0
  #remembered = 0

  constructor(suite: Suite) {
    this.#suite = suite
  }

  /** Number of signatures verified since startup, valid or not. */
  get verifications(): number {
    return this.#verifications
  }

  /** Number of cache hits since startup. */
  get remembered(): number {
    return this.#remembered
  }

  /** Verifies a signature. Only valid signatures are cached, so invalid ones cannot evict them. */
  verify(verifier: Verifier, bytes: Uint8Array, signature: Uint8Array): boolean {
    const w = new Writer(128 + bytes.length)
    w.chunk(verifier.publicKey).chunk(signature).raw(bytes)
    const key = latin1Decode(this.#suite.digest(w.finish()))
    if (this.#verified.has(key)) {
      this.#remembered++
      return true
    }
    this.#verifications++
    if (!verifier.verify(bytes, signature)) return false
    this.#verified.add(key)
    keepNewest(this.#verified, VERIFIED_MAX)
    return true
  }

  /** Verifies `bytes`, an encoded Merkle proof (seals.ts), for the item with the hash `leaf`. */
  verifySeal(verifier: Verifier, leaf: Uint8Array, bytes: Uint8Array): boolean {
    const seal = readSeal(bytes)
    if (seal === null) return false
    return this.verify(verifier, signedBySeal(this.#suite.digest, leaf, seal), seal.signature)
  }

  /**
   * Whether the manifest (manifest.ts) lists this request digest at this position, and was signed
   * with the verifier's key.
   */
  verifyListed(
    verifier: Verifier,
    manifest: Uint8Array,
    of: { readonly digest: Uint8Array; readonly place: number },
  ): boolean {
    if (this.#manifest?.bytes === manifest && this.#manifest.by === verifier) {
      if (!isInManifest(manifest, of)) return false
      this.#remembered++
      return true
    }
    const { digest, place } = of
    const signed = manifestSignedBytes(manifest, { suite: this.#suite, digest, place })
    if (signed === null || !this.verify(verifier, signed, signatureIn(manifest))) return false
    if (isMultiRequest(manifest)) this.#manifest = { bytes: manifest, by: verifier }
    return true
  }
}
