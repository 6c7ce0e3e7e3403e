/** Restores one member from a backup of any machine, for `quorate snapshot restore` and `restoreFrom`. */
import { BoltReader } from '../../machine/backup/bolt-reader.js'
import { hasUsers, importStore, originOf } from '../../machine/backup/import.js'
import { importMachine, type MachineBackup } from '../../machine/backup/own-machine.js'
import { STORE } from '../../machine/identity.js'
import type { Store } from '../../machine/kv/store.js'
import type { MachineIdentity } from '../../machine/state-machine.js'
import { NodeError, USAGE } from '../../replica/errors.js'
import { type OpenBackup, openBackup, refused } from './backup-file.js'
import { backupAt } from './backup-folder.js'
import { type Target, writeRestored } from './data-dir.js'

interface RestoreOptions {
  readonly skipHashCheck?: boolean
  /** The store's revision is raised by this, and its history is dropped. */
  readonly bumpRevision?: number
  warn(text: string): void
  /** Gets the newest backup, if a folder was named. */
  chosen?(file: string): void
  /** Throws BackupError to refuse the file, before anything is written. */
  check?(saved: MachineIdentity): void
}

/** `from` is a file, or a folder for its newest backup. Returns what was restored. Throws NodeError. */
export async function restoreMember(
  from: string,
  target: Target,
  options: RestoreOptions,
): Promise<Store | MachineBackup> {
  const path = backupAt(from)
  if (path !== from) options.chosen?.(path)
  const backup = openBackup(path, {
    skipHashCheck: options.skipHashCheck ?? false,
    sumNeeded: true,
  })
  try {
    const state = stateIn(backup, target, options)
    await writeRestored(state, target)
    return state
  } catch (error) {
    throw refused(path, error)
  } finally {
    backup.close()
  }
}

function stateIn(
  backup: OpenBackup,
  { owner }: Target,
  { bumpRevision = 0, warn, check }: RestoreOptions,
): Store | MachineBackup {
  const own = backup.isOfStore ? null : importMachine(backup.file)
  check?.(own?.machine ?? STORE)
  if (own !== null) {
    if (bumpRevision > 0)
      throw new NodeError(USAGE, '--bump-revision: only the key-value store has revisions')
    refuseOldKeys(own.clusterId, owner)
    return own
  }
  const file = new BoltReader(backup.file)
  refuseOldKeys(originOf(file), owner)
  const isPbft = owner.protocol === 'pbft'
  // With PBFT users are identified by keys and have no passwords.
  if (isPbft && hasUsers(file))
    warn('users and roles are not restored: any client of the new cluster may do everything')
  const markCompacted = bumpRevision > 0
  return importStore(file, { bumpRevision, markCompacted, leasesRest: isPbft, users: !isPbft })
}

/**
 * With PBFT every signature contains the cluster's id. With the same id, statements of the old
 * cluster would be valid in the new one and could lead a replica to old decisions.
 */
function refuseOldKeys(origin: string | null, { clusterId, protocol }: Target['owner']): void {
  if (protocol === 'pbft' && origin === clusterId)
    throw new NodeError(
      USAGE,
      '--cluster-file: it belongs to the old cluster, whose signatures would be valid in the restored one; create new files with `quorate pki`',
    )
}
