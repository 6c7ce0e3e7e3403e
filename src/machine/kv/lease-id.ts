/** Encodes and compares lease ids, which are int64 values kept as decimal strings. */

/** Returns the length of the id as a varint. */
export function leaseLength(lease: string): number {
  let rest = BigInt.asUintN(64, BigInt(lease))
  let length = 1
  while (rest >= 0x80n) {
    rest >>= 7n
    length++
  }
  return length
}

export function writeLease(out: Uint8Array, from: number, lease: string): number {
  let rest = BigInt.asUintN(64, BigInt(lease))
  let at = from
  while (rest >= 0x80n) {
    out[at++] = Number(rest & 0x7fn) | 0x80
    rest >>= 7n
  }
  out[at++] = Number(rest)
  return at
}

/** Compares two ids as numbers. */
export function compareLeases(a: string, b: string): number {
  const difference = BigInt(a) - BigInt(b)
  return difference < 0n ? -1 : difference > 0n ? 1 : 0
}

/** Whether the text is an int64 in canonical decimal form. */
export function isLeaseId(text: string): boolean {
  return /^(0|-?[1-9][0-9]{0,18})$/.test(text) && BigInt.asIntN(64, BigInt(text)) === BigInt(text)
}
