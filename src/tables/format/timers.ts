/**
 * Times in the stored format. The value of a job or an expiring row begins with its time. A timer
 * is a key `FOLDER/TIME/PATH`, so that a range read finds everything that is due.
 */
import { dueFolderOf, EXPIRY, queueOf, type Span, startingWith } from './paths.js'

/** The end of the year 9999. Later ISO dates begin with `+`, and would sort first. */
const TIME_MAX = 253_402_300_799_999
const DATE_LENGTH = '1970-01-01T00:00:00.000Z'.length
const TIMED = /^\{"(expires|due)":"([\d:.TZ-]{24})"/

export function dateOf(time: number): string {
  return new Date(Math.min(Math.max(0, Math.ceil(time)), TIME_MAX)).toISOString()
}

export function expiryOf(text: string | undefined): string | undefined {
  return text?.startsWith('{"expires"') ? TIMED.exec(text)?.[2] : undefined
}

export function isExpired(text: string | undefined, now: number): boolean {
  const date = expiryOf(text)
  return date !== undefined && Date.parse(date) <= now
}

/** Returns the timer key for a stored value, if the value has a due time or an expiry time. */
export function timerOf(path: string, text: string | undefined): string | undefined {
  const [, field, date] = TIMED.exec(text ?? '') ?? []
  if (field === undefined) return undefined
  return `${field === 'due' ? dueFolderOf(queueOf(path)) : EXPIRY}/${date}/${path}`
}

export function dueTimers(folder: string, now: number): Span {
  return { from: `${folder}/`, to: `${folder}/${dateOf(now + 1)}` }
}

export function laterTimers(folder: string, now: number): Span {
  return { ...startingWith(`${folder}/`), from: `${folder}/${dateOf(now + 1)}` }
}

export function parseTimer(timer: string): { readonly date: string; readonly path: string } {
  const rest = timer.slice(timer.indexOf('/') + 1)
  return { date: rest.slice(0, DATE_LENGTH), path: rest.slice(DATE_LENGTH + 1) }
}
