/**
 * Starts a leader's voluntary leadership transfers: on request, before shutdown, and when
 * leader-transfer-policy.ts prefers another voter. Also advertises this node's offer to lead.
 */
import type { HandOverReason } from '../consensus/contract.js'
import type { Index, NodeId } from '../consensus/ids.js'
import { voteResult } from '../consensus/quorum.js'
import type { Delays } from '../diagnostics/delays.js'
import type { Driver } from './driver/driver.js'
import { LeaderTransferPolicy } from './leader-transfer-policy.js'
import type { Clock, Peers } from './surroundings.js'

/** How often a node that is shutting down checks whether another node has become leader. */
const POLL_INTERVAL_MS = 5

interface LeaderTransfersSetup {
  readonly self: NodeId
  readonly priority: number
  readonly electionTimeoutMs: number
  readonly driver: Pick<
    Driver<never, unknown>,
    'coreStatus' | 'whyNotServing' | 'transferLeadership'
  >
  readonly peers: Pick<Peers, 'connected' | 'offerOf' | 'offerToLead'>
  readonly clock: Pick<Clock, 'now' | 'after'>
  readonly delays: Pick<Delays, 'takeLongest'>
  readonly machine: { readonly appliedIndex: Index }
  /** Returns the voters that keep up with this leader. Undefined if the protocol is PBFT. */
  readonly successors: () => readonly NodeId[] | undefined
  readonly mayLead: (() => boolean) | undefined
}

export class LeaderTransfers {
  readonly #setup: LeaderTransfersSetup
  readonly #policy: LeaderTransferPolicy
  /** When the policy's current measurement period ends, and the commit index at its start. */
  #period = { endsAt: 0, commitIndex: 0 }
  #isLeaving = false
  #stopped = false

  constructor(setup: LeaderTransfersSetup) {
    this.#setup = setup
    this.#policy = new LeaderTransferPolicy(setup.priority, setup.electionTimeoutMs)
  }

  /** Transfers leadership to the eligible, connected voter with the longest log, and returns it. */
  handOver(reason?: HandOverReason, isFit: (id: NodeId) => boolean = () => true): NodeId | null {
    const { driver, peers } = this.#setup
    const { role, leader, matchIndex, configuration } = driver.coreStatus
    if (role !== 'leader' && role !== 'primary') return null
    const connected = configuration.voters.filter(
      (id) => id !== leader && peers.connected(id) && isFit(id),
    )
    const matchOf = (id: NodeId) => matchIndex.get(id) ?? 0
    const [successor = null] = connected.sort((a, b) => matchOf(b) - matchOf(a))
    if (successor !== null) driver.transferLeadership(successor, reason)
    return successor
  }

  /** Transfers leadership before shutdown. Picks another successor if the first one disconnects. */
  leave(msMax: number, done: () => void): void {
    const { self, driver, clock, peers } = this.#setup
    this.#isLeaving = true
    const until = clock.now() + msMax
    const poll = (successor: NodeId | null): void => {
      const { leader } = driver.coreStatus
      const isLed = leader !== null && leader !== self
      if (successor === null || isLed || this.#stopped || clock.now() >= until) return done()
      clock.after(POLL_INTERVAL_MS, () =>
        poll(peers.connected(successor) ? successor : this.handOver()),
      )
    }
    poll(this.handOver())
  }

  /** Once per election timeout, updates this node's offer to lead and considers a transfer. */
  tick(now: number): void {
    if (now >= this.#period.endsAt) this.#endPeriod(now)
  }

  stop(): void {
    this.#stopped = true
  }

  #endPeriod(now: number): void {
    const { driver, peers, delays, electionTimeoutMs } = this.#setup
    const { term, commitIndex } = driver.coreStatus
    const isFit = this.#isFitToLead()
    this.#period = { endsAt: now + electionTimeoutMs, commitIndex }
    const delay = delays.takeLongest(now)
    const successors = this.#setup.successors()
    // Skip this period if the node is still starting: startup delays say nothing about its health.
    if (successors === undefined || driver.whyNotServing() !== null) return
    const offers = new Map<NodeId, number>()
    for (const id of successors) {
      const priority = peers.offerOf?.(id) ?? null
      if (priority !== null) offers.set(id, priority)
    }
    const handOver = this.#policy.step({ delay, isFit, term, offers })
    peers.offerToLead?.(this.#policy.offer)
    if (handOver !== null) driver.transferLeadership(handOver.to, handOver.reason)
  }

  #isFitToLead(): boolean {
    const { self, driver, peers, machine, mayLead } = this.#setup
    const { configuration, missing } = driver.coreStatus
    if (this.#isLeaving || missing > 0 || mayLead?.() === false) return false
    if (machine.appliedIndex < this.#period.commitIndex) return false
    const isReached = (id: NodeId) => id === self || peers.connected(id)
    return voteResult(configuration, isReached) === 'won'
  }
}
