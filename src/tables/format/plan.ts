/**
 * Cron schedules. A cron job is a single job whose data is its schedule, and which is rescheduled
 * after each run. Runs therefore never overlap, and all instances follow the stored pattern.
 */
import { inspect } from 'node:util'
import { Cron, CronPattern } from 'croner'
import { messageOf, TablesError } from '../api/errors.js'
import type { StoredJob } from './jobs.js'
import { CRONS, folderOf } from './paths.js'
import { dateOf } from './timers.js'

const DAY_MS = 86_400_000
const YEAR_MS = 365 * DAY_MS

export interface CronPatternInZone {
  readonly pattern: string
  readonly timezone: string
}

export interface CronSchedule extends CronPatternInZone {
  /** The scheduled time of the last run that started. */
  readonly last?: string | undefined
  /** The next scheduled time after `last`, if there is one. */
  readonly next?: string | undefined
}

export const cronScheduleOf = ({ data }: StoredJob): CronSchedule => Object(data)

export function checkPattern(name: string, { pattern, timezone }: CronPatternInZone): void {
  const invalid = (message: string) =>
    new TablesError('Invalid', message, { table: CRONS, key: name })
  try {
    // Validate with `CronPattern`, because `Cron` would parse a string with a colon as a date.
    new CronPattern(pattern)
  } catch (error) {
    const why = messageOf(error).replace('CronPattern: ', '')
    throw invalid(`the pattern ${inspect(pattern)} is invalid: ${why}`)
  }
  try {
    new Intl.DateTimeFormat('en', { timeZone: timezone })
  } catch {
    throw invalid(`the time zone ${inspect(timezone)} is unknown: use a name like Europe/Paris`)
  }
  if (nextCronTime({ pattern, timezone }, 0) === undefined)
    throw invalid(`the pattern ${inspect(pattern)} matches no date`)
}

/** Returns the cron job with a new pattern from `time` on. A run that is due or started is kept. */
export function withCronPattern(
  job: StoredJob,
  pattern: CronPatternInZone,
  time: number,
  now: number,
): StoredJob {
  const { last, next: before } = cronScheduleOf(job)
  // Never schedule before the last run, which an instance with a faster clock may have started.
  const from = Math.max(time, Date.parse(last ?? '') || 0)
  const next = before !== undefined && before <= dateOf(now) ? before : nextCronTime(pattern, from)
  const data = { ...pattern, last, next }
  if (job.attempts === undefined) return { due: next, data }
  const isInTheWay = job.claim === undefined && next !== undefined && next < (job.due ?? '')
  return { ...job, due: isInTheWay ? next : job.due, data }
}

/** Advances a cron job's schedule when a run starts. One run covers all missed times. */
export function advanceCronSchedule(path: string, job: StoredJob, now: number): StoredJob {
  if (!isCron(path) || job.attempts !== undefined) return job
  const { pattern, timezone, next: first = '' } = cronScheduleOf(job)
  // Croner searches backwards from one second before the given time.
  const [latest] = new Cron(pattern, { timezone }).previousRuns(1, new Date(now + 1_000))
  let time = Math.max(Date.parse(first), latest?.getTime() ?? 0)
  let next = nextCronTime({ pattern, timezone }, time)
  // The backward search misses a time that the clock skips before midnight.
  if (next !== undefined && Date.parse(next) <= now) {
    time = Date.parse(next)
    next = nextCronTime({ pattern, timezone }, time)
  }
  return { ...job, data: { pattern, timezone, last: dateOf(time), next } }
}

/** Returns the successor of a completed job: the next run for a cron job, otherwise undefined. */
export function nextRunOf(path: string, job: StoredJob): StoredJob | undefined {
  return isCron(path) ? { due: cronScheduleOf(job).next, data: job.data } : undefined
}

const isCron = (path: string): boolean => folderOf(path) === CRONS

export function nextCronTime(schedule: CronPatternInZone, time: number): string | undefined {
  const found = clockChangeOverNextRun(schedule, time) ?? nextMatch(schedule, time)
  return found?.toISOString()
}

/**
 * If the clock skips the next time of a pattern with one time per day, returns when it does so.
 * Croner omits that run if the skipped hour ends at midnight, as in America/Nuuk.
 */
function clockChangeOverNextRun(
  { pattern, timezone }: CronPatternInZone,
  time: number,
): Date | undefined {
  if (timezone === 'UTC' || !new CronPattern(pattern).isFixedTime) return undefined
  const format = new Intl.DateTimeFormat('en', { timeZone: timezone, timeZoneName: 'longOffset' })
  const offsetMsAt = (at: number): number => {
    const [, sign, hours = 0, minutes = 0] = /GMT([+-])(\d\d):(\d\d)/.exec(format.format(at)) ?? []
    return (sign === '-' ? -60_000 : 60_000) * (60 * Number(hours) + Number(minutes))
  }
  // UTC skips no times, so a search in it finds the local time even if that does not exist.
  const local = nextMatch({ pattern, timezone: 'UTC' }, time + offsetMsAt(time))?.getTime()
  if (local === undefined) return undefined
  const [before, after] = [offsetMsAt(local - DAY_MS), offsetMsAt(local + DAY_MS)]
  let [early, late] = [local - after, local - before]
  if (after <= before || offsetMsAt(early) !== before || offsetMsAt(late) !== after)
    return undefined
  while (late - early > 1) {
    const middle = Math.floor((early + late) / 2)
    if (offsetMsAt(middle) === before) early = middle
    else late = middle
  }
  return new Date(late)
}

function nextMatch({ pattern, timezone }: CronPatternInZone, time: number): Date | undefined {
  const cron = new Cron(pattern, { timezone })
  const found = cron.nextRun(new Date(time))
  if (found === null) return undefined
  // Croner 11 treats 31 February as 3 March and skips the days between, so retry from 1 March.
  const march = Number(new Cron('0 0 1 3 *', { timezone }).nextRun(new Date(+found - YEAR_MS)))
  const isPassed = time < march && march <= +found
  return (isPassed && cron.nextRun(new Date(march - 1))) || found
}
