/** Parses durations, in Go's syntax as in etcd's flags, or with spelled-out units. */

const UNITS_MS: readonly (readonly [RegExp, number])[] = [
  [/^ns$/, 1e-6],
  [/^[uµμ]s$/, 1e-3],
  [/^ms$/, 1],
  [/^(s|secs?|seconds?)$/, 1_000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, 86_400_000],
  [/^(w|weeks?)$/, 604_800_000],
]
const PART = /(\d+(?:\.\d*)?|\.\d+)\s*([a-zµμ]+)\s*/gy

/** Converts `300ms`, `1h30m`, `7d` or `10 minutes` to ms, with fractions. Returns null for other text. */
export function durationMs(given: string): number | null {
  const text = given.trim().replace(/^\+/, '')
  if (text === '0') return 0
  const parts = [...text.matchAll(PART)]
  if (text === '' || parts.map(([part]) => part).join('') !== text) return null
  const ms = parts.reduce(
    (sum, [, count, unit = '']) =>
      sum + Number(count) * (UNITS_MS.find(([names]) => names.test(unit))?.[1] ?? Number.NaN),
    0,
  )
  return Number.isNaN(ms) ? null : ms
}
