/** The messages of the tracing channels of `node:diagnostics_channel`. */

/** The message of the tracing channel `quorate.tables.write`, around `write` and `job.finish`. */
export interface WriteTrace {
  /** The prefix of the tables. */
  readonly prefix: string
  /** The name of the write's function, which is empty for an anonymous one. */
  readonly name: string
  /** How often that function has run so far. A write of this or another process makes it run again. */
  readonly runs: number
  /** What the call has resolved with. It is set when the call ends. */
  readonly result?: unknown
  /** What the call has rejected with. It is set only if the call fails. */
  readonly error?: unknown
}

/** The message of the tracing channel `quorate.tables.job`, around the handler of a job or cron. */
export interface JobTrace {
  /** The prefix of the tables. */
  readonly prefix: string
  /** A cron is the queue `NAME~cron`. */
  readonly queue: string
  /** The id of the job, which is the same in each attempt. */
  readonly id: string
  /** It counts from 1. */
  readonly attempt: number
  /** As stored, without the schema. A producer may put the context of its trace there. */
  readonly data: unknown
  /** What the handler has resolved with. It is set when the handler ends. */
  readonly result?: unknown
  /** What the handler has thrown. It is set only if the handler fails. */
  readonly error?: unknown
}
