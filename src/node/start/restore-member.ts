/** Chooses between a backup file and an archive, for `quorate snapshot restore` and `restoreFrom`. */
import type { MachineBackup } from '../../machine/backup/own-machine.js'
import type { Store } from '../../machine/kv/store.js'
import { backupAt } from '../restore/backup-folder.js'
import { type Target, writeRestored } from '../restore/data-dir.js'
import {
  isArchived,
  type RestoreOptions,
  requireNoMoment,
  stateIn,
  withBackup,
} from '../restore/restore.js'

/**
 * `from` is a file, a folder for its newest backup, an archive, or any of them in a bucket. Returns what was
 * restored, or null if an archive that may be empty is so. Throws NodeError.
 */
export async function restoreMember(
  from: string,
  target: Target,
  options: RestoreOptions,
): Promise<Store | MachineBackup | null> {
  if (isArchived(from) || options.isOwnArchive === true)
    return (await import('../archive/restore.js')).restoreArchived(from, target, options)
  requireNoMoment(from, options)
  const path = backupAt(from)
  if (path !== from) options.chosen?.(path)
  const state = await withBackup(path, options, (backup) => stateIn(backup, target, options))
  await options.beforeWriting?.()
  await writeRestored(state, target)
  return state
}
