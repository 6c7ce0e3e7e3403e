/**
 * Turns copied data directories into a new cluster. Their logs do not change. They get a new
 * cluster id, so that the copies and the originals reject each other.
 */
import { toHex } from '../../base/bytes.js'
import { type Log, SILENT } from '../../base/log.js'
import { protocols } from '../../consensus/protocols.js'
import { DEFAULT_OPTIONS } from '../../consensus/raft/index.js'
import { lastEntry } from '../../consensus/raft/log.js'
import { digest } from '../../crypto/hashing.js'
import type { PreparedCopy, Relocation } from '../../gen/quorate/peer/v1/peer.js'
import { dataRefused } from '../../replica/errors.js'
import { etcdIds } from '../../server/etcd/ids.js'
import type { NodeConfig } from '../config.js'
import type { DataDir } from '../directory/data-dir.js'
import { STARTS_FILE } from '../directory/files.js'
import { membersAtStartup, type StoredMembership, writeMembers } from '../directory/known.js'
import { openDirectory, openFiles } from '../directory/storage.js'
import type { Disk } from '../host/disk.js'
import { withDiskErrors } from '../host/small-file.js'
import { Lifecycle } from '../life.js'
import { etcdMembers } from '../members/etcd-ids.js'
import { raftOf } from '../protocols/raft.js'

const CLUSTER_ID_BYTES = 8
const CLOSE_MS_MAX = 60_000

/**
 * Derives the id of a cluster made of copied directories. It hashes a random value from each
 * directory, so that concurrent `quorate relocate copy` commands derive the same id.
 */
export function clusterIdOfCopies({ shares }: Relocation): string {
  return toHex(digest(Buffer.from(shares.toSorted().join())).subarray(0, CLUSTER_ID_BYTES))
}

/** Returns the id of a cluster made of copied directories, as etcd's tools show it. */
export function shownIdOfCopies(copied: Relocation): string {
  return BigInt(etcdIds(clusterIdOfCopies(copied), []).cluster).toString(16)
}

/** Reads the log's last entry and voters. The directory must be unlocked. Throws NodeError. */
export function readLogEnd(
  config: NodeConfig,
  log: Log,
  disk: Disk,
): Promise<Omit<PreparedCopy, 'share'>> {
  return withDirectory(config, disk, async (dataDir, life) => {
    const consensus = raftOf(config)
    const graceMs = () => CLOSE_MS_MAX
    const { records } = await openFiles({ config, consensus, dataDir, log, life, graceMs })
    const self = { id: config.name, seed: 1, incarnation: 1 }
    const { core } = protocols.raft.recover(records, self, DEFAULT_OPTIONS)
    const { term: lastTerm, index: lastIndex } = lastEntry(core.state.log)
    const { voters, votersOutgoing } = core.status().configuration
    return { lastTerm, lastIndex, voters: [...voters], votersOutgoing: [...votersOutgoing] }
  })
}

/**
 * Makes this copied data directory part of the new cluster. Writes the member list last, so that
 * the next startup repeats an interrupted call. Throws NodeError.
 */
export function joinCopiedCluster(
  config: NodeConfig,
  copied: Relocation,
  log: Log,
  disk: Disk,
): Promise<StoredMembership> {
  return withDirectory(config, disk, async (dataDir) => {
    const id = clusterIdOfCopies(copied)
    // Delete the peers' startup records. Otherwise a peer would be rejected as outdated if its
    // directory was copied before the original's last restart.
    const starts = dataDir.file(STARTS_FILE)
    if (await disk.exists(starts)) await withDiskErrors(starts, () => disk.remove(starts))
    const before = dataDir.identity.newCluster
    // Remember an earlier `--force-new-cluster`: the flag must take effect only once, even if the
    // copied node's settings still contain it.
    const isCopy = before === undefined || before.isCopy === true || undefined
    await dataDir.setNewCluster({ id, isComplete: true, isCopy, follows: copied.clusterId })
    const found = {
      nodeId: config.name,
      clusterId: id,
      etcdClusterId: etcdIds(id, []).cluster,
      // Keep the cluster token, because the member ids in the etcd API are derived from it.
      clusterToken: etcdMembers(config).token,
      initialToken: config.clusterToken,
      members: [...membersAtStartup(config)],
    }
    if (!(await writeMembers(dataDir.path, found, disk)))
      throw dataRefused(`${dataDir.path}: no space left on the disk`)
    log.warn({ cluster: shownIdOfCopies(copied) }, 'this copy now belongs to a new cluster')
    return found
  })
}

async function withDirectory<T>(
  config: NodeConfig,
  disk: Disk,
  use: (dataDir: DataDir, life: Lifecycle) => Promise<T>,
): Promise<T> {
  const life = new Lifecycle(SILENT, 2 * CLOSE_MS_MAX)
  try {
    const dataDir = await openDirectory(config, life, disk)
    const using = use(dataDir, life)
    // Race with `life.closed` to surface a disk failure, the only reason for an early shutdown.
    return await Promise.race([using, life.closed.then(() => using)])
  } finally {
    await life.close()
  }
}
