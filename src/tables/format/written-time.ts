/** Parses the times that users type: in flags, options, edited rows and imports. */
import { durationMs } from '../../base/duration.js'

/** The maximum input length, since the patterns would be slow on a long run of spaces. */
const LENGTH_MAX = 100
const DAY = String.raw`(?:((?:[+-]\d\d)?\d{4})[-/](\d\d?)[-/](\d\d?)|(today|yesterday))`
const CLOCK = String.raw`(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?`
const ZONE = String.raw`(?:utc|gmt)?\s*(?:([+-])(\d\d):?(\d\d)?)?(?:\s*utc)?|z`
const TIME = new RegExp(String.raw`^${DAY}?(?:(?:^|t|,?\s+)${CLOCK})?\s*(${ZONE})$`)

/** How to interpret a time without a zone. */
type Unzoned = 'local' | 'utc' | 'refused'

/**
 * Returns ms since 1970, or null. It accepts `2030-01-01T12:00Z`, `2030-01-01 12:00:05 +02:00`,
 * `yesterday 18:00`, `14:05`, `10m ago`, and seconds or ms since 1970. If `now` is NaN, relative
 * times are rejected.
 */
export function parseTime(given: string, now: number, unzoned: Unzoned = 'local'): number | null {
  const ms = new Date(timeIn(given, now, unzoned) ?? Number.NaN).getTime()
  return Number.isNaN(ms) ? null : ms
}

function timeIn(given: string, now: number, unzoned: Unzoned): number | null {
  if (given.length > LENGTH_MAX) return null
  const text = given.trim().toLowerCase()
  if (text === 'now') return now
  const [, before, ago] = /^(?:-(.+)|(.+) ago)$/.exec(text) ?? []
  const agoMs = durationMs(before ?? ago ?? '')
  if (agoMs !== null) return now - Math.round(agoMs)
  if (/^@?\d{10}(\.\d+)?$/.test(text)) return Math.round(1_000 * Number(text.replace('@', '')))
  if (/^\d{13}$/.test(text)) return Number(text)
  // The formats of `date -u`, `toUTCString` and `toString`. Other zone names are ambiguous.
  if (/^[a-z]{3},? .*\d:\d\d:\d\d (utc \d{4}|gmt([+-]\d{4}( \(.*\))?)?)$/.test(text))
    return Date.parse(given)
  return calendarTime(text, now, unzoned)
}

function calendarTime(text: string, now: number, unzoned: Unzoned): number | null {
  const [, year, month, day, word, hour, minute = 0, second = 0, part = '', zone, ...offset] =
    TIME.exec(text) ?? []
  if (year === undefined && hour === undefined) return null
  const [sign, offsetHours = 0, offsetMinutes = 0] = offset
  if ((!zone && unzoned === 'refused') || +offsetHours > 23 || +offsetMinutes > 59) return null
  const fixedMs = (sign === '-' ? -60_000 : 60_000) * (60 * +offsetHours + +offsetMinutes)
  const offsetAt = (ms: number) =>
    zone || unzoned === 'utc' ? fixedMs : -60_000 * new Date(ms).getTimezoneOffset()
  const today = Math.floor((now + offsetAt(now)) / 86_400_000) - (word === 'yesterday' ? 1 : 0)
  const midnight =
    year === undefined
      ? today * 86_400_000
      : new Date(0).setUTCFullYear(+year, Number(month) - 1, Number(day))
  const isDay = year === undefined || new Date(midnight).getUTCMonth() === Number(month) - 1
  const seconds = 3_600 * Number(hour ?? 0) + 60 * +minute + +second
  // ISO 8601 allows 24:00 for the end of a date.
  const isClock = seconds < 86_400 || (seconds + +part === 86_400 && year !== undefined)
  if (!isDay || !isClock || +minute > 59 || +second > 59) return null
  const shown = midnight + 1_000 * seconds + Number(part.padEnd(3, '0').slice(0, 3))
  // When daylight saving time ends, one hour occurs twice. Use the first occurrence.
  const instants = [-86_400_000, 86_400_000].map((ms) => shown - offsetAt(shown + ms))
  return instants.find((ms) => ms + offsetAt(ms) === shown) ?? null
}
