/** The messages of the tracing channels of `node:diagnostics_channel`. */

/** The message of the tracing channel `quorate.tables.write`, around `write` and `job.finish`. */
export interface WriteTrace {
  /** The prefix of the tables. */
  readonly prefix: string
  /** The name of the write's function, or '' if it is anonymous. */
  readonly name: string
  /** How many times the transaction function has run so far. Each conflict runs it again. */
  readonly runs: number
  /** The call's result. It is set when the call ends. */
  readonly result?: unknown
  /** The call's error. It is set only if the call fails. */
  readonly error?: unknown
}

/** The message of the tracing channel `quorate.tables.job`, around a job or cron handler. */
export interface JobTrace {
  /** The prefix of the tables. */
  readonly prefix: string
  /** The name of the queue, or `NAME~cron` for a cron job. */
  readonly queue: string
  /** The id of the job, which is the same in each attempt. */
  readonly id: string
  /** The number of the attempt, starting at 1. */
  readonly attempt: number
  /** The job's data as stored, without the schema. A producer can put its trace context there. */
  readonly data: unknown
  /** The handler's result. It is set when the handler ends. */
  readonly result?: unknown
  /** The handler's error. It is set only if the handler fails. */
  readonly error?: unknown
}
