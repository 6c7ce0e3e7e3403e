/**
 * Compares keys by their UTF-8 bytes, as stores do. JavaScript's own order places U+10000 and above
 * before U+E000.
 */

export function compareKeys(a: string, b: string): number {
  const length = Math.min(a.length, b.length)
  for (let i = 0; i < length; i++) {
    const difference = rank(a.charCodeAt(i)) - rank(b.charCodeAt(i))
    if (difference !== 0) return difference
  }
  return a.length - b.length
}

/**
 * Whether a key is in a range. `end` is exclusive. If it is empty, or a zero byte as in etcd, the
 * range has no end.
 */
export function isInRange(key: string, start: string, end: string): boolean {
  if (compareKeys(key, start) < 0) return false
  return end === '' || end === '\0' || compareKeys(key, end) < 0
}

/** Ranks surrogates after all other code units. */
function rank(unit: number): number {
  return unit >= 0xd800 && unit < 0xe000 ? unit + 0x2800 : unit
}
