/** The driver's limits. What happens at a limit is described where it is enforced. */
export interface Limits {
  /** One unit of the core's logical time. */
  readonly tickMs: number
  /** Maximum number of ticks that one late call catches up. Further missed ticks are dropped. */
  readonly catchUpTicksMax: number
  /** Number of ticks that an idle node combines into one timer, to wake the process less often. */
  readonly quietTicks: number
  /** Time after losing leadership at which requests appended here fail as Indeterminate. */
  readonly electionTimeoutMs: number
  /** Maximum number of peer messages in one turn, and of their bytes. */
  readonly turnMessagesMax: number
  readonly turnBytesMax: number
  /**
   * Maximum number of requests in one turn, which become one log record. The rest wait for the next
   * turn, so that the peers can start on the first ones.
   */
  readonly turnProposalsMax: number
  /** Number of pending requests at which the node delays proposals to batch them (gathering.ts). */
  readonly busyRequests: number
  /** Peer messages that wait for a turn. Further ones are dropped. */
  readonly inboxMessagesMax: number
  readonly inboxBytesMax: number
  /** Above this many queued messages or bytes, the inbox switches to fair queueing (inbox.ts). */
  readonly crowdedMessages: number
  readonly crowdedBytes: number
  /** Number of invalid messages at which a peer is ignored. The count decays by one per tick. */
  readonly junkMessagesMax: number
  /**
   * Messages to one peer that wait for the disk. Further ones are dropped, as by a full send queue.
   */
  readonly heldMessagesMax: number
  readonly heldBytesMax: number
  /** Requests that wait to be proposed. Further ones get Overloaded. */
  readonly queuedRequestsMax: number
  readonly queuedBytesMax: number
  /** Requests without an outcome, queued or appended. Further ones get Overloaded. */
  readonly pendingRequestsMax: number
  /** Callers that wait for the same request. Beyond this, the oldest retry gets Indeterminate. */
  readonly waitersMax: number
  /** Pending linearizable reads. Further ones get Overloaded. */
  readonly readsMax: number
}

const MIB = 1024 * 1024

export const DEFAULT_LIMITS: Limits = {
  tickMs: 20,
  catchUpTicksMax: 5,
  quietTicks: 1,
  electionTimeoutMs: 1_000,
  turnMessagesMax: 1_024,
  turnBytesMax: MIB,
  turnProposalsMax: 512,
  busyRequests: 16,
  inboxMessagesMax: 8_192,
  inboxBytesMax: 64 * MIB,
  crowdedMessages: 256,
  crowdedBytes: 4 * MIB,
  junkMessagesMax: 256,
  heldMessagesMax: 1_024,
  heldBytesMax: 16 * MIB,
  queuedRequestsMax: 4_096,
  queuedBytesMax: 64 * MIB,
  pendingRequestsMax: 16_384,
  waitersMax: 256,
  readsMax: 16_384,
}
