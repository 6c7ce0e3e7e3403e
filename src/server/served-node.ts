/** What the services need from their node. */

import type { Request } from '../consensus/contract.js'
import type { Features } from '../consensus/features.js'
import type { NodeId } from '../consensus/ids.js'
import type { ChangeOutcome } from '../consensus/member-change.js'
import type { TargetFaults } from '../gen/quorate/v1/faults.js'
import type { DiagnoseResponse, StatusResponse } from '../gen/quorate/v1/quorate.js'
import type { ReadDone, SubmitDone } from '../replica/driver/outcomes.js'
import type { Reservation } from '../rpc/types.js'
import type { Requester } from '../rpc/work-queue.js'
import type { MemberCalls } from './etcd/member-changes.js'
import type { SignedSubmissions } from './signed-submissions.js'

export interface ServedNode {
  readonly replica: {
    /** Returns why the node does not serve yet, or null. */
    unavailable(): string | null
    /** Features that the cluster has enabled, as far as this node has applied the log. */
    readonly features: Features
    readonly machine?: { isBlocked(request: Request): boolean }
    appliedIndex(): number
  }
  readonly requests: ServedRequests
  readonly members: ServedMembers
  readonly status: {
    /** Returns why the node cannot yet serve stale reads and watches locally, or null. */
    catchingUp(): string | null
    report(): StatusResponse
    diagnose(): DiagnoseResponse
  }
}

export interface ServedRequests {
  /** The default and maximum timeout of a command. */
  readonly commandTimeoutMs: number
  readonly commandBytesMax: number
  /** Verifies and replies to signed requests. Null with Raft, where nothing is signed. */
  readonly signed?: SignedSubmissions | null
  /**
   * Returns why the state machine rejects a client's call, or null. `isKeyValue` is true if the
   * client has marked the call as meant for the key-value store.
   */
  machineRefusal?(isKeyValue: boolean, request?: Request): string | null
  /** Reserves the memory of a client's command with a large response, before it is submitted. */
  reserveResponse?(
    request: Request,
    timeoutMs: number,
    sender: Sender,
    way?: RoutingOptions,
  ): Reserved
  /** Submits a request to the log. PBFT skips an ordered read whose `sender` has disconnected. */
  submit(
    request: Request,
    timeoutMs: number,
    done: SubmitDone,
    way?: RoutingOptions,
    sender?: Sender,
  ): void
  read(timeoutMs: number, done: ReadDone, way?: RoutingOptions): void
  /**
   * Queries the state machine as it is now. Returns a promise if that takes long. The query has the
   * permissions of the client key `principal`, and stops when the `requester` disconnects.
   */
  query(
    query: Uint8Array,
    principal?: Uint8Array,
    requester?: Requester,
  ): Uint8Array | Promise<Uint8Array>
}

export interface ServedMembers {
  /**
   * Returns why these features cannot be enabled now, or null if every member can read them.
   * `except`: a member that is about to leave, and need not read them.
   */
  cannotEnable(features: Features, except?: NodeId): string | null
  /** `cannotRaise` returns why a custom state machine cannot move to this version, or null. */
  readonly machines?: { cannotRaise(version: number): string | null }
  /** Returns a member's client endpoint as `host:port`, or an empty string if none is known. */
  clientEndpointOf(name: NodeId): string
  /** Starts a leadership transfer. Returns why it is rejected, or null if it has begun. */
  transferLeadership(to: NodeId): TransferRefusal | null
  /** The membership calls, which any member accepts. Null if changes need operators' signatures. */
  calls?(): MemberCalls | null
  /** Replaces a member. Works only on the leader. Absent if the members cannot change. */
  replaceMember?(
    request: { readonly member: string; readonly peerUrls: readonly string[] },
    timeoutMs: number,
  ): Promise<ChangeOutcome>
  setJoinToken?(
    request: { readonly peerUrl: string; readonly tokenHash: Uint8Array },
    timeoutMs: number,
  ): Promise<ChangeOutcome>
  /** The SHA-256 of the CA certificate that signs the members' certificates, if any. */
  memberAuthority?(): Uint8Array | null
}

export type Sender = Pick<Requester, 'peer' | 'path' | 'cancelled' | 'holdUntilSent'>

/**
 * The reservation of a write's response, or null if that is small. It is a promise if the write has
 * to wait. The promise rejects with RpcError if the write must not be proposed.
 */
export type Reserved = Reservation | null | Promise<Reservation | null>

export interface RoutingOptions {
  /** Whether a node that does not lead forwards the request, and waits while there is no leader. */
  readonly forward: boolean
  /** PBFT: true if the client contacts a backup only when it broadcasts to all replicas. */
  readonly isBroadcast?: boolean
}

export type TransferRefusal =
  | { readonly type: 'NotLeader'; readonly leader: NodeId | null }
  | { readonly type: 'Refused'; readonly reason: string }

export interface FaultSwitch {
  unknownNodes(ids: readonly NodeId[]): NodeId[]
  setPartition(blocked: readonly NodeId[], ttlMs: number): void
  setFaults(targets: readonly TargetFaults[], ttlMs: number): void
  faults(): {
    blocked: readonly NodeId[]
    ttlLeftMs: number
    targets: readonly TargetFaults[]
    faultsTtlLeftMs: number
  }
  readonly byzantineKinds: readonly string[]
  setByzantine(kinds: readonly string[]): void
  byzantine(): { readonly kind: string; readonly acted: number }[]
}
