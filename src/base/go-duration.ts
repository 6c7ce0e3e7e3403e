/** Durations as Go writes them, in etcd's flags and in its log. */

const UNITS_MS: Readonly<Record<string, number>> = {
  ...{ ns: 1e-6, us: 1e-3, µs: 1e-3, μs: 1e-3 },
  ...{ ms: 1, s: 1_000, m: 60_000, h: 3_600_000 },
}
const PART = /([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h)/gy

/** Converts `300ms`, `1µs` or `1m30s` to ms. Returns null for other text. */
export function parseGoDuration(given: string): number | null {
  const text = given.replace(/^\+/, '')
  if (text === '0') return 0
  const parts = [...text.matchAll(PART)]
  if (text === '' || parts.map(([part]) => part).join('') !== text) return null
  return parts.reduce((sum, [, count, unit = '']) => sum + Number(count) * (UNITS_MS[unit] ?? 0), 0)
}

/** Returns `250µs`, `12.5ms`, `1.2s` or `1h0m5s`, exact to a microsecond. */
export function goDuration(ms: number): string {
  const micros = Math.round(ms * 1_000)
  if (micros === 0) return '0s'
  if (micros < 1_000) return `${micros}µs`
  if (micros < 1_000_000) return `${micros / 1_000}ms`
  const minutes = Math.floor(micros / 60_000_000)
  const seconds = `${(micros % 60_000_000) / 1_000_000}s`
  if (minutes === 0) return seconds
  return `${minutes < 60 ? '' : `${Math.floor(minutes / 60)}h`}${minutes % 60}m${seconds}`
}
