/** The stored value of a job (docs/internals/tables-format.md). */
import { queueOf, runningOf } from './paths.js'
import { dateOf } from './timers.js'
import { membersOf } from './values.js'

export interface StoredJob {
  readonly due?: string | undefined
  readonly data?: unknown
  readonly attempts?: number
  readonly error?: string
  /** Of a dead job: when it failed, and where. */
  readonly failed?: string
  readonly stack?: string | undefined
  /** The token of the worker that has it until `due`. */
  readonly claim?: string | undefined
  /** So many claims in a row have run out. */
  readonly lost?: number | undefined
  /** Its worker was closed, so it is not to blame if this claim runs out. */
  readonly cutOff?: true
  /** It has replaced a job that runs with this claim, and wants to start `at` that time. */
  readonly behind?: { readonly claim: string; readonly until: string; readonly at: string }
}

export const jobOf = (text: string | undefined): StoredJob => membersOf(text) as StoredJob

/** The time has to be the first property. */
export const textOf = ({ due, ...rest }: StoredJob): string => JSON.stringify({ due, ...rest })

/** Returns the token of the claim that the job has, or waits for. */
export const holderOf = ({ claim, behind }: StoredJob): string | undefined => claim ?? behind?.claim

/** Returns the key by which a job with a claim is counted as running: a copy of its timer. */
export function runningMarkOf(path: string, text: string | undefined): string | undefined {
  if (!text?.startsWith('{"due":') || !text.includes('"claim":')) return undefined
  const { claim, due } = jobOf(text)
  return claim === undefined ? undefined : `${runningOf(queueOf(path))}/${due}/${path}`
}

/** Returns the job with a claim that lasts until this time. */
export function renewed(job: StoredJob, time: number): StoredJob {
  const until = dateOf(time)
  if (job.behind === undefined) return { ...job, due: until }
  return { ...job, due: later(until, job.behind.at), behind: { ...job.behind, until } }
}

/** A job that replaces one that runs is not due before that handler has ended, or lost its claim. */
export function replacing(before: string | undefined, text: string): string {
  if (!before?.includes('"claim":')) return text
  const [old, job] = [jobOf(before), jobOf(text)]
  const [claim, until, at] = [holderOf(old), old.behind?.until ?? old.due, job.due]
  if (claim === undefined || until === undefined || at === undefined) return text
  return textOf({ ...job, due: later(until, at), behind: { claim, until, at } })
}

const later = (a: string, b: string): string => (a > b ? a : b)
