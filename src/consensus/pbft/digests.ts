/**
 * Converts digests between bytes and text. All votes for an index have the same few digests, so the
 * texts are interned: maps and comparisons can then match them by identity.
 */
import { toHexBetween } from '../../base/bytes.js'
import type { Reader, Writer } from '../../base/varint.js'
import type { Digest } from './messages.js'

/** The history digest before anything has been executed. */
export const NO_HISTORY: string = '00'.repeat(32)

const DIGEST_BYTES = 32

interface CachedDigest {
  readonly bytes: Uint8Array
  readonly text: Digest
}

/** A direct-mapped cache of digests, indexed by their first byte. */
const KNOWN: (CachedDigest | null)[] = Array.from({ length: 256 }, () => null)

export function digestAt(bytes: Uint8Array, at: number): Digest {
  const place = bytes[at] ?? 0
  const known = KNOWN[place] ?? null
  if (known !== null && isAt(known.bytes, bytes, at)) return known.text
  const own = new Uint8Array(DIGEST_BYTES)
  for (let i = 0; i < DIGEST_BYTES; i++) own[i] = bytes[at + i] ?? 0
  const text = toHexBetween(own, 0, DIGEST_BYTES)
  KNOWN[place] = { bytes: own, text }
  return text
}

/** Reads a 32-byte digest as hex. Fails the reader and returns '' if too few bytes are left. */
export function readDigest(r: Reader): Digest {
  if (r.left < DIGEST_BYTES) r.fail()
  if (!r.ok) return ''
  r.at += DIGEST_BYTES
  return digestAt(r.bytes, r.at - DIGEST_BYTES)
}

export function writeDigest(w: Writer, digest: Digest): void {
  const known = KNOWN[firstByte(digest)] ?? null
  if (known !== null && known.text === digest) w.raw(known.bytes)
  else w.hex(digest, DIGEST_BYTES)
}

function isAt(digest: Uint8Array, bytes: Uint8Array, at: number): boolean {
  for (let i = 0; i < DIGEST_BYTES; i++) if (digest[i] !== bytes[at + i]) return false
  return true
}

/** Returns the first byte, or an arbitrary value if the text is not hex. */
function firstByte(text: string): number {
  return ((nibble(text.charCodeAt(0)) << 4) | nibble(text.charCodeAt(1))) & 0xff
}

/** Returns the value of a lower-case hex digit. */
function nibble(code: number): number {
  return code < 0x40 ? code & 0xf : code - 0x57
}
