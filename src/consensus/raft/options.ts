/** Options of the core, with their units. A tick is 20 ms in production. */
import { RUNS_MAX } from './shape.js'

export interface Options {
  /** T: a follower waits between T and 2T for its leader (§5.2). Default 50 ticks (1,000 ms). */
  readonly electionTicks: number
  /**
   * Used instead of T from a start until the node hears from a leader, so that a cluster whose
   * nodes all stopped has a leader as soon as a quorum is connected. An existing leader is not
   * disturbed, as its followers ignore pre-votes. Default 100 ms.
   */
  readonly firstElectionTicks: number
  readonly heartbeatTicks: number
  /** Limits of one AppendEntries. A larger entry is sent alone. */
  readonly appendBytesMax: number
  readonly appendEntriesMax: number
  /** Limits of what is sent to a peer and not acknowledged. One step may have to encode it all. */
  readonly inflightMessagesMax: number
  readonly inflightBytesMax: number
  /** Limits of one entry, which is a batch of requests. */
  readonly entryBytesMax: number
  readonly entryRequestsMax: number
  /** Limits of what is appended and not committed. Further requests get `Overloaded`. */
  readonly uncommittedRequestsMax: number
  readonly uncommittedBytesMax: number
  /** Committed entries in one Apply, so that no effect is arbitrarily large. */
  readonly applyEntriesMax: number
  /**
   * A snapshot is taken after this many applied entries, or `snapshotBytes`. While it is written,
   * requests wait so that the log does not exceed twice those bytes (log-space.ts).
   */
  readonly snapshotEntries: number
  /**
   * Maximum number of entries since the last snapshot. More requests wait in the same way.
   * Default: twice `snapshotEntries`.
   */
  readonly logEntriesMax?: number
  readonly snapshotBytes: number
  /**
   * Keeps startup short with the feature `checkpoints`. `bytes` of small requests count as
   * `snapshotBytes`. If the last checkpoint is `oldMs` old in agreed time, a weight of `oldBytes`
   * triggers the next. Absent if all snapshots are full ones, which are expensive.
   */
  readonly checkpoints?: {
    readonly bytes: number
    readonly oldBytes: number
    readonly oldMs: number
  }
  /** How much of the log before the snapshot is kept for slow followers. Both limits apply. */
  readonly keepEntries: number
  readonly keepBytes: number
  /** Minimum agreed time between two empty entries that only advance the time. */
  readonly timedBatchMsMin: number
  /** Maximum number of waiting linearizable reads. */
  readonly readsMax: number
  /** Missing entries that are requested at once. The reply is limited like an AppendEntries. */
  readonly repairEntriesMax: number
  /** Maximum number of learners that are not to become voters. */
  readonly learnersMax: number
  /** How many runs of equal terms a shape (shape.ts) lists, at most RUNS_MAX. */
  readonly shapeRunsMax: number
}

export const DEFAULT_OPTIONS: Options = {
  electionTicks: 50,
  firstElectionTicks: 5,
  heartbeatTicks: 5,
  appendBytesMax: 256 * 1024,
  appendEntriesMax: 1024,
  inflightMessagesMax: 256,
  inflightBytesMax: 2 * 1024 * 1024,
  entryBytesMax: 1024 * 1024,
  entryRequestsMax: 4096,
  uncommittedRequestsMax: 4096,
  uncommittedBytesMax: 64 * 1024 * 1024,
  applyEntriesMax: 1024,
  snapshotEntries: 10_000,
  snapshotBytes: 64 * 1024 * 1024,
  keepEntries: 5_000,
  keepBytes: 64 * 1024 * 1024,
  timedBatchMsMin: 100,
  readsMax: 4096,
  repairEntriesMax: 64,
  learnersMax: 1,
  shapeRunsMax: RUNS_MAX,
}
