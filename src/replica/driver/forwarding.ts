/** Decides which node forwards a request, and when it retries (docs/internals/overload.md). */
import type { CoreStatus, Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { DeliveryStatus } from './deliveries.js'

/** The maximum backoff between two attempts to forward a request, in election timeouts. */
export const TIMEOUTS_MAX = 8
const NO_TERM = -1

export interface ForwardingContext {
  /** The current term or view, whether or not this node leads in it. */
  readonly term: number
  readonly ms: number
  /** The number by which deliveries.ts tracks the messages now being sent to the leader. */
  readonly position?: number
}

export class ForwardingAttempts {
  /** The term, time and delivery position of the last forwarded copy. */
  #term = NO_TERM
  #ms = 0
  #position = 0
  /** Number of copies forwarded in `#term`. */
  #copies = 0
  #isRejected = false

  /** Records that the core has rejected the current attempt to forward the request. */
  refuse(): void {
    this.#isRejected = true
    this.#term = NO_TERM
  }

  /** Records a forwarding attempt, and returns whether the core has accepted the request. */
  attempted({ term, ms, position = 0 }: ForwardingContext): boolean {
    if (this.#isRejected) {
      this.#isRejected = false
      return false
    }
    this.#copies = this.#term === term ? this.#copies + 1 : 1
    this.#term = term
    this.#ms = ms
    this.#position = position
    return true
  }

  /**
   * True if the request must be forwarded again, because the last copy was sent in another term or
   * seems lost. `probe` asks the leader whether that copy has arrived.
   */
  isDue(
    now: ForwardingContext,
    timeoutMs: number,
    probe: (position: number) => DeliveryStatus,
  ): boolean {
    if (this.#term !== now.term) return true
    const timeouts = (now.ms - this.#ms) / timeoutMs
    const wait = Math.min(2 ** (this.#copies - 1), TIMEOUTS_MAX)
    if (timeouts < wait / TIMEOUTS_MAX) return false
    const delivery = probe(this.#position)
    if (delivery === 'in-flight') return false
    return delivery === 'lost' || timeouts >= (delivery === 'delivered' ? TIMEOUTS_MAX : wait)
  }
}

/**
 * Returns the PBFT backup that forwards a client's broadcast immediately. The role rotates with the
 * sequence number, and the other backups wait for the primary's proposal.
 */
export function forwarderOf(
  { seq }: Request,
  { leader, configuration }: CoreStatus,
): NodeId | undefined {
  const backups = configuration.voters.filter((id) => id !== leader)
  return backups[seq % backups.length]
}
