/**
 * Responses for the dashboard's "Tables" tab. Types only, because the web page imports this file.
 * Keys are in the text form that users type, and times are in ms since 1970.
 */

export type JobState = 'waiting' | 'delayed' | 'running' | 'dead'

/** A summary of one key prefix, for the status line at the top of the page. */
export interface TablesNotice {
  readonly prefix: string
  /** Only those with dead or waiting jobs. */
  readonly queues: readonly {
    readonly name: string
    readonly dead: number
    readonly waitedMs: number
  }[]
}

export interface TablesAnswer {
  readonly now: number
  readonly tables: readonly TableEntry[]
  readonly queues: readonly QueueEntry[]
  /** Names without data, for which the store does not record whether they are tables or queues. */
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
  /** Empty if there is none. */
  readonly stack: string
}

export interface RowsAnswer {
  /** The first field names of these rows. Null is the column for rows that are not objects. */
  readonly columns: readonly (string | null)[]
  readonly hasMoreColumns: boolean
  readonly rows: readonly {
    readonly key: string
    /** Null: the row lacks this field. */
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
  /** Truncated if long. */
  readonly text: string
}

/** The path to a value inside a row: field names and array indexes. */
export type Steps = readonly (string | number)[]

export interface RowAnswer {
  /** 0: there is no such row. */
  readonly revision: number
  /** JSON, unless another tool has stored something else. */
  readonly text: string
  readonly dates: readonly Steps[]
  /** An ISO string, or empty. */
  readonly expires: string
}

export interface SavedAnswer {
  /** False: the row no longer has the revision of the request, and nothing is changed. */
  readonly isSaved: boolean
}

export interface JobsAnswer {
  readonly jobs: readonly JobEntry[]
  readonly hasMore: boolean
}

export interface JobEntry {
  readonly id: string
  /** JSON, truncated if long. */
  readonly data: string
  readonly attempts: number
  /** When the job is due, when its claim expires, or when it failed permanently. */
  readonly at: number | null
  readonly failure: Failure | null
}

export interface MendedAnswer {
  /** How many jobs were retried or cancelled. */
  readonly count: number
}
