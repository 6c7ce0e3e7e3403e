/** Reads the data directory of a stopped member of etcd: its db file, and its log after that. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { z } from 'zod'
import { systemCode } from '../../base/error-code.js'
import { latin1Decode } from '../../base/latin1.js'
import { utf8Decode } from '../../base/utf8.js'
import { BackupError, BoltReader } from '../../machine/backup/bolt-reader.js'
import { BUCKETS } from '../../machine/backup/etcd-file.js'
import { appliedIndexOf, replay } from '../../machine/backup/etcd-replay.js'
import { type EtcdLog, readEtcdLog } from '../../machine/backup/etcd-wal.js'
import { type ImportOptions, importStore } from '../../machine/backup/import.js'
import type { Store } from '../../machine/kv/store.js'
import { dataRefused } from '../../replica/errors.js'
import { DEFAULT_USERS } from '../config.js'
import { isLocked } from '../host/directory-lock.js'
import { openBackup } from './backup-file.js'

const DB = 'member/snap/db'
const INSTEAD =
  'Take the directory of another member; or start etcd, run `quorate snapshot save FILE`, and restore that file (docs/backups.md)'

const MEMBER = z.object({
  name: z.string().default(''),
  peerURLs: z.array(z.string()),
  isLearner: z.boolean().default(false),
})

export interface EtcdMember extends z.infer<typeof MEMBER> {
  /** Whether the directory is this member's. */
  readonly isOwner: boolean
}

export interface EtcdData {
  readonly store: Store
  readonly members: readonly EtcdMember[]
  readonly log: EtcdLog
}

/**
 * Returns etcd's data directory. The path may also be that of `member`, `snap` or `db` in it. Throws
 * NodeError.
 */
export function findEtcdDirectory(path: string): string {
  for (let dir = path; ; dir = dirname(dir)) {
    if (existsSync(join(dir, DB))) return dir
    if (!['member', 'snap', 'db'].includes(basename(dir))) break
  }
  const inside = list(path).filter((name) => existsSync(join(path, name, DB)))
  const hint =
    inside.length > 0
      ? `did you mean ${inside.map((name) => join(path, name)).join(' or ')}?`
      : "name etcd's --data-dir, as a user who may read it. A saved snapshot is for `quorate snapshot restore`"
  throw dataRefused(`there is no ${join(path, DB)}: ${hint}`)
}

/** Changes nothing in the directory. Throws NodeError. */
export async function readEtcdDirectory(
  dir: string,
  { walDir = join(dir, 'member/wal'), ...options }: ImportOptions & { readonly walDir?: string },
): Promise<EtcdData> {
  const { hashSync } = await import('@node-rs/bcrypt')
  const names = list(walDir)
  const read = (name: string) => readFileSync(join(walDir, name))
  const backup = openBackup(join(dir, DB), { skipHashCheck: true, sumNeeded: false })
  try {
    // etcd locks the files of its log that it uses.
    if (names.some((name) => name.endsWith('.wal') && isLocked(join(walDir, name))))
      throw dataRefused(`etcd is running on ${dir}: stop all its members first`)
    const file = new BoltReader(backup.file)
    const log = readEtcdLog({ names, read }, appliedIndexOf(file))
    const hash = (password: string) => hashSync(password, DEFAULT_USERS.bcryptCost)
    const later = (store: Store) => replay(store, { file, entries: log.entries, hash })
    const store = importStore(file, { ...options, users: true, later })
    return { store, members: membersOf(file, log.memberId), log }
  } catch (error) {
    if (error instanceof BackupError) throw dataRefused(`${dir}: ${error.message}. ${INSTEAD}`)
    if (error instanceof Error && systemCode(error) !== undefined) throw dataRefused(error.message)
    throw error
  } finally {
    backup.close()
  }
}

function membersOf(file: BoltReader, ownId: string): EtcdMember[] {
  return [...file.entries(BUCKETS.members)].map(({ key, value }) => {
    try {
      const isOwner = latin1Decode(key) === ownId
      return { ...MEMBER.parse(JSON.parse(utf8Decode(value))), isOwner }
    } catch {
      throw new BackupError('it has a malformed member')
    }
  })
}

function list(dir: string): string[] {
  try {
    return readdirSync(dir)
  } catch {
    return []
  }
}
