/**
 * Faults injected into a node's outgoing links. They apply to peer messages, handshakes and
 * snapshots, but not to responses to clients.
 */
import type { RandomState } from '../../base/random.js'
import {
  type DeliveryDecision,
  decideDelivery,
  type FaultPlan,
  isBlocked,
  type LinkClock,
  NO_FAULTS,
  type TargetFaults,
} from '../../consensus/fault-injection/link.js'
import type { NodeId } from '../../consensus/ids.js'

export class LinkFaults {
  readonly #random: RandomState
  readonly #onHealed: (id: NodeId) => void
  #plan: FaultPlan = NO_FAULTS
  readonly #partitionEnd = new Expiry()
  readonly #faultsEnd = new Expiry()

  /** `onHealed` is called with each peer that is no longer blocked. */
  constructor(random: RandomState, onHealed: (id: NodeId) => void) {
    this.#random = random
    this.#onHealed = onHealed
  }

  get plan(): FaultPlan {
    return this.#plan
  }

  /** Time until the partition heals automatically; 0 if it does not. */
  get ttlLeftMs(): number {
    return this.#partitionEnd.leftMs
  }

  /** Time until the other faults expire; 0 if they do not. */
  get faultsTtlLeftMs(): number {
    return this.#faultsEnd.leftMs
  }

  isBlocked(to: NodeId): boolean {
    return isBlocked(this.#plan, to)
  }

  /** Decides at random whether one message is dropped, delayed or duplicated. */
  fate(to: NodeId, link: LinkClock, nowMs: number): DeliveryDecision {
    return decideDelivery(this.#plan, to, link, nowMs, this.#random)
  }

  /** Blocks exactly these peers, for `ttlMs` or, if 0, until the next call. */
  setPartition(blocked: readonly NodeId[], ttlMs: number): void {
    const before = this.#plan.blocked
    this.#plan = { ...this.#plan, blocked: [...new Set(blocked)] }
    this.#partitionEnd.set(blocked.length > 0 ? ttlMs : 0, () => this.setPartition([], 0))
    for (const id of before) if (!this.isBlocked(id)) this.#onHealed(id)
  }

  /** Replaces the injected faults except partitions. They last for `ttlMs` (0: unlimited). */
  setFaults(targets: readonly TargetFaults[], ttlMs: number): void {
    this.#plan = { ...this.#plan, targets: [...targets] }
    this.#faultsEnd.set(targets.length > 0 ? ttlMs : 0, () => this.setFaults([], 0))
  }

  close(): void {
    this.#partitionEnd.cancel()
    this.#faultsEnd.cancel()
  }
}

class Expiry {
  #pending: { readonly timer: NodeJS.Timeout; readonly at: number } | null = null

  /** The remaining time: at least 1 ms while the timer is pending, otherwise 0. */
  get leftMs(): number {
    return this.#pending === null ? 0 : Math.max(1, Math.ceil(this.#pending.at - performance.now()))
  }

  /** Calls `onExpired` after `ttlMs`; never if that is 0. Cancels the previous timer. */
  set(ttlMs: number, onExpired: () => void): void {
    this.cancel()
    if (ttlMs <= 0) return
    this.#pending = { timer: setTimeout(onExpired, ttlMs), at: performance.now() + ttlMs }
  }

  cancel(): void {
    if (this.#pending !== null) clearTimeout(this.#pending.timer)
    this.#pending = null
  }
}
