/** Digests and MACs for servers. Separate from node.ts, to avoid loading the signature code. */
import { createCipheriv, createHmac, hash } from 'node:crypto'
import { latin1Encode } from '../base/latin1.js'
import { BLOCK_BYTES, hashStateAfter, hmacFromStates } from '../base/sha256.js'

/** SHA-256 in one call with a string result: three times faster than a Hash, and no garbage. */
export function digest(bytes: Uint8Array): Uint8Array {
  return latin1Encode(hash('sha256', bytes, 'binary'))
}

/** Caches each key's inner and outer hash state after the first block. */
const STARTS = new WeakMap<Uint8Array, readonly [Int32Array, Int32Array]>()

/**
 * Computes an HMAC (RFC 2104). The key must not change afterwards. A short message, such as a
 * digest, needs only two blocks in JavaScript, which is cheaper than calling into Node.
 */
export function mac(key: Uint8Array, bytes: Uint8Array): Uint8Array {
  if (bytes.length >= BLOCK_BYTES || key.length > BLOCK_BYTES)
    return latin1Encode(createHmac('sha256', key).update(bytes).digest('binary'))
  let starts = STARTS.get(key)
  if (starts === undefined) {
    starts = [hashStateAfter(padded(key, 0x36)), hashStateAfter(padded(key, 0x5c))]
    STARTS.set(key, starts)
  }
  return hmacFromStates(starts[0], starts[1], bytes)
}

/** GMAC: AES-256-GCM without plaintext (NIST SP 800-38D). Never reuse a nonce with a key. */
export function gmac(key: Uint8Array, nonce: Uint8Array, bytes: Uint8Array): Uint8Array {
  const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(bytes)
  cipher.final()
  return cipher.getAuthTag()
}

function padded(key: Uint8Array, pad: number): Uint8Array {
  return new Uint8Array(BLOCK_BYTES).map((_, i) => pad ^ (key[i] ?? 0))
}
