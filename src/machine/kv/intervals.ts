/** Sets of keys as sorted, disjoint intervals. Keys are latin1. */

/** The half-open key range [low, high). */
export interface Interval {
  readonly low: string
  readonly high: string
}

/** Greater than any key, as an interval's `high`. */
export const ABOVE_ALL_KEYS = '\u0100'

/** Returns the same keys in sorted intervals that neither overlap nor touch. Sorts `intervals`. */
export function union(intervals: Interval[]): Interval[] {
  intervals.sort((a, b) => (a.low < b.low ? -1 : a.low > b.low ? 1 : 0))
  const out: Interval[] = []
  for (const next of intervals) {
    const last = out[out.length - 1]
    if (last === undefined || last.high < next.low) out.push(next)
    else if (next.high > last.high) out[out.length - 1] = { low: last.low, high: next.high }
  }
  return out
}

/** Returns the interval that contains the key, or null. `intervals` must come from `union`. */
export function intervalWith(intervals: readonly Interval[], key: string): Interval | null {
  let low = 0
  let high = intervals.length
  while (low < high) {
    const middle = (low + high) >> 1
    if ((intervals[middle] as Interval).low <= key) low = middle + 1
    else high = middle
  }
  const found = intervals[low - 1]
  return found !== undefined && key < found.high ? found : null
}
