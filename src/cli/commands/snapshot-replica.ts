/**
 * `snapshot save --data-dir` for a stopped PBFT replica, which cannot run without its peers.
 * Replays the committed batches as startup would, but needs no key and changes nothing in the
 * directory.
 */
import { join } from 'node:path'
import { EMPTY } from '../../base/bytes.js'
import { SILENT } from '../../base/log.js'
import { DEFAULT_OPTIONS, type WalRecord } from '../../consensus/pbft/index.js'
import { protocols } from '../../consensus/protocols.js'
import { nodeSuite } from '../../crypto/node.js'
import { STORE } from '../../machine/identity.js'
import { KvMachine } from '../../machine/kv/kv-machine.js'
import type { DataDirIdentity } from '../../node/directory/data-dir.js'
import { nativeHasher, recoverCore, SNAPSHOT_HASHING } from '../../node/directory/storage.js'
import { nodeFileSystem } from '../../node/host/file-system.js'
import { LocalReplica } from '../../node/local-replica.js'
import { type BackupChunks, backupOf } from '../../node/restore/write-backup.js'
import { dataRefused } from '../../replica/errors.js'
import { SNAPSHOT_FOLDER, snapshotHasher, WAL_FOLDER } from '../../replica/storage.js'
import { describeWalError } from '../../wal/refusal.js'
import { SnapshotStore } from '../../wal/snapshot-store.js'
import { complain } from '../errors.js'
import { inspect, recordsOf } from '../wal-view/wal-view.js'

const USE_ANOTHER = 'save a backup from another replica'

/**
 * Builds a backup from a stopped replica's directory. Correct replicas give the same bytes at the
 * same index. Throws NodeError and CliError.
 */
export async function backupOfReplica(
  dir: string,
  identity: DataDirIdentity,
): Promise<BackupChunks> {
  const { nodeId, clusterId, genesis, formed, machine: kind = STORE } = identity
  if (kind.name !== STORE.name)
    throw dataRefused(
      `${dir} belongs to a custom state machine: start the application, and call node.backup()`,
    )
  if (!formed) throw dataRefused(`${dir} has not joined its cluster: ${USE_ANOTHER}`)
  const { loaded, effects } = await recoverReadOnly(dir, identity)
  const store = new KvMachine()
  const { machine } = new LocalReplica(nodeId, store, genesis)
  if (loaded !== null) machine.restore(loaded.chunks)
  for (const effect of effects)
    if (effect.type === 'Apply') for (const entry of effect.entries) machine.applyEntry(entry)
  const { appliedIndex } = machine
  if (loaded === null && appliedIndex === 0)
    throw dataRefused(`${dir} has neither a snapshot nor executed requests: ${USE_ANOTHER}`)
  complain(
    `this backup comes from one replica and is unconfirmed: it is the state of ${nodeId} at index ${appliedIndex}, revision ${store.revision}. ` +
      'Correct replicas save identical files at the same index, so compare their checksums',
  )
  return backupOf(store.freeze(), clusterId, appliedIndex)
}

async function recoverReadOnly(dir: string, { nodeId, clusterId }: DataDirIdentity) {
  const { recovered: wal, refusal } = await inspect(join(dir, WAL_FOLDER))
  // Only warn of corruption. Batches execute in order, so the log before the corrupted part still
  // gives a state that the cluster had.
  const corruption = refusal ?? wal.damage?.error
  if (corruption !== undefined)
    complain(`the backup may lack the latest writes: ${describeWalError(corruption.refusal)}`)
  // Use empty signatures, since nothing that the core signs here is sent or stored.
  const crypto = { digest: nodeSuite.digest, sign: () => EMPTY }
  const options = { ...DEFAULT_OPTIONS, clusterId, crypto }
  const snapshots = new SnapshotStore(nodeFileSystem, join(dir, SNAPSHOT_FOLDER), {
    newHasher: snapshotHasher(nativeHasher, SNAPSHOT_HASHING),
    soon: setImmediate,
  })
  const notes = new Set<string>()
  const recovered = await recoverCore({
    log: SILENT,
    events: { note: ({ event }) => void notes.add(event) },
    self: { id: nodeId, seed: 1, incarnation: 1 },
    consensus: {
      protocol: protocols.pbft,
      wallClock: true,
      recover: (records: readonly WalRecord[], self) =>
        protocols.pbft.recover(records, self, options),
    },
    storage: {
      records: recordsOf(wal, protocols.pbft),
      damage: wal.damage,
      snapshots,
      isAlone: false,
      commitFile: { found: null },
      wal: { keepAll() {} },
    },
  })
  if (notes.has('snapshot-lost') && !notes.has('older-snapshot-used'))
    throw dataRefused(`the snapshot in ${dir} is missing or corrupted: ${USE_ANOTHER}`)
  return recovered
}
