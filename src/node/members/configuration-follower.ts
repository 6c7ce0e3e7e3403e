/**
 * Applies the log's information about the cluster to this node: its members, and the oldest release
 * that can read it.
 */

import type { Log } from '../../base/log.js'
import type { Configuration, CoreStatus, Member } from '../../consensus/contract.js'
import { type Features, releaseOf, unreadable } from '../../consensus/features.js'
import type { NodeId } from '../../consensus/ids.js'
import { membersAfter } from '../../consensus/key-change.js'
import { hasRemoved } from '../../consensus/member-change.js'
import { weakQuorum } from '../../consensus/pbft/quorum.js'
import type { NodeError } from '../../replica/errors.js'
import type { Communicator } from '../../rpc/communicator/communicator.js'
import type { NodeConfig } from '../config.js'
import { clusterOf, type DataDir } from '../data-dir.js'
import { etcdMembers } from '../etcd.js'
import type { Life } from '../life.js'
import type { NodeReplica } from '../node-replica.js'
import { endpointsOf, type KnownMember, type Remembered, writeMembers } from './known.js'

export interface FollowerParts {
  readonly config: NodeConfig
  readonly dataDir: DataDir
  readonly communicator: Communicator
  readonly replica: NodeReplica
  readonly log: Log
  readonly life: Pick<Life, 'fail' | 'close'>
  /** PBFT: whether this replica's key was replaced. */
  readonly isReplaced: () => boolean
  /** As in NodeProtocol. */
  readonly fileConflict: () => NodeError | null
  /** Announces the data directories of the members to the peers. */
  readonly formed: (members: readonly Member[]) => void
}

export class ConfigurationFollower {
  readonly #parts: FollowerParts
  /** The members of the last configuration that was committed. */
  #members: readonly KnownMember[]
  /** Whether the peers include members of a configuration that may still be truncated. */
  #isChanging = false
  /** The peers that have said that this node was removed. */
  readonly #removedBy = new Set<NodeId>()
  /** Ends when the members' file is written. */
  #writing: Promise<void> = Promise.resolve()

  constructor(parts: FollowerParts) {
    this.#parts = parts
    this.#members = parts.replica.members
  }

  /** Resolves once no file is being written. */
  get written(): Promise<void> {
    return this.#writing
  }

  /**
   * Returns the values that stay the same for the life of the cluster, whichever members it has.
   */
  cluster(): Required<Omit<Remembered, 'nodeId' | 'members'>> {
    const clusterId = clusterOf(this.#parts.dataDir.identity)
    const { config } = this.#parts
    const { token, cluster } = etcdMembers(config)
    const initialToken = config.clusterToken
    return { clusterId, clusterToken: token, etcdClusterId: cluster, initialToken }
  }

  /** Called at each tick. */
  followMembers(): void {
    const { replica, dataDir, life } = this.#parts
    if (!dataDir.identity.formed && replica.appliedIndex() > 0) dataDir.setFormed().catch(life.fail)
    const status = replica.running?.driver.coreStatus
    if (status === undefined) return
    const { members } = replica
    if (replica.signing !== null) return this.#followReplicas(members, status)
    if (members !== this.#members || this.#isChanging) this.#connectTo(members, status)
    if (hasRemoved(status, replica.name)) this.endRemoved()
  }

  /**
   * Returns the members with their data directories. A PBFT node may know of later epochs than its
   * core, and talks to the replicas of the newest.
   */
  directoriesIn({ members }: Configuration): readonly Member[] {
    const keys = this.#parts.replica.signing?.replicaKeys
    return keys === undefined ? members : membersAfter(members, keys.changes)
  }

  /**
   * A PBFT replica ends only when f+1 say that it was removed, even if it knows that:
   * 1. n5 of five is removed. It has Q checkpoints for the end of the epoch, and ends.
   * 2. Its own checkpoint was lost, and the faulty n4 withholds its one.
   * 3. n1, n2 and n3 would never enter the next epoch.
   */
  heardRemoved(by: NodeId): void {
    const { signing, members } = this.#parts.replica
    this.#removedBy.add(by)
    const count = members.filter(({ id }) => this.#removedBy.has(id)).length
    if (signing === null || count >= weakQuorum(members.length)) this.endRemoved()
  }

  #followReplicas(members: readonly KnownMember[], { configuration }: CoreStatus): void {
    const { communicator, formed, isReplaced, fileConflict, replica, life } = this.#parts
    const conflict = fileConflict()
    if (conflict !== null) return life.fail(conflict)
    if (members !== this.#members) {
      this.#members = members
      const directories = this.directoriesIn(configuration)
      communicator.setPeers(endpointsOf(members, replica.name))
      communicator.setFormed(directories)
      formed(directories)
    }
    if (isReplaced()) this.endRemoved("another key has replaced this replica's")
  }

  /**
   * Informs peers and, through the data directory, later starts with an older release of the
   * enabled features.
   */
  followFeatures(features: Features): void {
    const { dataDir, communicator, log, life } = this.#parts
    // After a restart the log is replayed from the last snapshot, and enables fewer at first.
    if (unreadable(features, dataDir.identity.features).size === 0) return
    log.info({ features: [...features] }, `the cluster was upgraded to ${releaseOf(features)}`)
    communicator.setFeatures(features)
    dataDir.setFeatures(features).catch(life.fail)
  }

  /**
   * Until the configuration is committed, members that it removes are still needed:
   * 1. The leader is removed, and a follower has the entry.
   * 2. If the follower hung up now, its acknowledgement would not reach the leader.
   */
  #connectTo(members: readonly KnownMember[], status: CoreStatus): void {
    const { communicator, dataDir, replica, log, life } = this.#parts
    const { name } = replica
    const isCommitted = status.commitIndex >= (status.configuredAt ?? 0)
    const before = isCommitted ? [] : endpointsOf(this.#members, name)
    communicator.setPeers(new Map([...before, ...endpointsOf(members, name)]))
    communicator.setFormed(status.configuration.members)
    this.#isChanging = !isCommitted
    if (!isCommitted || members === this.#members) return
    this.#members = members
    const content = { ...this.cluster(), nodeId: name, members: [...members] }
    this.#writing = this.#writing
      .then(async () => {
        // If it fails, the next start finds its peers by the previous list, and the rest in the log.
        if (!(await writeMembers(dataDir.path, content, dataDir.disk)))
          log.warn({}, 'the disk is full: the list of members is not saved')
      })
      .catch(life.fail)
  }

  /** The messages are etcd's: operators search their logs for them. */
  endRemoved(text = 'the member has been permanently removed from the cluster'): void {
    const { dataDir, log, life } = this.#parts
    // A leader steps down first, and the client that removed it gets its answer.
    const isLeading = this.#parts.replica.running?.driver.coreStatus?.role === 'leader'
    if (isLeading || dataDir.identity.refused !== undefined) return
    const advice = `${text}: move ${dataDir.path} away`
    log.warn({}, advice)
    if (this.#parts.replica.signing === null)
      log.warn({ dataDir: dataDir.path }, 'data-dir used by this member must be removed')
    dataDir
      .refuse(advice)
      .then(() => life.close())
      .catch(life.fail)
  }
}
