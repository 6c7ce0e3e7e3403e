/** What faults can act on: the nodes, network and delays of a run, independent of the protocol. */

import type { RandomState } from '../../base/random.js'
import type { NodeId } from '../../consensus/ids.js'
import { faultsMax } from '../../consensus/pbft/quorum.js'
import type { Operation } from '../../wal/memory-file-system.js'
import { FaultAtlas } from '../atlas.js'
import type { CrashKind, SimDisk } from '../disk/disk.js'
import type { FaultCounts } from '../faults.js'
import type { Membership } from '../membership.js'
import type { Network } from '../network/network.js'
import type { ClientCut } from '../node/client-port.js'
import type { NodeClock } from '../node/clock.js'
import type { Backup } from '../node/foreign-disk.js'
import type { Identity } from '../node/identity.js'
import type { FaultTrigger } from '../node/moments.js'
import type { Disturbance } from '../node-context.js'
import { deriveRandom } from '../streams.js'
import type { SwarmOptions } from '../swarm.js'
import type { World } from '../world.js'
import type { Target } from './strike.js'

export interface FaultableNode {
  readonly id: NodeId
  readonly alive: boolean
  readonly paused: boolean
  /** Whether the node is running, is not paused, and considers itself the leader. */
  readonly leads: boolean
  /** Whether the node had work at its last tick. */
  readonly isBusy: boolean
  /** The commit index that this node knows, or 0 if it is down. */
  readonly commitIndex: number
  /** Whether a crash or disk error is still scheduled for the node, or it is shutting down. */
  readonly armed: boolean
  readonly clock: NodeClock
  readonly disk: SimDisk
  start(): void
  kill(how: CrashKind): void
  leave(): void
  killAtEffect(count: number, how: CrashKind): void
  killAtDiskCall(operation: Operation, call: DiskCallCrash): void
  expect(expected: FaultTrigger | null): void
  readonly identity: Identity
  readonly hasForeignDisk: boolean
  backup(): Backup
  exchangeDisk(copy: Backup | null): void
  putDiskBack(): void
  loseLogEnd(random: RandomState): string | null
  pause(): void
  resume(): void
  /** Resumes like a blocked event loop, which handles its input before its overdue timers. */
  resumeInputFirst(): void
  disarm(): void
  cutClients(cut: ClientCut): void
  transferLeadership(to: NodeId): void
}

/** Schedules a crash of kind `how` during the `nth` disk call, after a mean delay of `msMax`. */
export interface DiskCallCrash {
  readonly nth: number
  readonly msMax: number
  readonly how: CrashKind
}

/** Interval for checking whether a node's scheduled crash has happened. */
const WATCH_MS = 100

export class FaultContext {
  readonly world: World
  readonly swarm: SwarmOptions
  readonly counts: FaultCounts
  /** All nodes of the run, including removed ones. */
  readonly nodes: readonly FaultableNode[]
  readonly membership: Membership
  readonly network: Network
  readonly disturbance: Disturbance
  readonly atlas: FaultAtlas
  readonly quorum: (n: number) => number
  readonly noted: (event: string) => void
  /** Whether partitions also cut off nodes that were added during the run. True only for PBFT. */
  readonly #cutsAdded: boolean
  /** The faulty nodes, and those whose wall clock has been wrong. */
  readonly #untrusted: Set<NodeId>
  #committedThrough = 0
  /** True while faults are injected. Afterwards `later` drops tasks, to undo nothing twice. */
  active = false

  constructor(parts: {
    readonly world: World
    readonly swarm: SwarmOptions
    readonly counts: FaultCounts
    readonly nodes: readonly FaultableNode[]
    readonly membership: Membership
    readonly network: Network
    readonly disturbance: Disturbance
    readonly quorum: (n: number) => number
    readonly noted: (event: string) => void
    /** The nodes whose disks may be corrupted. If null, the fault atlas (atlas.ts) decides. */
    readonly frail: ReadonlySet<NodeId> | null
    readonly faulty: ReadonlySet<NodeId>
  }) {
    this.#untrusted = new Set(parts.faulty)
    this.world = parts.world
    this.swarm = parts.swarm
    this.counts = parts.counts
    this.nodes = parts.nodes
    this.membership = parts.membership
    this.network = parts.network
    this.disturbance = parts.disturbance
    this.quorum = parts.quorum
    this.noted = parts.noted
    const { frail } = parts
    this.#cutsAdded = frail !== null
    const { hopeless } = parts.swarm
    const committed = () => this.#committed()
    this.atlas = new FaultAtlas(parts.world.seed, {
      ...{ members: parts.membership, hopeless, committed, frail },
    })
  }

  /** The highest commit index seen so far, even if no running node knows it at the moment. */
  #committed(): number {
    for (const { commitIndex } of this.nodes)
      this.#committedThrough = Math.max(this.#committedThrough, commitIndex)
    return this.#committedThrough
  }

  get ids(): NodeId[] {
    return this.nodes.map((node) => node.id)
  }

  /** Whether the node's wall clock may be wrong. That counts it among the f faulty replicas. */
  allowWrongClock(id: NodeId): boolean {
    const { nodes } = this.swarm
    const f = Math.max(1, faultsMax(nodes))
    if (this.#untrusted.size < f) this.#untrusted.add(id)
    return this.#untrusted.has(id)
  }

  /** Runs the task unless the faults have ended by then. */
  later(ms: number, task: () => void): void {
    this.world.after(ms, () => {
      if (this.active) task()
    })
  }

  leader(nth: number): FaultableNode | null {
    const leaders = this.nodes.filter((node) => node.leads)
    return leaders[nth % leaders.length] ?? null
  }

  /** Returns the node that a fault's target selects, or null if no node is running. */
  resolve(target: Target): FaultableNode | null {
    const leader = target.rule === 'leader' ? this.leader(target.nth) : null
    if (leader !== null) return leader
    const living = this.nodes.filter((node) => node.alive && !node.paused)
    return living[target.nth % living.length] ?? null
  }

  /** All nodes, including failed ones, beginning with the target. */
  from(target: Target): FaultableNode[] {
    const leader = target.rule === 'leader' ? this.leader(target.nth) : null
    const first = leader === null ? target.nth % this.nodes.length : this.nodes.indexOf(leader)
    return [...this.nodes.slice(first), ...this.nodes.slice(0, first)]
  }

  /** Returns the node ids in the drawn `order`, with the leader first if it is the target. */
  ordered(order: readonly number[], target: Target): NodeId[] {
    const ids = order.flatMap((at) => this.nodes[at]?.id ?? [])
    // `order` covers only the initial nodes, so insert the added ones at random positions.
    if (this.#cutsAdded)
      for (const [i, { id }] of this.nodes.slice(order.length).entries())
        ids.splice(deriveRandom(target.nth, i) % (ids.length + 1), 0, id)
    const first = target.rule === 'leader' ? this.leader(target.nth)?.id : undefined
    if (first === undefined) return ids
    return [first, ...ids.filter((id) => id !== first)]
  }

  restartLater(node: FaultableNode, ms: number): void {
    this.later(ms, () => {
      if (!node.alive) node.start()
    })
  }

  /** Restarts the node after its scheduled crash, but not before `ms`. Then calls `started`. */
  restartAfterCrash(node: FaultableNode, ms: number, started: () => void = () => {}): void {
    const watch = () => {
      if (!node.alive) {
        node.start()
        started()
      } else if (node.armed) this.later(WATCH_MS, watch)
    }
    this.later(ms, watch)
  }
}
