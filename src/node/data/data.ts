/** A node's automatic maintenance of its data, with or without a client port. */

import { featureSet, releaseOf, unsupportedFeatures } from '../../consensus/features.js'
import type { ConfirmedBackups } from '../../server/confirmed-backups.js'
import type { Backups } from '../../server/etcd/backups.js'
import type { Wal } from '../../wal/wal.js'
import type { Archiver } from '../archive/archiver.js'
import type { Node } from '../node.js'
import { ArchiveRecord } from './archive-record.js'
import { backupsOf, confirmedBackupsOf } from './backups.js'
import { DiskGuard } from './disk-guard.js'
import { recordMachine } from './machine-record.js'
import { MissingFiles } from './missing-files.js'
import { WrittenBranches } from './own-branches.js'
import { ReplayCheck } from './replay-check.js'
import { StateChecks } from './state-checks.js'
import { StoreMaintenance } from './store-maintenance.js'

export class DataMaintenance {
  readonly disk: DiskGuard
  readonly missing: MissingFiles
  readonly backups: Backups
  readonly confirmedBackups: ConfirmedBackups | null
  /** The key-value store's compaction and quota. Null for a custom state machine. */
  readonly store: StoreMaintenance | null
  /** The WAL's counters. Null until the log is open. */
  wal: Pick<Wal, 'counters'> | null = null
  /** Compares the members' state hashes. Null if the protocol does that itself, as PBFT does. */
  readonly checks: StateChecks | null
  /** Null unless the state machine comes from `defineMachine`. */
  readonly replay: ReplayCheck | null
  /** Null if no archive is configured, or while the replica is starting. */
  archiver: Archiver | null = null
  readonly archiveRecord: ArchiveRecord
  readonly ownBranches: WrittenBranches
  readonly #node: Node

  constructor(node: Node) {
    const { protocol } = node
    const { kv, defined } = node.replica
    this.#node = node
    this.disk = new DiskGuard(node)
    this.missing = new MissingFiles(node)
    this.archiveRecord = new ArchiveRecord(node)
    this.ownBranches = new WrittenBranches(node)
    this.backups = backupsOf(node)
    this.confirmedBackups = confirmedBackupsOf(node, this.backups)
    this.store = kv === null ? null : new StoreMaintenance(node, kv, this.disk)
    this.checks = protocol.certifiesState ? null : new StateChecks(node)
    this.replay = defined === null ? null : new ReplayCheck(node, defined)
  }

  tick(now: number): void {
    const { dataDir, replica, life } = this.#node
    this.recordFeatures()
    recordMachine(this.#node)
    if (!dataDir.identity.formed && replica.appliedIndex() > 0) dataDir.setFormed().catch(life.fail)
    this.missing.tick(now)
    this.store?.tick(now)
    this.checks?.tick(now)
    this.replay?.tick(now)
    this.archiveRecord.tick(now)
    this.archiver?.tick(now)
    this.reportCheckpoints()
  }

  /** Reports any divergence that the protocol found by comparing checkpoints (PBFT). */
  reportCheckpoints(): void {
    const { protocol, status } = this.#node
    if (protocol.divergence !== undefined) status.setDivergence(protocol.divergence())
  }

  /**
   * Announces newly enabled features to the peers, and records them in the data directory, so that
   * an older release rejects it.
   */
  recordFeatures(): void {
    const { dataDir, communicator, replica, log, life } = this.#node
    // After a restart, the machine has fewer features until the log is replayed.
    if (unsupportedFeatures(replica.machine.features, dataDir.identity.features).size === 0) return
    const { starts, features: before } = dataDir.identity
    const features = featureSet([...before, ...replica.machine.features])
    const has = starts === 1 && before.size === 0 ? 'uses the features of' : 'was upgraded to'
    log.info({ features: [...features] }, `the cluster ${has} ${releaseOf(features)}`)
    communicator.setFeatures(features)
    dataDir.setFeatures(features).catch(life.fail)
  }
}
