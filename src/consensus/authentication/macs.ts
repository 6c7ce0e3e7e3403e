/**
 * MACs with pairwise keys, which two participants derive from each other's public keys
 * (Signer.agree). A MAC proves its sender only to the other participant.
 */
import { utf8Encode } from '../../base/utf8.js'
import { Writer } from '../../base/varint.js'
import { compareNodeIds } from '../ids.js'
import { type SigningRealm, writeRealm } from './realm.js'
import type { Hashing, NamedKey, Signer, Suite } from './suite.js'

/** Half of an HMAC-SHA256, as RFC 2104 allows. */
export const MAC_BYTES = 16

export interface MacOptions extends SigningRealm {
  readonly signer: Signer
  readonly replicas: readonly NamedKey[]
}

/** Sorts the replicas by name, which is the order of their MACs in a MAC vector. */
export function inMacOrder(replicas: readonly NamedKey[]): NamedKey[] {
  return [...replicas].sort((a, b) => compareNodeIds(a.name, b.name))
}

/**
 * Derives the MAC key for messages of this kind from `from` to `to` in this cluster. Returns null
 * if no shared secret can be derived from the other public key.
 */
export function macKey(
  options: MacOptions,
  of: { readonly context: string; readonly from: Uint8Array; readonly to: Uint8Array },
): Uint8Array | null {
  const { suite, signer } = options
  const isOurs = signer.publicKey.every((byte, i) => byte === of.from[i])
  const secret = signer.agree(isOurs ? of.to : of.from)
  if (secret === null) return null
  const w = new Writer(160).chunk(utf8Encode(of.context))
  writeRealm(w, options)
  return suite.mac(secret, w.chunk(of.from).chunk(of.to).finish())
}

export function macOf(hashing: Hashing, key: Uint8Array, bytes: Uint8Array): Uint8Array {
  // Use `slice`: `subarray` would first move the array out of V8's heap, at twenty times the cost.
  return hashing.mac(key, bytes).slice(0, MAC_BYTES)
}

/** True if the MAC at this position of the vector is valid for the bytes. */
export function isMacAt(
  vector: Uint8Array,
  place: number,
  of: { readonly suite: Suite; readonly key: Uint8Array; readonly bytes: Uint8Array },
): boolean {
  const at = place * MAC_BYTES
  if (place < 0 || vector.length < at + MAC_BYTES) return false
  const mac = of.suite.mac(of.key, of.bytes)
  // Compare in constant time.
  let difference = 0
  for (let i = 0; i < MAC_BYTES; i++) difference |= (mac[i] ?? 0) ^ (vector[at + i] ?? 0)
  return difference === 0
}
