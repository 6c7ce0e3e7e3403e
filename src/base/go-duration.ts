/** Durations as Go writes them, for etcd's log. */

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
