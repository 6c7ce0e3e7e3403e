/**
 * Responses for the dashboard's "Tables" tab. Types only, because the web page imports this file.
 * Keys are in the text form that users type, and times are in ms since 1970.
 */

export type JobState = 'waiting' | 'delayed' | 'running' | 'dead'

/** A summary of one key prefix, for the status line at the top of the page. */
export interface TablesNotice {
  readonly prefix: string
  /** The queues that have dead or waiting jobs. */
  readonly queues: readonly {
    readonly name: string
    readonly dead: number
    readonly waitedMs: number
  }[]
}

export interface TablesAnswer {
  readonly now: number
  /** The revision at which the rows and jobs were counted. */
  readonly revision: number
  readonly tables: readonly TableEntry[]
  readonly queues: readonly QueueEntry[]
  /** The names of empty tables or queues. The store does not record which of the two they are. */
  readonly empty: readonly string[]
  readonly crons: readonly CronEntry[]
}

export interface TableEntry {
  readonly name: string
  readonly rows: number
  readonly indexes: readonly {
    readonly name: string
    readonly on: readonly string[]
    readonly state: string
  }[]
}

export interface QueueEntry extends Readonly<Record<JobState, number>> {
  readonly name: string
  /** When the oldest waiting job became due. */
  readonly oldestDueAt: number | null
}

export interface CronEntry {
  readonly name: string
  readonly pattern: string
  readonly timezone: string
  readonly nextAt: number | null
  readonly lastAt: number | null
  readonly isRunning: boolean
  readonly failure: (Failure & { readonly at: number | null }) | null
}

export interface Failure {
  readonly error: string
  /** The error's stack trace, or empty if there is none. */
  readonly stack: string
}

export interface RowsAnswer {
  /** The first field names found in the rows. Null is the column for rows that are not objects. */
  readonly columns: readonly (string | null)[]
  readonly hasMoreColumns: boolean
  readonly rows: readonly {
    readonly key: string
    /** One cell per column. A cell is null if the row lacks that field. */
    readonly cells: readonly (Cell | null)[]
    readonly expiresAt: number | null
  }[]
  /** The number of rows that match the search, on all pages. */
  readonly count: number
  readonly next: string | null
}

export interface Cell {
  /** `foreign`: the key holds a value that another tool wrote, not a row. */
  readonly type: 'text' | 'number' | 'date' | 'boolean' | 'json' | 'foreign'
  /** The value as text, truncated if it is long. */
  readonly text: string
}

/** The path to a value inside a row: field names and array indexes. */
export type Steps = readonly (string | number)[]

export interface RowAnswer {
  /** The row's revision, or 0 if the row does not exist. */
  readonly revision: number
  /** The row's value as JSON, unless another tool has stored a different format. */
  readonly text: string
  readonly dates: readonly Steps[]
  /** When the row expires, as an ISO string. Empty if it does not expire. */
  readonly expires: string
}

export interface SavedAnswer {
  /** False if the row has changed since the request's revision. Nothing is written then. */
  readonly isSaved: boolean
}

export interface JobsAnswer {
  readonly jobs: readonly JobEntry[]
  readonly hasMore: boolean
}

/** Identifies a job as it was listed. */
export interface NamedJob {
  readonly id: string
  readonly fingerprint: string
}

/** Identifies the jobs of one state that a `TablesAnswer` has counted. */
export interface CountedJobs extends Pick<TablesAnswer, 'now' | 'revision'> {
  /** How many of them are left. */
  readonly count: number
  /** The `next` of the previous response, or null in the first request. */
  readonly after: string | null
}

export interface JobEntry extends NamedJob {
  /** The job's data as JSON, truncated if it is long. */
  readonly data: string
  readonly attempts: number
  /** When the job is due, when its worker's claim on it expires, or when it failed permanently. */
  readonly at: number | null
  readonly failure: Failure | null
}

export interface JobsChangedAnswer {
  readonly count: number
  /** Where the next request continues, or null at the end. */
  readonly next: string | null
}
