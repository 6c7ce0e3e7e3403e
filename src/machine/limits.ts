/**
 * Limits of the replicated machine. They affect what is executed and answered, so all nodes of a
 * cluster must have the same.
 */

export interface MachineLimits {
  /** A session expires after so much agreed time without requests (ms). */
  readonly sessionIdleMsMax: number
  /** Maximum number of sessions. With one more, an idle one of the user with the most expires. */
  readonly sessionsMax: number
  /**
   * Maximum number of sessions of one client's key. With one more, an idle one of the same client
   * expires.
   */
  readonly ownerSessionsMax: number
  /**
   * Maximum number of unacknowledged answers in a session. More requests are answered with
   * Overloaded.
   */
  readonly sessionAnswersMax: number
  /** The same in bytes. The request that exceeds it is still executed. */
  readonly sessionAnswerBytesMax: number
  /**
   * Maximum bytes of answers in all sessions. Beyond it idle sessions expire, first those of the
   * client that holds the most.
   */
  readonly allAnswerBytesMax: number
  /**
   * Maximum bytes of the answers to one entry. The request that exceeds it is still served. All
   * answers are in memory at once, on every node and at each start. Reads and commands are counted
   * separately, since reads must not affect what is executed.
   */
  readonly entryAnswerBytesMax: number
  /**
   * Frames of sessions in a snapshot end after so many bytes, and longer frames are written in
   * pieces of this size.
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
