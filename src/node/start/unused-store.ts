/**
 * A build or a script that only reads can create a store before the application first starts. Such an unused
 * store must not prevent a restore. Anything that cannot be shown to be unused counts as application data.
 */
import { join } from 'node:path'
import { latin1Decode } from '../../base/latin1.js'
import type { Request } from '../../consensus/contract.js'
import { protocols } from '../../consensus/protocols.js'
import type { RequestOp, TxnRequest } from '../../gen/etcd/api/etcdserverpb/rpc.js'
import { decodeCall } from '../../machine/auth/caller.js'
import { STORE } from '../../machine/identity.js'
import { decodeCommand } from '../../machine/kv/commands.js'
import { dataRefused } from '../../replica/errors.js'
import { WAL_FOLDER } from '../../replica/storage.js'
import { inspectWal } from '../../wal/inspect.js'
import type { Recovered } from '../../wal/recovery.js'
import { segmentNumber } from '../../wal/segments.js'
import { markUnformed } from '../directory/data-dir.js'
import { namesIn, readContents } from '../directory/directory-contents.js'
import { STATE_FILES } from '../directory/files.js'
import { lockDirectory } from '../directory/lock.js'
import { setAside } from '../directory/set-aside.js'
import { nativeHasher } from '../directory/storage.js'
import type { Disk } from '../host/disk.js'

/** What tables write when they open. Under another prefix, such a key cannot be told from a row. */
const METADATA_KEY = /^\/tables\/~(format$|compact$|indexes[/~]|writers\/|turns\/)/

/** Throws NodeError if the directory is in use. */
export function isUnusedStore(dataDir: string, disk: Disk): Promise<boolean> {
  return whileLocked(dataDir, disk, () => isUnused(dataDir, disk))
}

/** Returns the folder that has its files now. Throws NodeError. */
export function setUnusedStoreAside(dataDir: string, disk: Disk): Promise<string> {
  return whileLocked(dataDir, disk, async () => {
    const { identity } = readContents(dataDir, disk)
    if (identity === null || !(await isUnused(dataDir, disk)))
      throw dataRefused(
        `another process wrote to ${dataDir} during the restore; nothing was restored`,
      )
    // After a crash during the move, the next start finds a failed first start, and moves the rest.
    await markUnformed(disk, dataDir, identity)
    return setAside(dataDir, identity.uid, STATE_FILES, disk)
  })
}

async function whileLocked<T>(dataDir: string, disk: Disk, work: () => Promise<T>): Promise<T> {
  const lock = await lockDirectory(dataDir, disk)
  return work().finally(() => lock.release())
}

/** Reads the log instead of the state, because a store whose rows were all deleted has been used. */
async function isUnused(dataDir: string, disk: Disk): Promise<boolean> {
  const { identity, mayBeUnused } = readContents(dataDir, disk)
  if (!mayBeUnused || (identity?.machine ?? STORE).name !== STORE.name) return false
  const log = await readWholeLog(join(dataDir, WAL_FOLDER), disk)
  if (log === null) return false
  return log.items.every((item) => {
    if (item.kind === 'shape' || item.kind === 'mark') return true
    const records = item.kind === 'lost' ? null : protocols.raft.decodeRecords(item.payload)
    return records?.every(
      (record) =>
        record.type !== 'Append' ||
        !record.entries.some(({ requests }) => requests.some(mayWriteData)),
    )
  })
}

/** Returns null unless the log is intact and still in its first segment, which bounds the work. */
async function readWholeLog(folder: string, disk: Disk): Promise<Recovered | null> {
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
    case 'Range':
    case 'Compact':
    case 'LeaseGrant':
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
