/** What the services need from their node. */

import type { Request } from '../consensus/contract.js'
import type { Features } from '../consensus/features.js'
import type { NodeId } from '../consensus/ids.js'
import type { ChangeOutcome } from '../consensus/member-change.js'
import type { TargetFaults } from '../gen/quorate/v1/faults.js'
import type { DiagnoseResponse, StatusResponse } from '../gen/quorate/v1/quorate.js'
import type { ReadDone, SubmitDone } from '../replica/driver/outcomes.js'
import type { Requester } from '../rpc/work-queue.js'
import type { MemberCalls } from './etcd/member-changes.js'
import type { SignedSubmissions } from './signed-submissions.js'

export interface ServedNode {
  readonly replica: {
    /** Returns why the node does not serve yet, or null. */
    unavailable(): string | null
    /** Features that the cluster has enabled, as far as this node has applied the log. */
    readonly features: Features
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
  /** Timeout of commands without one of their own. */
  readonly commandTimeoutMs: number
  readonly commandBytesMax: number
  /** Null with Raft, where nothing is signed. */
  readonly signed?: SignedSubmissions | null
  /**
   * Returns why the state machine rejects a client's call, or null. `isKeyValue`: the client has
   * marked it as one of the key-value store.
   */
  machineRefusal?(isKeyValue: boolean, request?: Request): string | null
  /** `sender`: a read that PBFT orders is skipped once this caller has left. */
  submit(request: Request, timeoutMs: number, done: SubmitDone, way?: Way, sender?: Sender): void
  read(timeoutMs: number, done: ReadDone, way?: Way): void
  /**
   * Queries the state machine as it is now. Returns a promise if that takes long. `principal`: the
   * key whose permissions the query has. The work ends when the `requester` leaves.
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
  /** `cannotRaise` returns why an embedder's machine cannot rise to this version now, or null. */
  readonly machines?: { cannotRaise(version: number): string | null }
  /** Returns `host:port` for clients of a member, or an empty string. */
  clientEndpointOf(name: NodeId): string
  /** Returns null if the transfer has begun. */
  transferLeadership(to: NodeId): TransferRefusal | null
  /** The membership calls, which any member accepts. Null if changes need operators' signatures. */
  calls?(): MemberCalls | null
  /** Works only on the leader. Absent if the members cannot change. */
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

export type Sender = Pick<Requester, 'peer' | 'path' | 'cancelled'>

export interface Way {
  /** Whether a node that does not lead forwards the request, and waits while there is no leader. */
  readonly forward: boolean
  /** PBFT: the client contacts a backup only by broadcasting the request to all replicas. */
  readonly isBroadcast?: boolean
}

export type TransferRefusal =
  | { readonly type: 'NotLeader'; readonly leader: NodeId | null }
  | { readonly type: 'Refused'; readonly reason: string }

/** What the fault-injection service needs. Absent unless it is enabled. */
export interface FaultSwitch {
  /** Returns the names that are not members of the cluster. */
  unknownNodes(ids: readonly NodeId[]): NodeId[]
  setPartition(blocked: readonly NodeId[], ttlMs: number): void
  setFaults(targets: readonly TargetFaults[], ttlMs: number): void
  faults(): {
    blocked: readonly NodeId[]
    ttlLeftMs: number
    targets: readonly TargetFaults[]
    faultsTtlLeftMs: number
  }
  /** The available Byzantine behaviours. */
  readonly byzantineKinds: readonly string[]
  setByzantine(kinds: readonly string[]): void
  byzantine(): { readonly kind: string; readonly acted: number }[]
}
