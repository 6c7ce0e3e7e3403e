/** The driver's limits. What happens at a limit is described where it is enforced. */
export interface Limits {
  /** One unit of the core's logical time. */
  readonly tickMs: number
  /**
   * Maximum number of ticks that one late call makes up for. After a longer pause the rest is
   * dropped.
   */
  readonly catchUpTicksMax: number
  /** Ticks that may be combined while nothing waits for one, as each wakes an idle process. */
  readonly quietTicks: number
  /**
   * Time after which a request that was appended here ends as Indeterminate, once this node has
   * ceased to lead.
   */
  readonly electionTimeoutMs: number
  /** Maximum number of peer messages in one turn, and of their bytes. */
  readonly turnMessagesMax: number
  readonly turnBytesMax: number
  /**
   * Maximum number of requests in one turn, which become one record of the log. The rest waits, so
   * that the peers work on these meanwhile.
   */
  readonly turnProposalsMax: number
  /** From so many pending requests on, the next ones are gathered (gathering.ts). */
  readonly busyRequests: number
  /** Peer messages that wait for a turn. Further ones are dropped. */
  readonly inboxMessagesMax: number
  readonly inboxBytesMax: number
  /**
   * From this number of waiting messages on, or this number of bytes, peers are served in turn
   * (inbox.ts).
   */
  readonly crowdedMessages: number
  readonly crowdedBytes: number
  /** Invalid messages until a peer is ignored. The count decays by one per tick. */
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
  /**
   * Callers that wait for the same request. With one more, the oldest of them gets Indeterminate.
   */
  readonly waitersMax: number
  /** Reads that wait for their round. Further ones get Overloaded. */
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
