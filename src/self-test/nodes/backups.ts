/** Saves a running member's backup in memory, and restores it onto a simulated disk. */
import { concat } from '../../base/bytes.js'
import { clusterIdOf } from '../../crypto/cluster-id.js'
import { isMachineBackup } from '../../machine/backup/own-machine.js'
import { initialNames } from '../../node/directory/known.js'
import type { OpenBackup } from '../../node/restore/backup-file.js'
import { writeDirectoryFiles } from '../../node/restore/data-dir.js'
import { loadBackupState, raiseOf } from '../../node/restore/restore.js'
import type { RunningNode } from '../../node/start-node.js'
import type { Member } from './member.js'

const SUM_BYTES = 32

/** Opens the bytes of a backup file. It ignores the checksum at their end. */
export function openedBackup(whole: Uint8Array): OpenBackup {
  const bytes = whole.subarray(0, -SUM_BYTES)
  const read = (at: number, length: number) => bytes.subarray(at, at + length)
  return { file: { bytes: bytes.length, read }, isOfStore: !isMachineBackup(bytes), close() {} }
}

export async function backupOf(node: RunningNode): Promise<OpenBackup> {
  const chunks: Uint8Array[] = []
  for await (const chunk of node.data.backups.read(() => {})) chunks.push(chunk)
  return openedBackup(concat(chunks))
}

/**
 * Makes the stopped member's next process restore this backup, and repeat that after a crash. It
 * runs the production restore, except for its temporary files and final renames.
 */
export function restoreAtNextStart(
  member: Member,
  backup: OpenBackup,
  bumpRevision?: number,
): void {
  member.prepare = async () => {
    const { config, disk } = member
    const { name: nodeId, protocol, dataDir } = config
    const members = initialNames(config)
    const owner = { clusterId: clusterIdOf(config.clusterToken, members), nodeId, protocol }
    const [target, options] = [
      { dataDir, members, owner },
      { bumpRevision, warn() {} },
    ]
    const state = loadBackupState(backup, target, options)
    const raise = raiseOf(state, target, options)
    disk.files.wipe()
    await writeDirectoryFiles(
      state,
      { ...target, raise },
      dataDir,
      disk,
      config.limits.segmentBytes,
    )
    member.prepare = null
  }
}
