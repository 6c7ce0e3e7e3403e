import { durationMs } from '../../base/duration.js'

export const DAY_MS = 24 * 3_600_000

export const RETENTION_MS_MAX = 10_000 * 3_600_000

/**
 * Converts `5s`, `1.5m`, `7d` or `1h0m0s` to ms. Returns null if the text is not a positive
 * duration, or is above the maximum.
 */
export function parseDuration(text: string, msMax = DAY_MS): number | null {
  const ms = durationMs(text) ?? 0
  return ms >= 1 && ms <= msMax ? Math.round(ms) : null
}
