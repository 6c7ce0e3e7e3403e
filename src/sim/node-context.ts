/** What a simulated node needs from its cluster. */
import type { Core, CoreStatus, Entry, Member, SnapshotDelivery } from '../consensus/contract.js'
import type { NodeId, RequestId } from '../consensus/ids.js'
import type { Application } from './application.js'
import type { SimByzantine } from './byzantine.js'
import type { AppendedRequests } from './checkers/appended.js'
import type { ClusterChecker } from './checkers/cluster.js'
import type { WorkCounter } from './checkers/effort.js'
import type { ProtocolChecker } from './checkers/protocol.js'
import type { VisibleStateChecker } from './checkers/shown.js'
import type { FaultKind } from './faults.js'
import type { Membership } from './membership.js'
import type { Handshake } from './node/identity.js'
import type { SimProtocol } from './protocol.js'
import type { SentSnapshot } from './snapshot-stream.js'
import type { SwarmOptions } from './swarm.js'
import type { World } from './world.js'

/** Probabilities and delays that injected faults can change. */
export interface Disturbance {
  slowMachineMs: number
  slowDiskMs: number
  /** Raft only: the node whose syncs take half an election timeout longer, if any. */
  slowDiskOf?: NodeId | undefined
  snapshotFails: number
  /** Probability that a bit flips in a snapshot, or in a part of one, while it is sent. */
  snapshotFlips: number
}

export interface NodeContext<M extends { readonly type: string }, R, O, C extends Core<M, R>> {
  readonly world: World
  readonly swarm: SwarmOptions
  readonly sim: SimProtocol<M, R, O, C>
  readonly application: Application
  readonly checker: ClusterChecker
  readonly appended: AppendedRequests
  /** Checks the state that the node exposes to readers. Null disables that check. */
  readonly shown: VisibleStateChecker | null
  readonly protocolChecker: ProtocolChecker<C, M, R>
  readonly members: readonly Member[]
  /** Whether an empty log is bootstrapped with `members`. If false, a leader sends them. */
  readonly formsLog: boolean
  readonly membership: Membership
  /** Identifies the node's data directory. */
  readonly uid: string
  /** Whether peers may reject this node's signatures: it is Byzantine, or its key has changed. */
  readonly mayBeRejected: boolean
  /** The node's behaviour if it is Byzantine, otherwise null. */
  readonly byzantine: SimByzantine<M, R, C> | null
  /** Whether the node may refuse to start, because corruption can leave nothing to start from. */
  readonly mayRefuse: boolean
  /** Whether faults may delete or replace one of this node's snapshot files. */
  readonly mayLoseSnapshots: boolean
  isRunning(id: NodeId): boolean
  /** By node: the leader priority with which a running node offers to take over leadership. */
  readonly offers: Map<NodeId, number | null>
  send(from: NodeId, to: NodeId, bytes: Uint8Array): void
  sendSnapshot(
    from: NodeId,
    to: NodeId,
    sent: SentSnapshot,
    done: (end: SnapshotDelivery) => void,
  ): void
  /** Sends a request for a part of a snapshot, subject to the usual message faults. */
  requestPart(by: NodeId, from: NodeId, bytes: Uint8Array): void
  sendPart(from: NodeId, to: NodeId, bytes: Uint8Array): void
  /** Returns the snapshot part that `source` really sends, perhaps corrupted, or null for none. */
  partToSend(source: NodeId, part: Uint8Array | null): { readonly part: Uint8Array | null } | null
  readonly disturbance: Disturbance
  readonly effort: WorkCounter
  /** Counts a fault that took effect inside the node. */
  struck(kind: FaultKind): void
  stepped(status: CoreStatus): void
  noted(event: string): void
  /** Reports that the state machine rejected a request as already acknowledged by its client. */
  refused(id: NodeId, request: RequestId): void
  /** Reports that the node has executed the entry, so that clients get its results. */
  answered(id: NodeId, entry: Entry, answers: readonly Uint8Array[]): void
  /** The node's process has exited, so its operating system closes the connections. */
  closeConnections(id: NodeId): void
  /** Connects a node that has just started to its peers. */
  announce(id: NodeId): void
  /** Exchanges handshakes with every peer that can be reached. */
  greet(by: NodeId, greeted: (greeting: Handshake) => void): void
}
