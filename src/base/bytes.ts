/** Functions for Uint8Array, for the platform-independent code that cannot use Buffer. */

export const EMPTY: Uint8Array = new Uint8Array(0)

/** A range of a byte array. It is much cheaper to create than a `subarray` view. */
export interface Span {
  readonly bytes: Uint8Array
  readonly from: number
  readonly to: number
}

export function spanOf(bytes: Uint8Array): Span {
  return { bytes, from: 0, to: bytes.length }
}

const { set } = Uint8Array.prototype

/**
 * `out.set(bytes, at)` for the hot path. Node 20 looks up a typed array's method on every call,
 * even in optimized code.
 */
export function setBytes(out: Uint8Array, at: number, bytes: Uint8Array): void {
  set.call(out, bytes, at)
}

/** Reads 32 bits, big-endian. */
export function int32At(bytes: Uint8Array, at: number): number {
  return (
    ((bytes[at] as number) << 24) |
    ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) |
    (bytes[at + 3] as number)
  )
}

export function concat(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0
  for (const part of parts) length += part.length
  const out = new Uint8Array(length)
  let at = 0
  for (const part of parts) {
    out.set(part, at)
    at += part.length
  }
  return out
}

/** V8 keeps arrays up to this length inside its heap. */
export const IN_HEAP_BYTES_MAX = 64

/** Returns a read-only suffix. A short array is copied, which is cheaper than a view. */
export function suffixOf(bytes: Uint8Array, from: number): Uint8Array {
  if (bytes.length > IN_HEAP_BYTES_MAX || bytes.constructor !== Uint8Array)
    return bytes.subarray(from)
  const rest = new Uint8Array(Math.max(0, bytes.length - from))
  for (let i = 0; i < rest.length; i++) rest[i] = bytes[from + i] as number
  return rest
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

/**
 * Returns bytes that are safe to retain. They are copied if they are less than half of their
 * buffer, because a view would keep the whole buffer alive.
 */
export function copyBytes(bytes: Uint8Array): Uint8Array {
  return 2 * bytes.length < bytes.buffer.byteLength ? new Uint8Array(bytes) : bytes
}

/** Compares bytewise, as etcd orders keys. Returns a negative number, zero or a positive one. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length)
  for (let i = 0; i < shared; i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0)
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

const HEX: readonly string[] = Array.from({ length: 256 }, (_, byte) =>
  byte.toString(16).padStart(2, '0'),
)

export function toHex(bytes: Uint8Array): string {
  return toHexBetween(bytes, 0, bytes.length)
}

export function toHexBetween(bytes: Uint8Array, from: number, to: number): string {
  let out = ''
  let at = from
  // Append four bytes at a time, since V8 keeps long concatenations as ropes.
  for (; at + 4 <= to; at += 4) out += hexOf(bytes, at) + hexOf(bytes, at + 2)
  for (; at < to; at++) out += HEX[bytes[at] ?? 0]
  return out
}

function hexOf(bytes: Uint8Array, at: number): string {
  return `${HEX[bytes[at] ?? 0]}${HEX[bytes[at + 1] ?? 0]}`
}

/** Decodes hex, or returns null if the text is not hex of whole bytes. */
export function fromHex(text: string): Uint8Array | null {
  const out = new Uint8Array(text.length >> 1)
  return writeHex(out, 0, text) ? out : null
}

/** Writes 64 bits, little-endian. The number is a non-negative safe integer. */
export function setUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % 0x1_0000_0000, true)
  view.setUint32(at + 4, Math.floor(value / 0x1_0000_0000), true)
}

/**
 * Reads 64 bits, little-endian. It avoids the multiplication if possible: V8 would make the result
 * and every derived index a double, and deoptimize all code that uses one.
 */
export function getUint64(view: DataView, at: number): number {
  const [low, high] = [view.getUint32(at, true), view.getUint32(at + 4, true)]
  return high === 0 ? low : low + high * 0x1_0000_0000
}

/** Decodes hex into `out`, which must have space at `at`. Returns false for invalid hex. */
export function writeHex(out: Uint8Array, at: number, text: string): boolean {
  const { length } = text
  if (length % 2 !== 0) return false
  for (let i = 0; i < length; i += 2) {
    const byte = (nibble(text.charCodeAt(i)) << 4) | nibble(text.charCodeAt(i + 1))
    if (byte < 0) return false
    out[at++] = byte
  }
  return true
}

/** Returns the value of a hex digit, or -1. */
function nibble(code: number): number {
  if (code >= 0x30 && code <= 0x39) return code - 0x30
  const letter = code | 0x20
  return letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : -1
}
