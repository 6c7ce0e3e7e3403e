/** The configuration of a communicator, and the events that it reports. */

import type { SealHashing } from '../../consensus/authentication/peer-session.js'
import type { SnapshotMeta } from '../../consensus/contract.js'
import type { Features } from '../../consensus/features.js'
import type { NodeId } from '../../consensus/ids.js'
import type { PeerAddress, PeerCondition, PeerMachine } from '../../gen/quorate/peer/v1/peer.js'
import type { SnapshotSource } from '../../replica/snapshots/outgoing.js'
import type { SkippingSender, SnapshotSink } from '../../replica/snapshots/sink.js'
import type { Network } from '../byte-stream.js'
import type { ClientTls } from '../tls/dial.js'

/** With these words a node ends its peers' streams when it stops in good order. */
export const STOPPING = 'the node is stopping'

/** With these words a node refuses a start that it has not met at its member's address. */
export const NOT_AT_ADDRESS = 'this start has not answered at the address of its member'

/** Who answers at the address of the member that a caller claims to be. */
export type Resident = 'caller' | 'another' | 'unknown'

/** How this node identifies itself to its peers. */
export interface Identity {
  readonly clusterId: string
  /** The previous cluster, if this node has started a new one with its data. */
  readonly formerClusterId?: string
  /** PBFT: the state before the first entry, as `genesisText` returns it. */
  readonly genesis?: string
  readonly nodeId: NodeId
  /** The uid of the data directory. */
  readonly uid: string
  readonly incarnation: number
  readonly protocol: 'raft' | 'pbft'
  /** Always 0. */
  readonly groupId: number
}

/** A successful handshake, in either direction. */
export interface HelloHeard {
  readonly nodeId: NodeId
  readonly uid: string
  /** What the peer says about formation; not interpreted here. */
  readonly bootstrap: Uint8Array
}

export interface Introduction {
  /** `host:port` or `https://host:port`. */
  readonly endpoint: string
  /** The name in its certificate. */
  readonly label: string
}

/** Why a caller with a valid identity is refused nevertheless. */
export interface Objection {
  /**
   * `signature`: its statements are not signed with its key. `start`: it is an old copy.
   * `malformed`: no honest member sends this. `cluster`: it has formed another cluster.
   * `unconfirmed`: it has not answered at its address. `copy`: its original answers there.
   */
  readonly code: 'signature' | 'start' | 'malformed' | 'cluster' | 'unconfirmed' | 'copy'
  readonly text: string
}

/**
 * Snapshots in parts, for PBFT replicas that have fallen behind. Parts are identified by their
 * hashes.
 */
export interface PartsHost {
  /**
   * A peer requests a part of our snapshot. Call `told` with null to send no answer, and with a
   * null `part` if it is not available.
   */
  asked(
    snapshot: Uint8Array,
    part: Uint8Array,
    done: (told: { readonly part: Uint8Array | null } | null) => void,
  ): void
  /** A peer's answer, not verified yet. */
  answered(from: NodeId, part: Uint8Array, data: Uint8Array | null): void
}

/** What handshakes say about state machines. */
export interface MachineHandshake {
  own(): PeerMachine
  /** Returns why a member with this machine cannot work with this node, or null. */
  problem(id: NodeId, machine: PeerMachine): string | null
  /** A member has named its machine, or none if it runs a release up to 0.3.0. */
  heard(id: NodeId, machine: PeerMachine | undefined): void
}

/** How members prove their identity to each other. */
export interface MemberProof {
  readonly hashing: SealHashing
  /** Returns a secret that only this member and this node know, or null if there is none. */
  secretWith(id: NodeId): Uint8Array | null
  /** Whether members without proof are refused once the cluster has enabled these features. */
  isRequired(features: Features): boolean
  /** Absent with Raft. */
  readonly epochs?: HandshakeEpochs
}

/** Encoded changes of PBFT's replicas, and the proofs that they were made. */
export interface ShownEpochs {
  readonly keyChanges: Uint8Array[]
  readonly epochProofs: Uint8Array[]
}

/** What handshakes say about PBFT's epochs, before either end has proved its identity. */
export interface HandshakeEpochs {
  /** The newest epoch that is proven to this node. */
  readonly known: number
  /** For a caller in this epoch whose key may have been replaced. */
  after(epoch: number): ShownEpochs
  heard(shown: ShownEpochs): void
  /** A caller says that it knows this epoch. */
  claimed(epoch: number): void
}

/** Returns what a handshake tells this peer about formation. */
export type BootstrapFor = (peer: NodeId) => Uint8Array

export interface CommunicatorOptions {
  readonly machines?: MachineHandshake
  /** What members tell each other about disks, backups and clients. `heard` gets it from welcome callers. */
  readonly condition?: { own(): PeerCondition; heard(condition: PeerCondition): void }
  readonly identity: Identity
  /** The endpoints of all other members: `host:port` or `https://host:port`. */
  readonly peers: ReadonlyMap<NodeId, string>
  /** A certificate of `quorate pki` is valid only for members of the cluster with this token. */
  readonly clusterToken?: string
  /** For peers with an `https://` endpoint. */
  readonly tls?: ClientTls
  /** Default: sockets. */
  readonly network?: Network
  /** For jitter and injected faults; new at each start. */
  readonly seed: number
  /** Sent in every handshake; replaced by `setBootstrap`. */
  readonly bootstrap: BootstrapFor
  /** Until the cluster has formed, only handshakes are exchanged. */
  readonly formed: boolean
  readonly limits?: Partial<CommunicatorLimits>
  /** If absent, the peer port trusts every caller. */
  readonly proof?: MemberProof
  /** Receives a peer's messages in the order in which they were written. The bytes may be kept. */
  readonly onMessage: (from: NodeId, message: Uint8Array) => void
  readonly onHello: (heard: HelloHeard) => void
  /** Returns the name in a member's certificate. Default: its id. */
  readonly labelOf?: (id: NodeId) => string
  /** Whether this member was permanently removed. Absent: members cannot be removed. */
  readonly wasRemoved?: (id: NodeId) => boolean
  /** Returns how others reach this node, if they may not know it. */
  readonly introduction?: () => Introduction | null
  /** Whether a caller with this id may have been added or have joined meanwhile. Absent: none may. */
  readonly mayBeNew?: (id: NodeId) => boolean
  readonly secondCluster?: {
    /** Gets each call, and each answer that is refused. Returns whether it is of a second cluster. */
    met(peer: PeerMet): boolean
    /** This peer has refused us as a member of one. */
    toldBy(id: NodeId): void
  }
  /** A peer reports that this node was removed. `bootstrap`: of the Hello that it has refused. */
  readonly onRemoved?: (by: NodeId, bootstrap: Uint8Array) => void
  /**
   * Called before a caller is welcomed. Returns why it must not take part, or null. `isProven`: it
   * has proved its identity. `resident` calls the member's address if it does not know yet.
   */
  readonly objection: (
    heard: HelloHeard,
    isProven: boolean,
    resident: () => Resident,
  ) => Objection | null
  /** A peer reports that another process with this data directory answers at this member's address. */
  readonly onCopy?: (by: NodeId) => void
  /** What members tell each other about their addresses. `heard` gets it unless the caller is outdated. */
  readonly address?:
    | {
        own(to: NodeId): PeerAddress | undefined
        heard(id: NodeId, address: PeerAddress): void
      }
    | undefined
  /**
   * A stream to or from this peer has ended, so its earlier statements may be outdated. It repeats
   * them when it reconnects.
   */
  readonly onGone: (nodeId: NodeId) => void
  /** The stream from this peer has ended after its last message, and no other has replaced it. */
  readonly onDisconnected?: (nodeId: NodeId) => void
  /** Opens a snapshot to be sent; null if it does not exist. */
  readonly openSnapshot: (
    snapshot: SnapshotMeta,
    done: (source: SnapshotSource | null) => void,
  ) => void
  /** A peer begins to send a snapshot. Returns the reason as a string to refuse it. */
  readonly receiveSnapshot: (
    from: NodeId,
    meta: Uint8Array,
    bytesTotal: number,
    sender?: SkippingSender,
  ) => SnapshotSink | string
  /** Absent: peers get no parts. */
  readonly parts?: PartsHost
  /** A Hello on an open stream was answered after this many seconds. */
  readonly onRoundTrip?: (peer: NodeId, seconds: number) => void
  readonly log: (event: CommunicatorEvent) => void
}

/** Who a peer says that it is. */
export interface PeerMet extends HelloHeard {
  readonly clusterId: string
  readonly label: string
  readonly targetNodeId: NodeId
}

/** Events for the log; each is reported once per change. */
export type CommunicatorEvent =
  | { readonly type: 'peer-connected'; readonly peer: NodeId; readonly endpoint: string }
  | { readonly type: 'peer-unreachable'; readonly peer: NodeId; readonly reason: string }
  /** The peer refuses us, or is not the member that we called. */
  | {
      readonly type: 'refused-by-peer'
      readonly peer: NodeId
      readonly code: string
      readonly text: string
    }
  /** `peer` is the name that it claims if a member has it, otherwise `?`. */
  | {
      readonly type: 'peer-refused'
      readonly peer: NodeId
      readonly code: string
      readonly text: string
    }
  | { readonly type: 'snapshot-failed'; readonly peer: NodeId; readonly reason: string }

/** Why the stream to a peer does not stay open. */
export interface LinkFailure {
  /** When it first failed (monotonic ms). */
  readonly since: number
  /** Why it failed last. */
  readonly reason: string
  /** Whether the peer has refused the handshake. */
  readonly isRefused: boolean
  /** Whether it began with an orderly stop of the peer. */
  readonly isAnnounced: boolean
  /** Streams in a row that have opened, and were then lost. */
  readonly breaks: number
}

/** Counters of one peer, for metrics. */
export interface PeerTraffic {
  readonly id: NodeId
  /** Our stream to it is open. */
  readonly connected: boolean
  /** Bytes of messages since the start. */
  readonly bytesSent: number
  readonly bytesReceived: number
  /** Messages dropped because there was no stream, its queue was full, or they were too large. */
  readonly sendsFailed: number
  readonly disconnects: number
}

export interface CommunicatorLimits {
  /**
   * Limits the messages and bytes that wait for one peer. New ones beyond them are dropped, and the
   * core sends them again.
   */
  readonly queuedMessagesMax: number
  readonly queuedBytesMax: number
  /**
   * Limits the messages and bytes that faults delay for one peer. New ones beyond them are dropped.
   */
  readonly delayedMessagesMax: number
  readonly delayedBytesMax: number
  /** A frame is written when it reaches this size; a larger message has its own frame. */
  readonly frameBytes: number
  /** Larger messages are dropped, as no peer accepts them. */
  readonly messageBytesMax: number
  /**
   * From the start of the connection to the answer to our Hello. Each attempt costs both sides a TLS
   * handshake, so members with little CPU need one that lasts.
   */
  readonly handshakeMsMax: number
  /** Interval of the Hellos that measure the round trip of an open stream. */
  readonly probeMs: number
  readonly backoffMsMin: number
  readonly backoffMsMax: number
  readonly snapshotChunkBytes: number
  /** Bytes sent and not accepted yet. */
  readonly snapshotWindowBytes: number
  readonly snapshotBytesPerSecond: number
  /** Either side gives up a snapshot after this time without progress. */
  readonly snapshotStallMs: number
}

const KIB = 1024
const MIB = 1024 * KIB

export const COMMUNICATOR_LIMITS: CommunicatorLimits = {
  queuedMessagesMax: 4_096,
  queuedBytesMax: 8 * MIB,
  delayedMessagesMax: 8_192,
  delayedBytesMax: 32 * MIB,
  frameBytes: 64 * KIB,
  messageBytesMax: 7 * MIB,
  handshakeMsMax: 10_000,
  probeMs: 5_000,
  backoffMsMin: 50,
  backoffMsMax: 2_000,
  snapshotChunkBytes: 256 * KIB,
  snapshotWindowBytes: 4 * MIB,
  snapshotBytesPerSecond: 64 * MIB,
  snapshotStallMs: 10_000,
}

/** How far a peer's wall clock is ahead of ours, give or take `errorMs`. */
export interface ClockOffset {
  readonly ms: number
  readonly errorMs: number
}
