/** The inspector's types. All can be sent as JSON, where a Date becomes its ISO string. */
import type { CallOptions, Key, Range, ReadOptions } from '../api/api.js'
import type { StoredIndex } from '../api/index-api.js'
import type { JobCounts, ListedCron } from '../api/job-api.js'

/** A summary of the store at one revision. Each list is sorted by name. */
export interface Overview {
  readonly revision: number
  /** `rows` includes expired rows that are not deleted yet. */
  readonly tables: readonly { readonly name: string; readonly rows: number }[]
  readonly queues: readonly QueueSummary[]
  /** The names of emptied tables or queues. The store does not record which kind each was. */
  readonly empty: readonly string[]
  readonly indexes: readonly StoredIndex[]
  readonly crons: readonly ListedCron[]
  /** How many rows await deletion after their expiry, and since when. Applications delete them. */
  readonly overdue: { readonly timers: number; readonly since?: Date }
}

export interface QueueSummary extends JobCounts {
  readonly name: string
  /** The due time of the oldest waiting job. */
  readonly oldestDueAt?: Date
}

/** The path to each Date in a row, such as `[['createdAt']]`. */
export type DatePaths = readonly (readonly (string | number)[])[]

export interface RawRow {
  readonly key: Key
  /** The row as stored, with Dates as ISO strings. Absent if `text` is present. */
  readonly row?: unknown
  readonly dates?: DatePaths
  readonly expires?: string
  /** The raw value, if another tool has stored something that is not a row. */
  readonly text?: string
  /** The row's mod revision. */
  readonly revision: number
}

/** The bounds apply to keys or, if `index` is given, to the values of the index's first fields. */
export interface RowQuery extends Range<unknown>, ReadOptions {
  readonly index?: string | undefined
  /** The `next` of the previous page. */
  readonly after?: string | undefined
  /** Default 100, and at most 1,000. */
  readonly limit?: number | undefined
  readonly reverse?: boolean | undefined
}

/** A page omits expired rows and is limited in bytes, so even an empty one may have a `next`. */
export interface RowPage {
  readonly rows: readonly RawRow[]
  /** A URL-safe cursor for the next page. */
  readonly next?: string
  /** How many rows the whole range has. */
  readonly count: number
}

export interface RowEdit {
  readonly row: unknown
  /** The paths of Dates. Default: those that held a Date before and still hold a date string. */
  readonly dates?: DatePaths | undefined
  /** Paths to convert to Dates in addition to `dates`. */
  readonly addedDates?: DatePaths | undefined
  /** An ISO string, or null for never. Default: as before. */
  readonly expires?: string | null | undefined
}

export interface EditOptions extends CallOptions {
  /** The edit fails as `RowChanged` unless the row has this revision. 0: there must be no row. */
  readonly ifRevision?: number | undefined
}

/** `timeoutMs` applies to each batch. */
export interface BatchOptions extends CallOptions {
  /** The maximum number of jobs to process. Default: no limit. */
  readonly limit?: number | undefined
  /** Receives the number of jobs processed so far. */
  readonly onProgress?: ((done: number) => void) | undefined
}
