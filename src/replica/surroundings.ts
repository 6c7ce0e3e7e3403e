/**
 * The replica's environment besides its disk: clock, peers and event listener. A real node passes
 * timers and sockets, the simulator its own clock and network. No callback runs inside the call
 * that registered it.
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
  /** Runs the task after pending I/O. */
  soon(task: () => void): void
  /** Runs state machine work, before further I/O if possible. */
  work(task: () => void): void
  /** Starts a time slice of long work. The returned function is true once `ms` are used up. */
  slice(ms: number): () => boolean
}

export interface ReplicaEvents {
  /** The node must stop. This may be called several times before it has stopped. */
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
  /** Calls the peer's `StateTransfer.asked`, and passes its response to the local `answered`. */
  askPart(from: NodeId, snapshot: Uint8Array, part: Uint8Array): void
  /** No more parts are requested from this peer for now. */
  leaveParts(from: NodeId): void
  /** Advertises to all peers an offer to lead with this priority. Null withdraws the offer. */
  offerToLead?(priority: number | null): void
  /** Returns the priority in a connected peer's current offer to lead, or null. */
  offerOf?(id: NodeId): number | null
  /** Probes a silent peer's machine, and calls `onLost` if it fails. Safe to call at each tick. */
  probe?(id: NodeId, times: ProbeTimes, onLost: () => void): void
}

export interface ProbeTimes {
  /** The probe's timeout, unless the measured round-trip time requires a longer one. */
  readonly waitMsMin: number
  /** The interval between the result of one probe and the next probe. */
  readonly pauseMs: number
}

/** Optional methods, which protocols written for an earlier release lack. */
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
