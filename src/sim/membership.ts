/**
 * Tracks the cluster's current members: those of the newest configuration that any node has seen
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

  /** The current voters. In a joint configuration, the smaller of its two voter sets. */
  get voters(): readonly NodeId[] {
    return this.#voters
  }

  /** Whether the node is a voter or a learner, or is being removed. */
  has(id: NodeId): boolean {
    return this.#members.has(id)
  }

  /** Sets the members when the operator has completed a change of PBFT's replicas. */
  changeTo(replicas: readonly NodeId[]): void {
    this.#voters = replicas
    this.#members = new Set(replicas)
  }

  /** Call this after each step of a node, or a later configuration may hide a committed one. */
  stepped({ configuration, configuredAt = 0, commitIndex }: CoreStatus): void {
    if (configuredAt <= this.#since || configuredAt > commitIndex) return
    const { voters, votersOutgoing, members } = configuration
    this.#since = configuredAt
    const isGrowing = votersOutgoing.length > 0 && votersOutgoing.length < voters.length
    this.#voters = isGrowing ? votersOutgoing : voters
    this.#members = new Set([...members.map(({ id }) => id), ...votersOutgoing])
  }
}
