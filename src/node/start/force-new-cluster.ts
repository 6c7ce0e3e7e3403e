/**
 * `--force-new-cluster`: recovers from the permanent loss of a majority. One surviving member
 * starts a new cluster with its data. Its log gets two more entries, which require a revision raise
 * and make it the only member. Its directory gets a new cluster id, so that members of the old
 * cluster are rejected.
 */
import { randomBytes } from 'node:crypto'
import { type Log, SILENT } from '../../base/log.js'
import type { Member } from '../../consensus/contract.js'
import { protocols } from '../../consensus/protocols.js'
import { DEFAULT_OPTIONS, soleMemberRecords, type WalRecord } from '../../consensus/raft/index.js'
import { raiseRequest } from '../../consensus/raise-command.js'
import { dataRefused } from '../../replica/errors.js'
import type { Storage } from '../../replica/storage.js'
import { etcdIds } from '../../server/etcd/ids.js'
import type { NodeConfig } from '../config.js'
import { clusterOf, type NewCluster } from '../directory/data-dir.js'
import { MOVES_FILE } from '../directory/files.js'
import {
  membersAtStartup,
  readMembers,
  type StoredMembership,
  writeMembers,
} from '../directory/known.js'
import { NO_MOVES, writeMoves } from '../directory/moves-file.js'
import { openDirectory, openFiles, recoverCore } from '../directory/storage.js'
import type { Disk } from '../host/disk.js'
import { Lifecycle } from '../life.js'
import { etcdMembers } from '../members/etcd-ids.js'
import { raftOf } from '../protocols/raft.js'
import { clockError } from '../requests/revision-raise.js'
import { warnApplication, withOptionNames } from '../rules/option-check.js'

const CLUSTER_ID_BYTES = 8
/** Maximum time to write everything to disk. */
const CLOSE_MS_MAX = 60_000

/**
 * Resolves when the directory belongs to a cluster with this member alone, and returns its member
 * list. Does nothing if that was done before. Throws NodeError.
 */
export async function forceNewCluster(
  config: NodeConfig,
  log: Log,
  disk: Disk,
): Promise<StoredMembership | null> {
  const life = new Lifecycle(SILENT, 2 * CLOSE_MS_MAX)
  try {
    // Race with `life.closed` to surface a disk failure, the only reason for an early shutdown.
    return await Promise.race([beginAlone(config, log, life, disk), life.closed.then(() => null)])
  } finally {
    await life.close()
  }
}

async function beginAlone(
  config: NodeConfig,
  log: Log,
  life: Lifecycle,
  disk: Disk,
): Promise<StoredMembership | null> {
  const { dataDir: path } = config
  const dataDir = await openDirectory(config, life, disk)
  const { newCluster: last } = dataDir.identity
  const before = last?.isCopy === true ? undefined : last
  if (before?.isComplete === true) {
    const text =
      '--force-new-cluster has no effect: this directory has already started a new cluster. Remove the flag'
    if (log === SILENT) warnApplication(undefined, withOptionNames(text))
    else log.warn({ cluster: before.id }, text)
    return await readMembers(path, disk)
  }
  // The exact revision is known only after the log is applied, so the running node checks again.
  const { raisedTo = 0 } = dataDir.identity
  const wrongClock = clockError(life.clock.wall(), { clock: 'Command', revisionMin: 0 }, raisedTo)
  if (wrongClock !== null) {
    await dataDir.uncount()
    throw wrongClock
  }
  const consensus = raftOf(config)
  const graceMs = () => CLOSE_MS_MAX
  const storage = await openFiles({ config, consensus, dataDir, log, life, graceMs })
  const self = await memberIn(storage, config, log)
  // An interrupted attempt is resumed with the same cluster id. Appending the entries a second time
  // is harmless.
  const newCluster: NewCluster = before ?? {
    id: randomBytes(CLUSTER_ID_BYTES).toString('hex'),
    isComplete: false,
    follows: last?.id,
  }
  await dataDir.setNewCluster(newCluster)
  const added = forcingRecords(storage, self)
  await dataDir.setRaiseAfter(protocols.raft.lastIndexOf(added))
  await append(storage, self, added)
  const found = rememberedOf(config, self, newCluster)
  if (!(await writeMembers(path, found, disk)))
    throw dataRefused(`${path}: no space left on the disk`)
  // Clear the record that the directory is a copy or has moved: a copy may start its own cluster.
  if (await disk.exists(dataDir.file(MOVES_FILE))) await writeMoves(path, NO_MOVES, disk)
  await dataDir.setNewCluster({ ...newCluster, isComplete: true })
  log.warn(
    { cluster: clusterOf(dataDir.identity), member: self.id },
    'this node is now the only member of a new cluster. Remove --force-new-cluster. Keep the data directories of the old members until the new cluster has a backup',
  )
  return found
}

/** Returns this node as a member of the new cluster. Throws NodeError if its log lacks entries. */
async function memberIn(
  storage: Storage<WalRecord>,
  config: NodeConfig,
  log: Log,
): Promise<Member> {
  const { core } = await recoverCore({
    // Recover as a single node, because no peer can repair the log any more.
    storage: { ...storage, isAlone: true },
    consensus: raftOf(config),
    self: { id: config.name, seed: 1, incarnation: 1 },
    log,
    events: { note: () => {} },
  })
  const { configuration, missing } = core.status()
  if (missing > 0)
    throw dataRefused(
      `--force-new-cluster: the disk of ${config.name} has lost ${missing} entries; use another member`,
    )
  const known = configuration.members.find(({ id }) => id === config.name)
  if (known === undefined)
    throw dataRefused(`--force-new-cluster: ${config.dataDir} has no log of a member`)
  const peerUrls = membersAtStartup(config).find(({ id }) => id === known.id)?.peerUrls ?? []
  const { name = known.id } = known.details ?? {}
  return { ...known, details: { name, peerUrls, promotes: false, replaces: null } }
}

function forcingRecords({ records }: Storage<WalRecord>, member: Member): WalRecord[] {
  const self = { id: member.id, seed: 1, incarnation: 1 }
  const { state } = protocols.raft.recover(records, self, DEFAULT_OPTIONS).core
  return soleMemberRecords(state, member, [raiseRequest({ type: 'RequireRaise' }, 1)])
}

/** Appends the records to the log of `member`, and resolves once they are synced. */
function append(
  { records, wal }: Storage<WalRecord>,
  member: Member,
  added: readonly WalRecord[],
): Promise<void> {
  const { recover, encodeRecords, lastIndexOf } = protocols.raft
  const self = { id: member.id, seed: 1, incarnation: 1 }
  const { core } = recover([...records, ...added], self, DEFAULT_OPTIONS)
  wal.append(wal.lastBatch + 1, encodeRecords(added), {
    lastIndex: lastIndexOf(added),
    shape: core.shape(),
    stateRecord: () => encodeRecords([core.stateRecord()]),
  })
  return new Promise((done) => wal.sync(() => done()))
}

function rememberedOf(config: NodeConfig, { id, details }: Member, { id: clusterId }: NewCluster) {
  const { name = id, peerUrls = [] } = details ?? {}
  return {
    nodeId: id,
    clusterId,
    etcdClusterId: etcdIds(clusterId, []).cluster,
    // Keep the cluster token, because the member ids in the etcd API are derived from it.
    clusterToken: etcdMembers(config).token,
    initialToken: config.clusterToken,
    members: [{ id, name, peerUrls: [...peerUrls], isLearner: false, hasJoined: true }],
  }
}
