/** Reads the data directory of a stopped member of etcd: its db file, and its log after that. */

import { readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { messageOf } from '../../base/error-code.js'
import { BackupError, BoltReader } from '../../machine/backup/bolt-reader.js'
import {
  appliedIndexOf,
  changesAlarms,
  replay,
  UnknownOutcome,
} from '../../machine/backup/etcd-replay.js'
import { type EtcdLog, readEtcdLog, type WalFiles } from '../../machine/backup/etcd-wal.js'
import { type ImportOptions, importStore } from '../../machine/backup/import.js'
import type { Alarm } from '../../machine/kv/alarms.js'
import type { Store } from '../../machine/kv/store.js'
import { requireInstalled } from '../../os/package-files.js'
import { dataRefused, NodeError } from '../../replica/errors.js'
import { DEFAULT_USERS } from '../config.js'
import { isLocked } from '../host/file-lock.js'
import { isDiskFault } from '../host/small-file.js'
import { openBackup, statOfSource, unreadableBackupError } from './backup-file.js'
import { affectsMembership, type EtcdMember, membersOf } from './etcd-membership.js'

const DB = 'member/snap/db'
const INSTEAD =
  'Take the directory of another member; or start etcd, run `quorate snapshot save FILE`, and restore that file (docs/backups.md)'
/**
 * Advice for a db file that lags behind etcd's log. The extra write makes etcd 3.4 record its
 * applied index in the db file.
 */
const LET_ETCD_EXECUTE =
  'Start etcd again, write or delete a key, stop all members with SIGTERM, and repeat this command'

export interface EtcdData {
  readonly store: Store
  /** etcd's members, by member id. */
  readonly members: ReadonlyMap<string, EtcdMember>
  /** The alarms that were active in etcd. They are cleared in `store`. */
  readonly alarms: readonly Alarm[]
  readonly log: EtcdLog
}

/**
 * Returns etcd's data directory. The path may also be that of `member`, `snap` or `db` in it. Throws
 * NodeError.
 */
export function findEtcdDirectory(path: string): string {
  for (let dir = path; ; dir = dirname(dir)) {
    if (statOfSource(join(dir, DB)) !== null) return dir
    if (!['member', 'snap', 'db'].includes(basename(dir))) break
  }
  const inside = list(path).filter((name) => statOfSource(join(path, name, DB)) !== null)
  const hint =
    inside.length > 0
      ? `did you mean ${inside.map((name) => join(path, name)).join(' or ')}?`
      : "name etcd's --data-dir, as a user who may read it. A saved snapshot is for `quorate snapshot restore`"
  throw dataRefused(`there is no ${join(path, DB)}: ${hint}`)
}

/** Reads etcd's store, members and alarms. Changes nothing in the directory. Throws NodeError. */
export async function readEtcdDirectory(
  dir: string,
  { walDir = join(dir, 'member/wal'), ...options }: ImportOptions & { readonly walDir?: string },
): Promise<EtcdData> {
  const { hashSync } = requireInstalled('@node-rs/bcrypt') as typeof import('@node-rs/bcrypt')
  const wal = filesIn(walDir)
  const backup = openBackup(join(dir, DB), { skipHashCheck: true, sumNeeded: false })
  try {
    // etcd locks the files of its log that it uses with `fcntl`, and its database with `flock`.
    if (
      wal.names.some((name) => name.endsWith('.wal') && isLocked(join(walDir, name))) ||
      isLocked(join(dir, DB))
    )
      throw dataRefused(`etcd is running on ${dir}: stop all its members first`)
    const file = new BoltReader(backup.file)
    const appliedIndex = appliedIndexOf(file)
    const log = readEtcdLog(
      wal,
      appliedIndex,
      (one) => affectsMembership(one) || changesAlarms(one),
    )
    const members = membersOf({
      db: file,
      appliedIndex,
      log,
      snap: filesIn(join(dir, dirname(DB))),
    })
    const hash = (password: string) => hashSync(password, DEFAULT_USERS.bcryptCost)
    const alarms: Alarm[] = []
    const later = (store: Store) => alarms.push(...replay(store, { file, log, hash }))
    const store = importStore(file, { ...options, users: true, later })
    return { store, members, alarms, log }
  } catch (error) {
    if (error instanceof UnknownOutcome)
      throw dataRefused(`${dir}: ${error.message}. ${LET_ETCD_EXECUTE}`)
    if (error instanceof BackupError) throw dataRefused(`${dir}: ${error.message}. ${INSTEAD}`)
    if (isDiskFault(error)) throw unreadableBackupError(dir, error)
    throw error instanceof NodeError ? error : dataRefused(messageOf(error))
  } finally {
    backup.close()
  }
}

function filesIn(dir: string): WalFiles {
  return { names: list(dir), read: (name) => readFileSync(join(dir, name)) }
}

function list(dir: string): string[] {
  try {
    return readdirSync(dir)
  } catch (error) {
    if (isDiskFault(error)) throw unreadableBackupError(dir, error)
    return []
  }
}
