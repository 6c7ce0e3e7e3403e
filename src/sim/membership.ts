/**
 * The members of a run at each moment, by id: the newest configuration that a node has known to be
 * committed.
 */
import type { CoreStatus } from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'

export class Membership {
  #since = 0
  #voters: readonly NodeId[]
  #members: ReadonlySet<NodeId>

  constructor(initial: readonly NodeId[]) {
    this.#voters = initial
    this.#members = new Set(initial)
  }

  /** During a joint configuration these are the voters of its smaller half. */
  get voters(): readonly NodeId[] {
    return this.#voters
  }

  /** Whether it is a voter or a learner, or is being removed. */
  has(id: NodeId): boolean {
    return this.#members.has(id)
  }

  /** PBFT: the operator has completed a change. */
  changeTo(replicas: readonly NodeId[]): void {
    this.#voters = replicas
    this.#members = new Set(replicas)
  }

  /** Call this after each step, because a later configuration may hide the committed one. */
  stepped({ configuration, configuredAt = 0, commitIndex }: CoreStatus): void {
    if (configuredAt <= this.#since || configuredAt > commitIndex) return
    const { voters, votersOutgoing, members } = configuration
    this.#since = configuredAt
    const isGrowing = votersOutgoing.length > 0 && votersOutgoing.length < voters.length
    this.#voters = isGrowing ? votersOutgoing : voters
    this.#members = new Set([...members.map(({ id }) => id), ...votersOutgoing])
  }
}
