/**
 * Summarizes an etcd db file as `etcdutl snapshot status` does. It reads every entry, so it detects
 * corruption.
 */
import { crc32c } from '../../base/crc32c.js'
import { latin1Decode, latin1Encode } from '../../base/latin1.js'
import { BackupError, type BoltReader } from './bolt-reader.js'
import { BUCKETS, META_KEYS, readRevision } from './etcd-file.js'

export interface Summary {
  /** CRC-32C over the buckets' names, keys and values. */
  readonly hash: number
  readonly revision: number
  /** Number of entries in all buckets. */
  readonly keys: number
  readonly bytes: number
  /** Storage version; empty before etcd 3.6. */
  readonly version: string
}

/** Reads the whole db file, and returns its hash, revision and sizes. Throws BackupError. */
export function summaryOf(file: BoltReader): Summary {
  requireEtcd(file)
  let hash = 0
  let keys = 0
  let revision = 0
  let version = ''
  for (const name of file.names) {
    hash = crc32c(latin1Encode(name), hash)
    for (const { key, value } of file.entries(name)) {
      hash = crc32c(value, crc32c(key, hash))
      keys++
      if (name === BUCKETS.key) revision = readRevision(key)?.main ?? revision
      if (name === BUCKETS.meta && latin1Decode(key) === META_KEYS.storageVersion)
        version = latin1Decode(value)
    }
  }
  return { hash, revision, keys, bytes: file.bytes, version }
}

/** Throws BackupError for another program's file, which would be restored as an empty store. */
export function requireEtcd(file: BoltReader): void {
  if (!file.names.includes(BUCKETS.key))
    throw new BackupError(
      `it is a bbolt file, but not an etcd database: it has no bucket "${BUCKETS.key}"`,
    )
}
