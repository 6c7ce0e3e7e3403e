/**
 * A build or a read-only script can create a store before the application first starts. Such an
 * unused store must not prevent a restore. A store counts as used unless proven otherwise.
 */
import { join } from 'node:path'
import { latin1Decode } from '../../base/latin1.js'
import { COMMIT_MARK_BYTES, decodeCommitMark } from '../../consensus/commit-mark.js'
import type { Request } from '../../consensus/contract.js'
import { protocols } from '../../consensus/protocols.js'
import type { RequestOp, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { decodeCall } from '../../machine/auth/caller.js'
import { STORE } from '../../machine/identity.js'
import { decodeCommand } from '../../machine/kv/commands.js'
import { isReserveLease } from '../../machine/kv/reserve.js'
import { dataRefused } from '../../replica/errors.js'
import { COMMIT_FILE, SNAPSHOT_FOLDER, WAL_FOLDER } from '../../replica/storage.js'
import { inspectWal } from '../../wal/inspect.js'
import type { RecoveryResult } from '../../wal/recovery.js'
import { segmentNumber } from '../../wal/segments.js'
import { snapshotIndex } from '../../wal/snapshot-file.js'
import { markUnformed } from '../directory/data-dir.js'
import { readContents } from '../directory/directory-contents.js'
import { STATE_FILES } from '../directory/files.js'
import { lockDirectory } from '../directory/lock.js'
import { setAside } from '../directory/set-aside.js'
import { nativeHasher } from '../directory/storage.js'
import type { Disk } from '../host/disk.js'
import { namesIn } from '../host/small-file.js'

/**
 * The bookkeeping keys that `quorate/tables` writes on opening, which are not application data.
 * Under a custom prefix they do not match, so the store counts as used.
 */
const METADATA_KEY = /^\/tables\/~(format$|compact$|indexes[/~]|writers\/|turns\/)/

/** True if the store never held application data. Throws NodeError if the directory is in use. */
export function isUnusedStore(dataDir: string, disk: Disk): Promise<boolean> {
  return whileLocked(dataDir, disk, () => isUnused(dataDir, disk))
}

/** Moves the store's files to a subdirectory, and returns its path. Throws NodeError. */
export function setUnusedStoreAside(dataDir: string, disk: Disk): Promise<string> {
  return whileLocked(dataDir, disk, async () => {
    const { identity } = readContents(dataDir, disk)
    if (identity === null || !(await isUnused(dataDir, disk)))
      throw dataRefused(
        `another process wrote to ${dataDir} during the restore; nothing was restored`,
      )
    // Mark the directory as not bootstrapped first. After a crash during the move, the next startup
    // then treats it as a failed first startup, and moves the remaining files.
    await markUnformed(disk, dataDir, identity)
    return setAside(dataDir, identity.uid, STATE_FILES, disk)
  })
}

async function whileLocked<T>(dataDir: string, disk: Disk, work: () => Promise<T>): Promise<T> {
  const lock = await lockDirectory(dataDir, disk)
  return work().finally(() => lock.release())
}

/**
 * True if no log entry has written application data. Reads the log instead of the state, because a
 * store whose rows were all deleted still counts as used.
 */
async function isUnused(dataDir: string, disk: Disk): Promise<boolean> {
  const { identity, mayBeUnused } = readContents(dataDir, disk)
  if (!mayBeUnused || (identity?.machine ?? STORE).name !== STORE.name) return false
  const log = await readWholeLog(join(dataDir, WAL_FOLDER), disk)
  if (log === null) return false
  let lastIndex = 0
  for (const item of log.items) {
    if (item.kind === 'shape' || item.kind === 'mark') continue
    const records = item.kind === 'lost' ? null : protocols.raft.decodeRecords(item.payload)
    if (records === null) return false
    const entries = records.flatMap((record) => (record.type === 'Append' ? record.entries : []))
    if (entries.some(({ requests }) => requests.some(mayWriteData))) return false
    lastIndex = entries.at(-1)?.index ?? lastIndex
  }
  // Check that no snapshot or commit index lies beyond the log. A log that has lost its end looks
  // intact, but the lost entries may have written data.
  const snapshots = namesIn(join(dataDir, SNAPSHOT_FOLDER), disk)
  if (snapshots.some((name) => (snapshotIndex(name) ?? 0) > lastIndex)) return false
  const committed = await readCommitIndex(join(dataDir, COMMIT_FILE), disk)
  return committed !== null && committed <= lastIndex
}

/** Returns the commit index in the file: 0 if there is none, null if the file cannot be read. */
function readCommitIndex(path: string, disk: Disk): Promise<number | null> {
  return new Promise((resolve) =>
    disk.files.open(path, 'existing', (error, file) => {
      if (file === null) return resolve(error?.code === 'ENOENT' ? 0 : null)
      file.read(0, COMMIT_MARK_BYTES, (_, bytes) =>
        file.close(() => resolve(bytes && (decodeCommitMark(bytes, 0)?.index ?? 0))),
      )
    }),
  )
}

/**
 * Reads the whole WAL. Returns null if it is corrupt, or has grown beyond its first segment; that
 * limit bounds the work.
 */
async function readWholeLog(folder: string, disk: Disk): Promise<RecoveryResult | null> {
  const segments = namesIn(folder, disk).flatMap((name) => segmentNumber(name) ?? [])
  if (segments.length !== 1 || segments[0] !== 1) return null
  return new Promise((resolve) =>
    inspectWal(disk.files, folder, nativeHasher, (error, inspection) =>
      resolve(
        error === null && inspection?.recovered.damage === null ? inspection.recovered : null,
      ),
    ),
  )
}

function mayWriteData({ enables, session, command }: Request): boolean {
  if (enables === true || session === 0 || command.length === 0) return false
  const decoded = decodeCommand(decodeCall(command).command)
  switch (decoded.type) {
    case 'Txn':
      return txnWritesData(decoded.request)
    case 'LeaseGrant':
      // `quorate/tables` keeps its receipts on a reserved lease. Other leases are user data.
      return !isReserveLease(decoded.request.ID)
    case 'Range':
    case 'Compact':
    case 'LeaseKeepAlives':
    case 'LeaseRevoke':
      return false
    default:
      return true
  }
}

function txnWritesData({ success, failure }: TxnRequest): boolean {
  return [...success, ...failure].some(({ request }: RequestOp) => {
    if (request?.$case === 'requestTxn') return txnWritesData(request.value)
    return request?.$case === 'requestPut' && !METADATA_KEY.test(latin1Decode(request.value.key))
  })
}
