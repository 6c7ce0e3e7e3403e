/** PBFT's replicas: those of the newest epoch that is known. Only signed requests change them. */

import type { Configuration, CoreStatus, Member } from '../../consensus/contract.js'
import { FIRST_EPOCH, type NodeId } from '../../consensus/ids.js'
import { membersAfter } from '../../consensus/key-change.js'
import type { ChangeOutcome } from '../../consensus/member-change.js'
import { quorum, weakQuorum } from '../../consensus/pbft/quorum.js'
import { dataRefused, type NodeError } from '../../replica/errors.js'
import type { Route } from '../../rpc/types.js'
import type { TransferRefusal } from '../../server/served-node.js'
import {
  endpointsOf,
  type KnownMember,
  membersAtStartup,
  replicasAfter,
} from '../directory/known.js'
import { Membership } from '../members/membership.js'
import type { Node } from '../node.js'
import { type ReplicaReports, SignedChanges } from './signed-changes.js'

interface Epochs extends ReplicaReports {
  /** Whether this replica's key has been replaced by another one. */
  isReplaced(): boolean
  /** Whether the replica `id` was removed, and the removal is durable on this node. */
  wasRemoved(id: NodeId): boolean
  /** Returns an error if the cluster file lists a change that differs from the one committed. */
  fileConflict(): NodeError | null
}

const unsupported = (): Promise<ChangeOutcome> => Promise.resolve({ type: 'Unsupported' })

export class PbftMembership extends Membership {
  readonly replaceMember: Membership['replaceMember'] = unsupported
  readonly setJoinToken: Membership['setJoinToken'] = unsupported
  readonly #epochs: Epochs
  #newest: readonly KnownMember[]
  #epoch = FIRST_EPOCH
  /** The member list last passed to the communicator. */
  #connected: readonly KnownMember[]
  /** The peers that have said that this node was removed. */
  readonly #removedBy = new Set<NodeId>()

  constructor(node: Node, epochs: Epochs) {
    super(node)
    this.#epochs = epochs
    this.#newest = membersAtStartup(node.config)
    this.#connected = this.list
  }

  get list(): readonly KnownMember[] {
    const { epoch, changes } = this.#epochs.keys
    if (epoch !== this.#epoch) this.#newest = replicasAfter(this.#newest, changes)
    this.#epoch = epoch
    return this.#newest
  }

  changes(): null {
    return null
  }

  calls(): null {
    return null
  }

  signedChanges(): SignedChanges {
    return new SignedChanges(this.node, this.#epochs)
  }

  transferLeadership(): TransferRefusal {
    const reason = 'with PBFT the view determines the primary, and it cannot be chosen'
    return { type: 'Refused', reason: this.node.replica.unavailable() ?? reason }
  }

  peerRoutes(): Route[] {
    return []
  }

  follow({ configuration }: CoreStatus): void {
    const { name, communicator, life } = this.node
    const conflict = this.#epochs.fileConflict()
    if (conflict !== null) return life.fail(conflict)
    if (this.list !== this.#connected) {
      this.#connected = this.list
      const directories = this.directoriesIn(configuration)
      communicator.setPeers(endpointsOf(this.list, name))
      communicator.setFormed(directories)
      this.forming.formed(directories)
    }
    if (this.#epochs.isReplaced()) this.endRemoved("another key has replaced this replica's")
  }

  /**
   * Returns the members after all known changes. The node may know of later epochs than its core
   * does, and connects to the newest replicas.
   */
  directoriesIn({ members }: Configuration): readonly Member[] {
    return membersAfter(members, this.#epochs.keys.changes)
  }

  /** Uses the current size if it is larger: f may have grown since the cluster file was written. */
  protected override weakQuorum(): number {
    return Math.max(super.weakQuorum(), weakQuorum(this.list.length))
  }

  protected endAsCopy(why: string): void {
    const { dataDir, life } = this.node
    const error = dataRefused(
      `this data directory is a copy: ${why}. ` +
        'To make a cluster of copies, start fresh ones where they cannot reach the originals (docs/backups.md#rehearse-a-restore)',
    )
    life.fail(error, dataDir.refuse(error.message))
  }

  /**
   * Returns why this replica has no quorum, or null. It counts connections, because even an
   * isolated replica knows its view's primary.
   */
  cutOff(): string | null {
    const all = this.list.length
    const count = this.list.filter(({ id }) => this.isConnected(id)).length
    return count >= quorum(all) ? null : `no quorum: ${count} of ${all} replicas are connected`
  }

  wasRemoved(id: NodeId): boolean {
    return this.#epochs.wasRemoved(id)
  }

  mayBeNew(): boolean {
    return false
  }

  /**
   * Stops this replica once f+1 peers confirm its removal, but not when it merely sees the removal
   * itself. Otherwise:
   * 1. n5 of five is removed. It has a quorum of checkpoints for the end of the epoch, and stops.
   * 2. Its own checkpoint message was lost, and the faulty n4 withholds its checkpoint.
   * 3. n1, n2 and n3 would never enter the next epoch.
   */
  heardRemoved(by: NodeId): void {
    this.#removedBy.add(by)
    const count = this.list.filter(({ id }) => this.#removedBy.has(id)).length
    if (count >= weakQuorum(this.list.length)) this.endRemoved()
  }
}
