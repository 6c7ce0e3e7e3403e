/** Formats rows, jobs and values for a simulation's trace. */
import { inspect } from 'node:util'
import { messageOf } from '../api/errors.js'
import { parseJob } from '../format/jobs.js'
import { CRONS, deadFolderOf, folderOf, tableAndKeyOf } from '../format/paths.js'
import { isExpired } from '../format/timers.js'
import { parseStoredValue } from '../format/values.js'

const SHOWN = {
  depth: 3,
  maxArrayLength: 10,
  maxStringLength: 100,
  breakLength: Infinity,
  compact: true,
}
const DEAD = deadFolderOf('')

export const formatValue = (value: unknown): string =>
  value instanceof Error ? formatError(value) : inspect(value, SHOWN)

export function formatError(error: unknown): string {
  const { kind, name, message } = Object(error)
  return typeof message === 'string' ? `${kind ?? name}: ${message}` : messageOf(error)
}

/** True for a row, job or cron job, and false for a bookkeeping key such as an index entry. */
export function isApplicationKey(path: string): boolean {
  const folder = folderOf(path)
  return !folder.includes('~') || folder === CRONS || folder.endsWith(DEAD)
}

export function rowName(path: string): string {
  const { table, key } = tableAndKeyOf(path)
  return `${table} ${formatValue(key)}`
}

export function jobName(path: string): string {
  const { table = '', key } = tableAndKeyOf(path)
  return table.startsWith(CRONS)
    ? `cron ${key}`
    : `job ${table.replace(DEAD, '')} ${formatValue(key)}`
}

export const isJobText = (text: string | undefined): boolean => text?.startsWith('{"due":') === true

export interface Change {
  readonly text: string
  /** The library made the change automatically, as with expiry. */
  readonly isRoutine: boolean
}

/** Describes a change for the trace. Returns null for noise, such as a worker claiming a job. */
export function changeOf(
  path: string,
  before: string | undefined,
  after: string | undefined,
  now: number,
): Change | null {
  const change = (text: string, isRoutine = false) => ({ text, isRoutine })
  if (folderOf(path).endsWith(DEAD))
    return after === undefined ? null : change(`${jobName(path)} is dead`, true)
  if (isJobText(before) || isJobText(after)) {
    const [old, job] = [parseJob(before), parseJob(after)]
    if (job.claim !== undefined || job.attempts !== undefined) return null
    const isCron = folderOf(path) === CRONS
    if (after === undefined || (isCron && old.claim !== undefined))
      return change(`${jobName(path)} ${old.claim === undefined ? 'is removed' : 'ends'}`)
    return isCron ? null : change(`${jobName(path)} is added with ${formatValue(job.data)}`)
  }
  if (after === undefined)
    return isExpired(before, now)
      ? change(`${rowName(path)} expires`, true)
      : change(`${rowName(path)} is deleted`)
  const { row, expires } = parseStoredValue(after)
  const life =
    expires === undefined ? '' : ` for ${formatSeconds(Date.parse(String(expires)) - now)}`
  return change(`${rowName(path)} = ${formatValue(row)}${life}`)
}

export const formatSeconds = (ms: number): string =>
  ms < 1_000 ? `${Math.round(ms)} ms` : `${Number((ms / 1_000).toFixed(1))} s`
