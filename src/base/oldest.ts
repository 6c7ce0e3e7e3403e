/**
 * Evicts the oldest entries of a bounded Map or Set. Engines leave a hole for each deleted entry,
 * and must skip all holes to find the oldest one. Evicting one entry per insertion would thus cost
 * a scan of the map (22 µs with 65,536 entries), so entries are evicted in bulk.
 */

/** One in this many entries is evicted when the limit is exceeded. */
const SHARE = 8
/** A map with a lower limit than this evicts one entry at a time, as its scan is cheap. */
const LARGE = 1_024

/** Keeps at most `max` entries. Drops the oldest, or the oldest eighth of a large map. */
export function keepNewest<K>(
  of: { readonly size: number; keys(): Iterable<K>; delete(key: K): boolean },
  max: number,
): void {
  if (of.size <= max) return
  const kept = max < LARGE ? max : max - Math.floor(max / SHARE)
  for (const oldest of of.keys()) {
    if (of.size <= kept) return
    of.delete(oldest)
  }
}
