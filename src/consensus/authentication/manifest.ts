/**
 * Batch signing of requests. A manifest is a signed list of request digests. Each request carries
 * the manifest and its own position in it, so it can be verified alone, and one signature check
 * covers the whole list. Consecutive requests that share a manifest encode it only once.
 */
import { assert } from '../../base/assert.js'
import { concat } from '../../base/bytes.js'
import { utf8Encode } from '../../base/utf8.js'
import { SIGNATURE_BYTES, type Signer, type Suite } from './suite.js'

const DIGEST_BYTES = 32
/** Maximum requests under one signature. A request that is sent alone still carries all digests. */
export const MANIFEST_REQUESTS_MAX = 128
/** Signing prefixes, which separate one request from a list, and both from other signed data. */
const ONE_CONTEXT = utf8Encode('quorate-pbft-signed-request-1')
const LIST_CONTEXT = utf8Encode('quorate-pbft-signed-requests-1')

/** Returns the signature followed by the digests. A single request's digest is omitted. */
export function makeManifest(
  suite: Suite,
  signer: Signer,
  digests: readonly Uint8Array[],
): Uint8Array {
  const [first] = digests
  assert(first !== undefined, 'nothing to sign')
  assert(digests.length <= MANIFEST_REQUESTS_MAX, 'too many under one signature')
  if (digests.length === 1) return signer.sign(concat([ONE_CONTEXT, first]))
  const list = concat(digests)
  return concat([signer.sign(listBytes(suite, list)), list])
}

export function signatureIn(manifest: Uint8Array): Uint8Array {
  return manifest.subarray(0, SIGNATURE_BYTES)
}

/** Returns the bytes that the signature must cover, or null if `digest` is not at `place`. */
export function manifestSignedBytes(
  manifest: Uint8Array,
  of: { readonly suite: Suite; readonly digest: Uint8Array; readonly place: number },
): Uint8Array | null {
  if (!isInManifest(manifest, of)) return null
  return isMultiRequest(manifest)
    ? listBytes(of.suite, manifest.subarray(SIGNATURE_BYTES))
    : concat([ONE_CONTEXT, of.digest])
}

/** Whether the manifest lists `digest` at position `place`. Does not verify the signature. */
export function isInManifest(
  manifest: Uint8Array,
  { digest, place }: { readonly digest: Uint8Array; readonly place: number },
): boolean {
  if (!isMultiRequest(manifest)) return place === 0 && manifest.length === SIGNATURE_BYTES
  const from = SIGNATURE_BYTES + place * DIGEST_BYTES
  if (from >= manifest.length) return false
  for (let i = 0; i < DIGEST_BYTES; i++) if (manifest[from + i] !== digest[i]) return false
  return true
}

/** Whether a manifest covers several requests, judged by its length. */
export function isMultiRequest({ length }: Uint8Array): boolean {
  const listed = (length - SIGNATURE_BYTES) / DIGEST_BYTES
  return Number.isInteger(listed) && listed > 1 && listed <= MANIFEST_REQUESTS_MAX
}

function listBytes(suite: Suite, list: Uint8Array): Uint8Array {
  return concat([LIST_CONTEXT, suite.digest(list)])
}
