/**
 * Converts between bytes and strings whose code units are bytes (0 to 255). JavaScript compares
 * such strings bytewise, and they can be keys of a map.
 */

const make = String.fromCharCode

/** Length of a digest and of a key. */
const DIGEST_BYTES = 32
/** From this length on, decode with one `apply` call: twice as slow, but yields a flat string. */
const WHOLE_MIN = 32
/** Maximum number of arguments in one call. */
const SLICE = 4096

/**
 * Returns the bytes from `from` to `to` as code units. V8 would keep a string joined byte by byte
 * as a rope, which takes ten times the memory and slows down the garbage collector.
 */
export function latin1Decode(bytes: Uint8Array, from = 0, to = bytes.length): string {
  if (to - from === DIGEST_BYTES) return digestText(bytes, from)
  if (to - from >= WHOLE_MIN) return longText(bytes, from, to)
  let out = ''
  let at = from
  if (at + 16 <= to) {
    out += sixteen(bytes, at)
    at += 16
  }
  if (at + 8 <= to) {
    out += eight(bytes, at)
    at += 8
  }
  if (at === to) return out
  // The rest can be appended byte by byte: V8 flattens such short concatenations at once.
  let rest = ''
  for (; at < to; at++) rest += make(bytes[at] as number)
  return out + rest
}

export function latin1Encode(text: string): Uint8Array {
  const out = new Uint8Array(text.length)
  for (let i = 0; i < text.length; i++) out[i] = text.charCodeAt(i)
  return out
}

/** Decodes a 32-byte digest. It is unrolled because a node decodes about six per command. */
function digestText(b: Uint8Array, i: number): string {
  return make(
    b[i] as number,
    b[i + 1] as number,
    b[i + 2] as number,
    b[i + 3] as number,
    b[i + 4] as number,
    b[i + 5] as number,
    b[i + 6] as number,
    b[i + 7] as number,
    b[i + 8] as number,
    b[i + 9] as number,
    b[i + 10] as number,
    b[i + 11] as number,
    b[i + 12] as number,
    b[i + 13] as number,
    b[i + 14] as number,
    b[i + 15] as number,
    b[i + 16] as number,
    b[i + 17] as number,
    b[i + 18] as number,
    b[i + 19] as number,
    b[i + 20] as number,
    b[i + 21] as number,
    b[i + 22] as number,
    b[i + 23] as number,
    b[i + 24] as number,
    b[i + 25] as number,
    b[i + 26] as number,
    b[i + 27] as number,
    b[i + 28] as number,
    b[i + 29] as number,
    b[i + 30] as number,
    b[i + 31] as number,
  )
}

function sixteen(b: Uint8Array, i: number): string {
  return make(
    b[i] as number,
    b[i + 1] as number,
    b[i + 2] as number,
    b[i + 3] as number,
    b[i + 4] as number,
    b[i + 5] as number,
    b[i + 6] as number,
    b[i + 7] as number,
    b[i + 8] as number,
    b[i + 9] as number,
    b[i + 10] as number,
    b[i + 11] as number,
    b[i + 12] as number,
    b[i + 13] as number,
    b[i + 14] as number,
    b[i + 15] as number,
  )
}

function eight(b: Uint8Array, i: number): string {
  return make(
    b[i] as number,
    b[i + 1] as number,
    b[i + 2] as number,
    b[i + 3] as number,
    b[i + 4] as number,
    b[i + 5] as number,
    b[i + 6] as number,
    b[i + 7] as number,
  )
}

function longText(bytes: Uint8Array, from: number, to: number): string {
  let out = ''
  for (let at = from; at < to; at += SLICE) {
    const slice = bytes.subarray(at, Math.min(at + SLICE, to))
    out += make.apply(null, slice as unknown as number[])
  }
  return out
}
