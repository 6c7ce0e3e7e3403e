/**
 * Decides how long a keep-alive may wait for others to join its command. Each command costs every
 * member a sync, and the keep-alives of idle clients rarely arrive together.
 *
 * A caller that awaits each response before it renews its next lease must not be slowed. So the
 * delay is a small fraction of the time for which the caller has been silent.
 */

/** A keep-alive waits until at most this long after the previous command. */
export const SPACING_MS = 100
/** A shorter delay would gather too few keep-alives to pay for its timer. */
const DELAY_MS_MIN = 4
/** A lease with less time left is renewed at once. */
const LEASE_LEFT_MS_MIN = 2_000
/** The store's time counts as current for this long after a command that has succeeded. */
const STORE_TIME_AGE_MS_MAX = 1_000
/** A keep-alive that follows a response on its connection this soon has probably awaited it. */
const FOLLOW_UP_MS = 3
/** The fraction of its connection's silence that a keep-alive may wait. */
const CONNECTION_SHARE = 1 / 32
/**
 * The same for a stream that has renewed different leases. A stream for one lease does not qualify,
 * because a caller may have many of them and use them in turn.
 */
const STREAM_SHARE = 1 / 6
/** How long no keep-alive waits after a delay that was useless. */
const SUSPENSION_MS = 1_000
/** The maximum number of remembered connections. At this number, all are forgotten. */
const CONNECTIONS_MAX = 50_000

/** What a keep-alive stream has done so far. */
export interface KeepAliveHistory {
  /** Identifies the stream's connection. */
  readonly peer: string
  /** When the stream's last response was sent, or null before the first. */
  respondedAt: number | null
  hasSeveralLeases: boolean
}

export class KeepAliveDelays {
  readonly #leaseLeftMs: (id: string) => number
  /** When each connection's last response was sent. */
  readonly #respondedAt = new Map<string, number>()
  #sentAt = Number.NEGATIVE_INFINITY
  /** When the last successful command was sent. */
  #succeededAt = Number.NEGATIVE_INFINITY
  #arrivedAt = Number.NEGATIVE_INFINITY
  #suspendedUntil = Number.NEGATIVE_INFINITY

  /** `leaseLeftMs` returns a lease's remaining time as of the store's last entry. */
  constructor(leaseLeftMs: (id: string) => number) {
    this.#leaseLeftMs = leaseLeftMs
  }

  /** Returns how long a keep-alive that has just arrived may wait. */
  arrived(id: string, history: KeepAliveHistory, now: number): number {
    this.#arrivedAt = now
    if (now < this.#suspendedUntil || now - this.#succeededAt > STORE_TIME_AGE_MS_MAX) return 0
    const connectionSilentMs = now - (this.#respondedAt.get(history.peer) ?? now)
    if (connectionSilentMs < FOLLOW_UP_MS) return 0
    const streamSilentMs = history.hasSeveralLeases ? now - (history.respondedAt ?? now) : 0
    const allowedMs = Math.max(connectionSilentMs * CONNECTION_SHARE, streamSilentMs * STREAM_SHARE)
    const delayMs = Math.min(allowedMs, this.#sentAt + SPACING_MS - now)
    return delayMs < DELAY_MS_MIN || this.#leaseLeftMs(id) < LEASE_LEFT_MS_MIN ? 0 : delayMs
  }

  /**
   * Called when the delay of `count` keep-alives has elapsed. Suspends delays if no others have
   * joined, or only at the beginning. Otherwise:
   * 1. A caller has a connection for each of its leases, and all have long been silent.
   * 2. It renews the leases one after another.
   * 3. Each keep-alive waits for the next, which the caller sends only after the response.
   */
  elapsed(count: number, now: number): void {
    if (count === 1 || now - this.#arrivedAt > SPACING_MS * 0.75)
      this.#suspendedUntil = now + SUSPENSION_MS
  }

  sent(now: number): void {
    this.#sentAt = now
  }

  succeeded(sentAt: number): void {
    this.#succeededAt = Math.max(this.#succeededAt, sentAt)
  }

  responded(history: KeepAliveHistory, now: number): void {
    history.respondedAt = now
    if (this.#respondedAt.size >= CONNECTIONS_MAX) this.#respondedAt.clear()
    this.#respondedAt.set(history.peer, now)
  }
}
