/**
 * What a replica is given besides its disk: time, peers, and a listener. A process passes timers and
 * sockets, the simulator its own clock and network. No callback runs inside the call that registered it.
 */

import type { Log } from '../base/log.js'
import type {
  Core,
  Effect,
  Entry,
  Note,
  Protocol,
  Self,
  SnapshotDelivery,
  SnapshotMeta,
} from '../consensus/contract.js'
import type { NodeId } from '../consensus/ids.js'
import type { CommunicatorPort } from './driver/ports.js'
import type { Codec } from './driver/setup.js'
import type { NodeError } from './errors.js'
import type { Hashing } from './state-transfer/tree.js'

export interface Surroundings {
  readonly clock: Clock
  readonly log: Log
  readonly events: ReplicaEvents
}

export interface Clock {
  /** Monotonic, in ms. */
  now(): number
  /** In ms since 1970. It may be set forward and back. */
  wall(): number
  after(ms: number, task: () => void): void
  /** Runs the task after the input and output that are waiting. */
  soon(task: () => void): void
  /** Runs work of the state machine, before further input and output if possible. */
  work(task: () => void): void
  /** Begins a slice of long work. The result tells whether `ms` are used up. */
  slice(ms: number): () => boolean
}

export interface ReplicaEvents {
  /** The node must stop. It may be called again until it has. */
  failed(error: NodeError): void
  note(note: Note): void
  ticked?(now: number): void
  /** Called right after each entry, in order. `ms`: how long it took. */
  applied?(entry: Entry, answers: readonly Uint8Array[], ms: number): void
  /** A snapshot of this node's own state is on disk. `ms`: how long that took. */
  snapshotSaved?(ms: number): void
  /** A chunk of a snapshot has been restored. */
  restoring?(): void
}

/** The other members. Messages may be lost, duplicated, or reordered by a reconnection. */
export interface Peers extends Pick<CommunicatorPort, 'returnsProbes' | 'arriving'> {
  connected(id: NodeId): boolean
  send(to: NodeId, message: Uint8Array): void
  /** Streams what `OutgoingSnapshots` reads to the peer's `IncomingSnapshots`. */
  sendSnapshot(to: NodeId, snapshot: SnapshotMeta, done: (end: SnapshotDelivery) => void): void
  /** Calls the peer's `StateTransfer.asked`, and passes its answer to `answered` here. */
  askPart(from: NodeId, snapshot: Uint8Array, part: Uint8Array): void
  /** No more parts are requested from this peer for now. */
  leaveParts(from: NodeId): void
  /** Reports to all peers that this node offers to lead with this priority or, with null, does not. */
  offerToLead?(priority: number | null): void
  /** Returns what a connected peer has reported last, or null. */
  offerOf?(id: NodeId): number | null
  /** Calls back if the machine of this silent peer does not answer. It may be called at each tick. */
  probe?(id: NodeId, times: ProbeTimes, onLost: () => void): void
}

export interface ProbeTimes {
  /** The time that the machine has for an answer, unless its round trips ask for more. */
  readonly waitMsMin: number
  /** From the result of one probe to the next probe. */
  readonly pauseMs: number
}

/** Absent in protocols that were written for an earlier release. */
type OfLostData = 'hasLostEnd' | 'hasLostBeginning' | 'withoutSnapshots'

/** A protocol with its options. */
export interface Consensus<
  M extends { readonly type: string },
  R,
  C extends Core<M, R> = Core<M, R>,
> {
  /** `decodeMessage` returns only messages whose signatures have been verified. */
  readonly protocol: Omit<Protocol<M, R, never>, 'recover' | keyof Codec<M, R> | OfLostData> &
    Partial<Pick<Protocol<M, R, never>, OfLostData>> &
    Codec<M, R>
  recover(records: readonly R[], self: Self): { core: C; effects: Effect<M, R>[] }
  /**
   * Whether the agreed time is compared with this node's wall clock (PROTOCOL 3). If not, the
   * leader's clock decides alone.
   */
  readonly wallClock: boolean
  /** How snapshots are divided into parts that are verified one by one. Absent: they are sent whole. */
  readonly parts?: Hashing | undefined
  /** Whether the recovered core does not vote, because it may have forgotten its promises. */
  isMute?(): boolean
}
