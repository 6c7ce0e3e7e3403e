/**
 * Puts the clocks of a trace on one timeline. Each message arrives after it was sent, which bounds
 * the offset between two clocks. The calls that read the trace bound it from both sides, and use no
 * link between nodes. So a link that is slow in one direction does not look half as slow in both.
 */

const ROUNDING_MS = 1e-6

/** A message between two clocks, given by their indices. Each time is on its own clock. */
export interface Passage {
  readonly from: number
  readonly sentMs: number
  readonly to: number
  readonly arrivedMs: number
}

export interface Offset {
  /** To be added to the times of the clock. */
  readonly ms: number
  readonly errorMs: number
}

/**
 * Returns each clock's offset from the first. `guessesMs` come from the wall clocks, and each is
 * used if the bounds allow it. A message that contradicts earlier ones is ignored.
 */
export function offsetsOf(guessesMs: readonly number[], passages: readonly Passage[]): Offset[] {
  const n = guessesMs.length
  const bounds = new Float64Array(n * n).fill(Number.POSITIVE_INFINITY)
  /** The most by which the offset of `a` can exceed that of `b`. */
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
