/** What the inspector shows of tables. All of it can be sent as JSON, where a Date becomes its ISO string. */
import type { CallOptions, Key, Range, ReadOptions } from '../api/api.js'
import type { StoredIndex } from '../api/index-api.js'
import type { JobCounts, ListedCron } from '../api/job-api.js'

/** All of one revision. Each list is in the order of the names. */
export interface Overview {
  readonly revision: number
  /** `rows` includes those that have expired and are not deleted yet. */
  readonly tables: readonly { readonly name: string; readonly rows: number }[]
  readonly queues: readonly QueueSummary[]
  /** Tables or queues from which all was deleted. The store does not say which of the two. */
  readonly empty: readonly string[]
  readonly indexes: readonly StoredIndex[]
  readonly crons: readonly ListedCron[]
  /** The timers of expiry that are due, and the time of the first. A program that runs deletes their rows. */
  readonly overdue: { readonly timers: number; readonly since?: Date }
}

export interface QueueSummary extends JobCounts {
  readonly name: string
  /** Since when the first of the waiting jobs is due. */
  readonly oldestDueAt?: Date
}

/** The steps that lead to each Date of a row, such as `[['createdAt']]`. */
export type DatePlaces = readonly (readonly (string | number)[])[]

export interface ShownRow {
  readonly key: Key
  /** As stored: a Date is its ISO string. It is absent if there is `text`. */
  readonly row?: unknown
  readonly dates?: DatePlaces
  readonly expires?: string
  /** What another tool has stored in the place of a row. */
  readonly text?: string
  /** The revision that wrote it. */
  readonly revision: number
}

/** The bounds are keys, or with `index` the values of its first fields. */
export interface RowQuery extends Range<unknown>, ReadOptions {
  readonly index?: string | undefined
  /** The `next` of the previous page. */
  readonly after?: string | undefined
  /** Default 100, and at most 1,000. */
  readonly limit?: number | undefined
  readonly reverse?: boolean | undefined
}

/** It leaves out expired rows and ends after some megabytes. So it may be short, or empty, and have a `next`. */
export interface RowPage {
  readonly rows: readonly ShownRow[]
  /** It is safe in a URL. */
  readonly next?: string
  /** How many rows the whole range has. */
  readonly count: number
}

export interface RowEdit {
  readonly row: unknown
  /** Default: the places that had a Date before, and still have the ISO string of one. */
  readonly dates?: DatePlaces | undefined
  /** Places that become a Date besides those. */
  readonly addedDates?: DatePlaces | undefined
  /** An ISO string, or null for never. Default: as before. */
  readonly expires?: string | null | undefined
}

export interface EditOptions extends CallOptions {
  /** The edit fails as `RowChanged` unless the row has this revision. 0: there must be no row. */
  readonly ifRevision?: number | undefined
}

/** `timeoutMs` is for each batch. */
export interface BatchOptions extends CallOptions {
  /** It ends after so many jobs. Default: all. */
  readonly limit?: number | undefined
  /** Receives the number of jobs so far. */
  readonly onProgress?: ((done: number) => void) | undefined
}
