/** The public types for inspecting jobs and cron jobs. */
import type { DeadJob, WorkOptions } from './api.js'

/** The state of a job. A job that has succeeded is deleted. */
export type JobState =
  /** The job is due, and no worker has claimed it. */
  | 'waiting'
  /** The job is due later: at the time passed to `add`, or after a retry delay. */
  | 'delayed'
  /** A worker has claimed the job. */
  | 'running'
  /** The job has failed permanently. */
  | 'dead'

/** The number of a queue's jobs in each state. */
export type JobCounts = Readonly<Record<JobState, number>>

/** A job as `list` returns it. A dead job also has the members of `DeadJob`. */
export interface ListedJob extends Partial<DeadJob> {
  /** The id that `add` returned. Pass it to `retry` or `cancel`. */
  readonly id: string
  /** The job's data as stored, without applying the schema. */
  readonly data: unknown
  /** The number of attempts that have begun. */
  readonly attempts: number
  /** When the job is due, or when its claim expires if it is running. Absent for a dead job. */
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
  /** The maximum number of jobs. Default: no limit. */
  readonly limit?: number | undefined
}

/** The options of `db.cron`: those of a worker, and a time zone. */
export interface CronOptions extends Omit<WorkOptions, 'concurrency'> {
  /** The time zone of the pattern, such as `Europe/Paris`. Default `UTC`. */
  readonly timezone?: string | undefined
  /** The maximum attempts per scheduled run. Retries stop when the next run is due. Default: 3. */
  readonly attempts?: number | undefined
}

/** A cron job as `db.crons` returns it. */
export interface ListedCron {
  /** The name that was passed to `db.cron`. */
  readonly name: string
  /** The pattern of the last call of `db.cron`, on any instance. */
  readonly pattern: string
  /** The time zone of the pattern. */
  readonly timezone: string
  /** The scheduled time of the next run. Absent if the pattern has no future match. */
  readonly nextAt?: Date
  /** The scheduled time of the last run that started. */
  readonly lastAt?: Date
  /** Whether an instance is running the cron job, that is, holds an unexpired claim on it. */
  readonly isRunning: boolean
  /** The last run that failed permanently. Later runs may have succeeded. */
  readonly failure?: Omit<DeadJob, 'id' | 'data'>
}
