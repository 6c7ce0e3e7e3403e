/** Chooses between a backup file and an archive, for `snapshot restore` and `restoreFrom`. */
import type { MachineBackup } from '../../machine/backup/own-machine.js'
import type { Store } from '../../machine/kv/store.js'
import { backupAt } from '../restore/backup-folder.js'
import { type RestoreDestination, writeRestored } from '../restore/data-dir.js'
import { withRestoreMarker } from '../restore/marker.js'
import {
  isArchived,
  loadBackupState,
  type RestoreOptions,
  raiseOf,
  requireNoRestoreTarget,
  withBackup,
} from '../restore/restore.js'

/**
 * Restores one member's data directory. `from` is a backup file, a directory of backups or an
 * archive, local or in a bucket. Returns the restored state, or null if `from` is the node's own
 * archive and is empty. Throws NodeError.
 */
export function restoreMember(
  from: string,
  target: RestoreDestination,
  options: RestoreOptions,
): Promise<Store | MachineBackup | null> {
  return withRestoreMarker(target.dataDir, () => restoreFromSource(from, target, options))
}

async function restoreFromSource(
  from: string,
  target: RestoreDestination,
  options: RestoreOptions,
): Promise<Store | MachineBackup | null> {
  if (isArchived(from) || options.isOwnArchive === true)
    return (await import('../archive/restore.js')).restoreArchived(from, target, options)
  requireNoRestoreTarget(from, options)
  const path = backupAt(from)
  if (path !== from) options.chosen?.(path)
  const state = await withBackup(path, options, (backup) =>
    loadBackupState(backup, target, options),
  )
  const raise = raiseOf(state, target, options)
  await options.beforeWriting?.()
  await writeRestored(state, { ...target, raise })
  return state
}
