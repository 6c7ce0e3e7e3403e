/** Options of the core, with their units. A tick is 20 ms in production. */
import { RUNS_MAX } from './shape.js'

export interface Options {
  /** T: a follower waits between T and 2T for its leader (§5.2). Default 50 ticks (1,000 ms). */
  readonly electionTicks: number
  /**
   * Replaces the election timeout from startup until the node hears from a leader, so that a
   * restarted cluster has a leader as soon as a quorum is connected. An existing leader is not
   * disturbed, as its followers ignore pre-votes. Default 100 ms.
   */
  readonly firstElectionTicks: number
  readonly heartbeatTicks: number
  /** Limits of one AppendEntries. A larger entry is sent alone. */
  readonly appendBytesMax: number
  readonly appendEntriesMax: number
  /** Limits of the unacknowledged messages per peer. One step may have to encode all of them. */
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
   * Maximum number of entries since the last snapshot. At the limit, requests wait for the next
   * snapshot. Default: twice `snapshotEntries`.
   */
  readonly logEntriesMax?: number
  readonly snapshotBytes: number
  /**
   * Takes incremental snapshots (the feature `checkpoints`) early, to keep startup short. One is
   * due after `bytes` of small requests or, once the last is `oldMs` old in agreed time, after
   * `oldBytes`. Absent if all snapshots are full ones, which are expensive.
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
  readonly readsMax: number
  /** Missing entries that are requested at once. The reply is limited like an AppendEntries. */
  readonly repairEntriesMax: number
  /** Maximum number of learners, not counting those that will be promoted automatically. */
  readonly learnersMax: number
  /** How many runs of equal terms the log's metadata (shape.ts) lists, at most RUNS_MAX. */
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
