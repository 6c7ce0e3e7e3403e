/**
 * Limits of the replicated machine. They affect execution and results, so they must be the same on
 * all nodes of a cluster.
 */

export interface MachineLimits {
  /** A session expires after this much agreed time without requests (ms). */
  readonly sessionIdleMsMax: number
  /** The maximum number of sessions. Beyond it, the user with the most loses its idlest session. */
  readonly sessionsMax: number
  /** Maximum sessions per client key. Opening another expires an idle session of that key. */
  readonly ownerSessionsMax: number
  /** The maximum unacknowledged responses in a session. Further requests get Overloaded. */
  readonly sessionAnswersMax: number
  /**
   * The maximum bytes of a session's stored responses. The request that exceeds it still runs, and
   * so does the oldest of a client that signs.
   */
  readonly sessionAnswerBytesMax: number
  /**
   * Maximum bytes of responses in all sessions. Beyond it, idle sessions expire, starting with the
   * client that has the most stored bytes.
   */
  readonly allAnswerBytesMax: number
  /**
   * The maximum bytes of the responses to one entry, which are all in memory at once, on every node
   * and at each replay. The request that exceeds it is still served. Reads and commands are counted
   * separately, since reads must not affect what is executed.
   */
  readonly entryAnswerBytesMax: number
  /**
   * The target size of a snapshot's session frames, and the chunk size in which longer frames are
   * written.
   */
  readonly snapshotBatchBytes: number
  readonly snapshotPieceBytes: number
}

const KIB = 1024
const MIB = 1024 * KIB

export const MACHINE_LIMITS: MachineLimits = {
  sessionIdleMsMax: 10 * 60_000,
  sessionsMax: 10_000,
  ownerSessionsMax: 256,
  sessionAnswersMax: 1024,
  sessionAnswerBytesMax: 16 * MIB,
  allAnswerBytesMax: 512 * MIB,
  entryAnswerBytesMax: 64 * MIB,
  snapshotBatchBytes: 64 * KIB,
  snapshotPieceBytes: 256 * KIB,
}
