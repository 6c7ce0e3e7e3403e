/** The stored value of a job (docs/internals/tables-format.md). */
import type { Schema } from '../api/api.js'
import type { Place } from '../api/errors.js'
import { cloneOf, copyOf, withDates } from './json.js'
import { queueOf, runningOf } from './paths.js'
import { dateOf } from './timers.js'
import { membersOf, type Storable, storableOf } from './values.js'

/** Larger data would not fit into a commit twice. */
const DATED_BYTES_MAX = 500_000

export interface StoredJob {
  readonly due?: string | undefined
  readonly data?: unknown
  /** Takes the place of `data`, which then lacks the defaults that are dates. */
  readonly dated?: unknown
  /** The steps that lead to each Date. */
  readonly dates?: unknown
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

/** Returns the members that a job keeps in each of its states. */
export const payloadOf = ({ data, dated, dates }: StoredJob): StoredJob => ({ data, dated, dates })

export const dataOf = ({ data, dated, dates }: StoredJob): unknown =>
  dates === undefined ? data : withDates(cloneOf(dated ?? data), dates)

/**
 * Returns the members for the data of a new job, as JSON without its braces. A worker of 0.5.0 reads and keeps only
 * `data`. So that has no Date unless the program has passed one, or `z.date()` would reject a default there.
 */
export function encode(
  value: unknown,
  schema: Schema<unknown> | undefined,
  place: Place,
): { readonly members: string; readonly unstored: Storable['unstored'] } {
  const withItsDates = (start: string, { json, dates, unstored }: Storable) => ({
    members: `${start}:${json},"dates":${JSON.stringify(dates)}`,
    unstored,
  })
  let plain: Storable
  try {
    plain = storableOf(value, schema, false, place)
  } catch {
    return withItsDates('"data"', storableOf(value, schema, true, place))
  }
  const { json, unstored } = plain
  if (unstored?.length && Buffer.byteLength(json) <= DATED_BYTES_MAX) {
    const dated = storableOf(copyOf(plain), schema, true, place)
    if (dated.dates.length > 0) return withItsDates(`"data":${json},"dated"`, dated)
  }
  return { members: `"data":${json}`, unstored }
}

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
