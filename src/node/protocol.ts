/** What a node needs to know about its protocol in addition to what its replica does. */

import type { HandshakeSeals } from '../consensus/authentication/handshake-seals.js'
import type { Keyring } from '../consensus/authentication/keyring.js'
import type { ReplicaKeys } from '../consensus/authentication/replica-keys.js'
import type { Voice } from '../consensus/authentication/sealed.js'
import type { NodeId } from '../consensus/ids.js'
import type { PbftStatus } from '../gen/quorate/v1/quorate.js'
import type { NodeError } from '../replica/errors.js'
import type { Recordable } from '../replica/incident/recordable.js'
import type { Consensus } from '../replica/surroundings.js'
import type { ByzantineReplica } from './byzantine-replica.js'
import type { PeerEpochs } from './members/peer-epochs.js'

export interface NodeProtocol<
  M extends { readonly type: string },
  R extends { readonly type: string },
> extends Consensus<M, R> {
  /** Whether the cluster has formed. This can be told from a damaged log, too. */
  isBootstrapped(records: readonly R[]): boolean
  /** Null if members trust each other. */
  readonly signing: Signing | null
  readonly seals: HandshakeSeals
  /** W: of this many members that say the same, at least one is honest. */
  readonly weakQuorum: number
  /** Null if the node cannot simulate faulty behaviour. */
  readonly byzantine: ByzantineReplica | null
  /** Whether this replica's key has been replaced by another one. Absent: there are no keys. */
  isReplaced?(): boolean
  /** Whether this replica was removed, and a restart would find that. Absent: the log tells. */
  wasRemoved?(id: NodeId): boolean
  /** Absent with Raft. */
  readonly epochs?: PeerEpochs
  /** Returns an error if the cluster has made another change than the cluster file lists. */
  fileConflict?(): NodeError | null
  /** Takes over the keys in the log, before any peer is heard. Throws NodeError. */
  readKeys?(records: readonly R[]): void
  /** Returns the core that was recovered last, for the recorder. */
  recordable(): Recordable<M>
  /** Details of the core for `status`. */
  details(): PbftStatus | undefined
}

/** The keys of a cluster whose replicas do not trust each other. */
export interface Signing {
  readonly keyring: Keyring
  /** The keys of the replicas in each epoch. */
  readonly replicaKeys: ReplicaKeys
  /** Signs as this replica. */
  readonly voice: Voice
  /**
   * Signs as a client, for requests that this node submits on behalf of clients that trust it. It
   * uses another key than the replica: signatures of a replica must not be valid for a client
   * (PROTOCOL 8). Null if the node submits no requests.
   */
  readonly client: Voice | null
}
