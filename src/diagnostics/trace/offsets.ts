/**
 * Puts the clocks of a trace on one timeline. Each message arrives after it was sent, which bounds
 * the offset between two clocks. The client's calls that collect the trace bound each offset from
 * both sides, without using a link between nodes. So a link that is slow in only one direction is
 * shown as such.
 */

const ROUNDING_MS = 1e-6

/** A message with its send and arrival times. `from` and `to` are the indices of the two clocks. */
export interface TimedMessage {
  readonly from: number
  readonly sentMs: number
  readonly to: number
  readonly arrivedMs: number
}

export interface Offset {
  /** The offset to add to this clock's times, to put them on the first clock. */
  readonly ms: number
  readonly errorMs: number
}

/**
 * Returns each clock's offset from the first clock. `guessesMs` are the offsets by the wall clocks,
 * which are used where the messages allow them. A message that contradicts earlier ones is ignored.
 */
export function offsetsOf(
  guessesMs: readonly number[],
  passages: readonly TimedMessage[],
): Offset[] {
  const n = guessesMs.length
  const bounds = new Float64Array(n * n).fill(Number.POSITIVE_INFINITY)
  /** Returns the upper bound of clock `a`'s offset minus clock `b`'s offset. */
  const most = (a: number, b: number) => (a === b ? 0 : (bounds[a * n + b] ?? 0))
  const limit = (from: number, to: number, ms: number): void => {
    if (!(ms < most(from, to)) || ms + most(to, from) < -ROUNDING_MS) return
    for (let a = 0; a < n; a++)
      for (let b = 0; b < n; b++)
        bounds[a * n + b] = Math.min(most(a, b), most(a, from) + ms + most(to, b))
  }
  for (const { from, to, sentMs, arrivedMs } of passages) limit(from, to, arrivedMs - sentMs)
  const ranges = guessesMs.map((guessMs, i) => ({ guessMs, min: -most(0, i), max: most(i, 0) }))
  return ranges.map(({ guessMs, min, max }, i) => {
    const [low, high] = [-most(0, i), most(i, 0)]
    const ms = guessMs >= low && guessMs <= high ? guessMs : (low + high) / 2
    limit(i, 0, ms)
    limit(0, i, -ms)
    return { ms, errorMs: Math.max(ms - min, max - ms) }
  })
}
