/** Writes a frozen store as an etcd db file. */
import { latin1Encode } from '../../base/latin1.js'
import { varintLength, writeVarint } from '../../base/varint.js'
import type { FrozenLease, FrozenStore } from '../kv/frozen.js'
import { kvSize, writeKv } from '../kv/replies.js'
import type { Version } from '../kv/version.js'
import { type Bucket, BucketWriter, writeBolt } from './bolt-writer.js'
import {
  BUCKETS,
  CLUSTER_ID,
  LEASE_KEY_BYTES,
  leaseKey,
  leaseValue,
  META_KEYS,
  numberBytes,
  QUORATE_BUCKET,
  REVISION_BYTES,
  revisionBytes,
  TOMBSTONE_MARK,
  writeRevision,
} from './etcd-file.js'
import { AUTH_KEYS, nameKey, roleValue, userValue } from './etcd-users.js'

/** The cluster that a backup comes from, and the log position of its state. */
export interface BackupOrigin {
  /** The cluster's id. A cluster that is restored from the file gets a different one. */
  readonly clusterId: string
  readonly appliedIndex: number
  readonly term: number
}

export type ExportedStore = Pick<
  FrozenStore,
  'compactRevision' | 'users' | 'gather' | 'versions' | 'leases'
>

const STORAGE_VERSION = '3.6.0'

/**
 * Yields null after each step of the preparation, then the file's length, then its content in
 * chunks. The caller has to close the store.
 */
export function* exportStore(
  store: ExportedStore,
  origin: BackupOrigin,
): Generator<Uint8Array | number | null, undefined> {
  while (store.gather()) yield null
  const { enabled, revision, users, roles } = store.users
  yield* writeBolt([
    entries(BUCKETS.alarm, []),
    entries(BUCKETS.auth, [
      [AUTH_KEYS.enabled, Uint8Array.of(Number(enabled))],
      [AUTH_KEYS.revision, numberBytes(revision)],
    ]),
    entries(
      BUCKETS.authRoles,
      roles.map((role) => [nameKey(role.name), roleValue(role)]),
    ),
    entries(
      BUCKETS.authUsers,
      users.map((user) => [nameKey(user.name), userValue(user)]),
    ),
    entries(BUCKETS.cluster, [['clusterVersion', latin1Encode(STORAGE_VERSION)]]),
    keys(store),
    leases(store),
    // Leave the members empty, because the flags of the restore command define them.
    entries(BUCKETS.members, []),
    entries(BUCKETS.membersRemoved, []),
    entries(BUCKETS.meta, metaOf(store.compactRevision, origin)),
    entries(QUORATE_BUCKET, [[CLUSTER_ID, latin1Encode(origin.clusterId)]]),
  ])
}

type Entry = readonly [key: string, value: Uint8Array]

function metaOf(compactRevision: number, { appliedIndex, term }: BackupOrigin): Entry[] {
  const confState = { voters: [1], auto_leave: false }
  const compacted = revisionBytes({ main: Math.max(0, compactRevision), sub: 0 })
  const all: Entry[] = [
    [META_KEYS.confState, latin1Encode(JSON.stringify(confState))],
    [META_KEYS.consistentIndex, numberBytes(appliedIndex)],
    [META_KEYS.finishedCompact, compacted],
    [META_KEYS.scheduledCompact, compacted],
    [META_KEYS.storageVersion, latin1Encode(STORAGE_VERSION)],
    [META_KEYS.term, numberBytes(term)],
  ]
  return compactRevision >= 0 ? all : all.filter(([, value]) => value !== compacted)
}

/** Builds a small bucket from entries that are sorted by key. */
function entries(name: string, all: readonly Entry[]): Bucket {
  return new BucketWriter<Entry>({
    name,
    keyBytesMax: all.reduce((most, [key]) => Math.max(most, key.length), 0),
    items: () => all[Symbol.iterator](),
    keyBytes: ([key]) => key.length,
    valueBytes: ([, value]) => value.length,
    writeKey: ([key], out, at) => out.set(latin1Encode(key), at),
    writeValue: ([, value], out, at) => out.set(value, at),
  })
}

function keys(store: ExportedStore): Bucket {
  return new BucketWriter<Version>({
    name: BUCKETS.key,
    keyBytesMax: REVISION_BYTES + 1,
    items: () => store.versions(),
    keyBytes: ({ deleted }) => (deleted ? REVISION_BYTES + 1 : REVISION_BYTES),
    valueBytes: (version) => {
      const key = version.key.length
      return version.deleted ? 1 + varintLength(key) + key : kvSize(version, false)
    },
    writeKey: ({ mod, sub, deleted }, out, at) => {
      writeRevision(out, at, { main: mod, sub })
      if (deleted) out[at + REVISION_BYTES] = TOMBSTONE_MARK
    },
    writeValue: (version, out, at) => {
      if (!version.deleted) {
        writeKv(out, at, version, false)
        return
      }
      const key = latin1Encode(version.key)
      out[at] = 0x0a
      out.set(key, writeVarint(out, at + 1, key.length))
    },
  })
}

function leases(store: ExportedStore): Bucket {
  return new BucketWriter<FrozenLease>({
    name: BUCKETS.lease,
    keyBytesMax: LEASE_KEY_BYTES,
    items: () => store.leases(),
    keyBytes: () => LEASE_KEY_BYTES,
    valueBytes: ({ id, ttl }) => leaseValue(id, ttl).length,
    writeKey: ({ id }, out, at) => out.set(leaseKey(id), at),
    writeValue: ({ id, ttl }, out, at) => out.set(leaseValue(id, ttl), at),
  })
}
