/** The types with which a program looks at jobs, and those of crons. */
import type { DeadJob, WorkOptions } from './api.js'

/** Where a job is in its life. A job that has succeeded is deleted. */
export type JobState =
  /** It is due, and no worker has it. */
  | 'waiting'
  /** It is due later: at the time that `add` got, or after the pause that follows a failure. */
  | 'delayed'
  /** A worker has claimed it. */
  | 'running'
  /** It has failed, and gets no further attempt. */
  | 'dead'

/** The number of a queue's jobs in each state. */
export type JobCounts = Readonly<Record<JobState, number>>

/** A job as `list` returns it. A dead job also has the members of `DeadJob`. */
export interface ListedJob extends Partial<DeadJob> {
  /** The id that `add` has returned. `retry` and `cancel` take it. */
  readonly id: string
  /** As stored, without the schema. */
  readonly data: unknown
  /** The number of attempts that have begun. */
  readonly attempts: number
  /** When it is due. For a job that runs: when its claim ends. A dead job has none. */
  readonly dueAt?: Date
}

/** Which jobs `list` returns. */
export interface JobListOptions {
  /** Only the jobs in this state are listed. */
  readonly state: JobState
  /** The last job of the previous page, which may have been sent as JSON. */
  readonly after?:
    | { readonly id: string; readonly dueAt?: Date | string | undefined }
    | null
    | undefined
  /** Returns at most so many jobs. Default: all. */
  readonly limit?: number | undefined
}

/** The options of `db.cron`: those of a worker, and a time zone. */
export interface CronOptions extends Omit<WorkOptions, 'concurrency'> {
  /** The time zone of the pattern, such as `Europe/Paris`. Default `UTC`. */
  readonly timezone?: string | undefined
  /** For each planned time. A run that fails is not repeated from the next one on. Default 3. */
  readonly attempts?: number | undefined
}

/** A cron as `db.crons` returns it. */
export interface ListedCron {
  /** The name that `db.cron` got. */
  readonly name: string
  /** The pattern of the last call of `db.cron`, on any instance. */
  readonly pattern: string
  /** The time zone in which the pattern is read. */
  readonly timezone: string
  /** The planned time of the next run. It is absent after the last year of the pattern. */
  readonly nextAt?: Date
  /** The planned time of the last run that has begun. */
  readonly lastAt?: Date
  /** Whether an instance has claimed a run, and its claim has not ended. */
  readonly isRunning: boolean
  /** The last run whose attempts have all failed. Later ones may have succeeded. */
  readonly failure?: Omit<DeadJob, 'id' | 'data'>
}
