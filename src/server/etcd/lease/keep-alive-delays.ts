/**
 * Decides whether a keep-alive may wait for others to join its command. Each command costs every
 * member a sync, and the keep-alives of idle clients rarely arrive together.
 */

/**
 * How long a keep-alive waits. A caller that renews its leases one after another, on a connection
 * each, cannot be distinguished from idle clients. It waits this long for each, so keep this short.
 */
export const DELAY_MS = 25
/** A keep-alive waits only if its stream's last one was answered at least this long ago. */
const STREAM_IDLE_MS_MIN = 300
/** The same for its connection, which idle clients may share. A sooner one may be a loop's next. */
const CONNECTION_IDLE_MS_MIN = 60
/** A lease with less time left is renewed at once. */
const LEASE_LEFT_MS_MIN = 2_000
/** The store's time counts as current for this long after a successful command was sent. */
const STORE_TIME_AGE_MS_MAX = LEASE_LEFT_MS_MIN / 2
/** The maximum number of remembered connections. At this number, all are forgotten. */
const CONNECTIONS_MAX = 50_000

/** The stream of a keep-alive. */
export interface KeepAliveSource {
  /** Identifies the stream's connection. */
  readonly peer: string
  /** When the stream's last response was sent. Before the first, its connection's time counts. */
  respondedAt: number | null
}

export class KeepAliveDelays {
  readonly #leaseLeftMs: (id: string) => number
  /** When each connection's last response was sent, by the peer's address. */
  readonly #respondedAt = new Map<string, number>()
  /** When the last successful command was sent. */
  #succeededAt = Number.NEGATIVE_INFINITY

  /** `leaseLeftMs` returns a lease's remaining time as of the store's last entry. */
  constructor(leaseLeftMs: (id: string) => number) {
    this.#leaseLeftMs = leaseLeftMs
  }

  mayWait(id: string, { peer, respondedAt }: KeepAliveSource, now: number): boolean {
    const connectionAt = this.#respondedAt.get(peer) ?? now
    return (
      now - connectionAt >= CONNECTION_IDLE_MS_MIN &&
      now - (respondedAt ?? connectionAt) >= STREAM_IDLE_MS_MIN &&
      now - this.#succeededAt <= STORE_TIME_AGE_MS_MAX &&
      this.#leaseLeftMs(id) >= LEASE_LEFT_MS_MIN
    )
  }

  /** Records the response to a keep-alive whose command was sent at `sentAt`. */
  responded(source: KeepAliveSource, sentAt: number, now: number): void {
    this.#succeededAt = Math.max(this.#succeededAt, sentAt)
    if (this.#respondedAt.size >= CONNECTIONS_MAX) this.#respondedAt.clear()
    this.#respondedAt.set(source.peer, now)
    source.respondedAt = now
  }
}
