/** The driver's limits. What happens at a limit is described where it is enforced. */
export interface Limits {
  /** The length of a tick, which is the unit of the core's logical time. */
  readonly tickMs: number
  /** Maximum number of missed ticks that run after a late timer. Further ones are dropped. */
  readonly catchUpTicksMax: number
  /** Number of ticks that an idle node combines into one timer, to wake the process less often. */
  readonly quietTicks: number
  /** This long after the node loses leadership, the requests it appended fail as Indeterminate. */
  readonly electionTimeoutMs: number
  /** Maximum number and total size of the peer messages that one driver turn handles. */
  readonly turnMessagesMax: number
  readonly turnBytesMax: number
  /** After this much time for one peer's signatures, its messages wait for the next turn. */
  readonly turnVerifyMsMax: number
  /**
   * Maximum number of requests proposed in one driver turn, as one log record. The rest wait for
   * the next turn, so that the peers can start on the first ones.
   */
  readonly turnProposalsMax: number
  /** Number of pending requests at which the node delays proposals to form larger batches. */
  readonly busyRequests: number
  /** Maximum number and size of queued peer messages. Further ones are dropped. */
  readonly inboxMessagesMax: number
  readonly inboxBytesMax: number
  /** Above this many queued messages or bytes, the inbox switches to fair queueing (inbox.ts). */
  readonly crowdedMessages: number
  readonly crowdedBytes: number
  /** Number of invalid messages at which a peer is ignored. The count decays by one per tick. */
  readonly junkMessagesMax: number
  /** Maximum number and size of a peer's messages that await a sync. Further ones are dropped. */
  readonly heldMessagesMax: number
  readonly heldBytesMax: number
  /** Maximum number and size of the requests that wait to be proposed. Others get Overloaded. */
  readonly queuedRequestsMax: number
  readonly queuedBytesMax: number
  /** Maximum number of unfinished requests, queued or appended. Further ones get Overloaded. */
  readonly pendingRequestsMax: number
  /** Maximum number of retries that wait for one request. Beyond it the oldest is Indeterminate. */
  readonly waitersMax: number
  /** Maximum number of pending linearizable reads. Further ones get Overloaded. */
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
  turnVerifyMsMax: 5,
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
