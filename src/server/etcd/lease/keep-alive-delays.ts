/**
 * Decides whether a keep-alive may wait for others to join its command. Each command costs every
 * member a sync, and the keep-alives of idle clients rarely arrive together.
 */

/**
 * How long a keep-alive waits. A caller that renews its leases one after another, on a connection
 * each, cannot be distinguished from idle clients. It waits this long for each, so keep this short.
 */
export const DELAY_MS = 20
/** A keep-alive waits only if its connection's last one was answered at least this long ago. */
const IDLE_MS_MIN = 1_000
/** A lease with less time left is renewed at once. */
const LEASE_LEFT_MS_MIN = 2_000
/** The store's time counts as current for this long after a successful command was sent. */
const STORE_TIME_AGE_MS_MAX = LEASE_LEFT_MS_MIN / 2
/** The maximum number of remembered connections. At this number, all are forgotten. */
const CONNECTIONS_MAX = 50_000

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

  mayWait(id: string, peer: string, now: number): boolean {
    return (
      now - (this.#respondedAt.get(peer) ?? now) >= IDLE_MS_MIN &&
      now - this.#succeededAt <= STORE_TIME_AGE_MS_MAX &&
      this.#leaseLeftMs(id) >= LEASE_LEFT_MS_MIN
    )
  }

  /** Records the response to a keep-alive whose command was sent at `sentAt`. */
  responded(peer: string, sentAt: number, now: number): void {
    this.#succeededAt = Math.max(this.#succeededAt, sentAt)
    if (this.#respondedAt.size >= CONNECTIONS_MAX) this.#respondedAt.clear()
    this.#respondedAt.set(peer, now)
  }
}
