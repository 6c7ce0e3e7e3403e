/** What a node needs to know about its protocol in addition to what its replica does. */

import type { HandshakeSeals } from '../../consensus/authentication/handshake-seals.js'
import type { Keyring } from '../../consensus/authentication/keyring.js'
import type { ReplicaKeys } from '../../consensus/authentication/replica-keys.js'
import type { SigningIdentity } from '../../consensus/authentication/sealed.js'
import type { Recordable } from '../../diagnostics/incident/recordable.js'
import type { Traceable } from '../../diagnostics/trace/step-recorder.js'
import type { PbftStatus } from '../../gen/quorate/v1/quorate.js'
import type { Consensus } from '../../replica/surroundings.js'
import type { MemberProof } from '../../rpc/communicator/types.js'
import type { CallKeys } from '../../server/call-verifier.js'
import type { Divergence } from '../data/divergence.js'
import type { Membership } from '../members/membership.js'
import type { Node } from '../node.js'
import type { SessionClientOptions } from '../requests/session-client.js'
import type { SignedReplies } from '../requests/signed-replies.js'
import type { ByzantineSwitches } from './byzantine.js'
import type { ClientList } from './client-list.js'

export type TaggedUnion = { readonly type: string }

export interface ProtocolTraits {
  membership(node: Node): Membership
  /** Creates the service that signs replies to clients, or null if clients trust each member. */
  signedReplies(node: Node): SignedReplies | null
  /** The keys that verify clients' signed calls. Absent if clients sign nothing. */
  readonly callKeys?: CallKeys
  /** The accepted client keys. Absent if clients sign nothing. */
  readonly clientList?: ClientList
  /** How the node submits requests of its own. */
  readonly submitting: Pick<SessionClientOptions, 'requestSigner' | 'refusal' | 'isKeyRemoved'>
  /** Signs this member's votes for maintenance. Absent if the members trust each other. */
  readonly voice?: SigningIdentity & { isValidIn(epoch: number): boolean }
  /** Returns how members authenticate their peer streams, or undefined if they do not. */
  memberProof(): MemberProof | undefined
  readonly seals: HandshakeSeals
  /** f+1: among this many members that agree, at least one is correct. */
  readonly weakQuorum: number
  /**
   * True if a leader is elected, and only the leader hears from all members (Raft). False if the
   * role rotates (PBFT).
   */
  readonly electsLeader: boolean
  /** Whether the members take snapshots at the same indices and vote on their digests (PBFT). */
  readonly certifiesState: boolean
  /** PBFT: returns how the others' checkpoint digests differ from this member's, or null. */
  divergence?(): Divergence | null
  /** PBFT: returns the primary that this replica last found to delay requests, or null. */
  lastDelay?(): { readonly primary: string; readonly view: number; readonly agoMs: number } | null
  /** The role that `status` reports before the replica runs. */
  readonly firstRole: string
  /** A member that lags by more committed entries than this is not ready. */
  readonly behindMax: number
  /** The faulty behaviours that can be injected. */
  readonly byzantine: ByzantineSwitches
  /** Returns advice for the operator of a node that is not ready, or null. */
  advice(): string | null
  counters(node: Node): [string, number][]
  /** Details of the core for `status`. */
  details(): PbftStatus | undefined
}

export interface NodeProtocol<M extends TaggedUnion, R extends TaggedUnion>
  extends ProtocolTraits,
    Consensus<M, R> {
  /** Whether the cluster has been bootstrapped. This works on a corrupted log, too. */
  isBootstrapped(records: readonly R[]): boolean
  /** Adopts the key changes in the log, before any peer connects. Throws NodeError. */
  readKeys?(records: readonly R[]): void
  /** Returns the running core, for the incident recorder. */
  recordable(): Recordable<M>
  /** Returns the running core, for tracing. */
  traceable(): Traceable<M, R>
}

export interface SigningKeys {
  readonly keyring: Keyring
  /** The keys of the replicas in each epoch. */
  readonly replicaKeys: ReplicaKeys
  readonly voice: SigningIdentity
  /**
   * Signs as a client, for requests that this node submits on behalf of clients that trust it. It
   * uses another key than the replica: signatures of a replica must not be valid for a client
   * (PROTOCOL 8). Null if the node submits no requests.
   */
  readonly client: SigningIdentity | null
}
