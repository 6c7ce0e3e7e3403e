/**
 * Reads a store from an etcd db file. Compacted versions that are still in the file are left out.
 * Leases get their full TTL again, as in etcd.
 */
import { equalBytes } from '../../base/bytes.js'
import { latin1Decode } from '../../base/latin1.js'
import { finish } from '../../base/steps.js'
import { KeyValue } from '../../gen/etcd/api/mvccpb/kv.js'
import { DEADLINE_UNSET, LEASE_TTL_S_MAX, LEASE_TTL_S_MIN, type LeaseRecord } from '../kv/leases.js'
import { StoreLoader } from '../kv/restore.js'
import { Store } from '../kv/store.js'
import { TOMBSTONE, versionOf } from '../kv/version.js'
import { SnapshotError } from '../state-machine.js'
import { BackupError, type BoltReader } from './bolt-reader.js'
import {
  BUCKETS,
  CLUSTER_ID,
  leaseKey,
  META_KEYS,
  QUORATE_BUCKET,
  REVISION_BYTES,
  type Revision,
  readLease,
  readRevision,
  TOMBSTONE_MARK,
} from './etcd-file.js'
import { readUsers } from './etcd-users.js'
import { requireEtcd } from './summary.js'

export interface ImportOptions {
  /** Also restores users and roles, and whether authentication is enabled. */
  readonly users?: boolean
  /** Starts the leases' TTLs at the restored cluster's first log entry instead of at time 0. */
  readonly leasesRest?: boolean
  /** Called with the imported store, to apply the changes made since the file was written. */
  readonly later?: (store: Store) => void
}

/** Builds a store from an etcd db file. Throws BackupError. */
export function importStore(file: BoltReader, options: ImportOptions = {}): Store {
  requireEtcd(file)
  const store = new Store()
  for (const { id, ttl } of leasesOf(file))
    store.leases.add({
      id,
      ttl,
      deadline: options.leasesRest === true ? DEADLINE_UNSET : ttl * 1_000,
    })
  store.compactRevision = compactRevisionOf(file)
  if (options.users === true) store.auth.restore(readUsers(file))
  try {
    fill(store, file)
  } catch (error) {
    if (error instanceof SnapshotError) throw new BackupError(error.message)
    throw error
  }
  options.later?.(store)
  return store
}

export function hasUsers(file: BoltReader): boolean {
  return file.entries(BUCKETS.authUsers).next().done !== true
}

/** Returns the id of the Quorate cluster that wrote the file, or null if etcd wrote it. */
export function originOf(file: BoltReader): string | null {
  for (const { key, value } of file.entries(QUORATE_BUCKET))
    if (latin1Decode(key) === CLUSTER_ID) return latin1Decode(value)
  return null
}

interface Change {
  readonly at: Revision
  readonly deleted: boolean
  /** The key in latin1. Empty for the marker that `etcdutl --bump-revision` writes. */
  readonly key: string
  readonly kv: KeyValue
}

/**
 * A second pass over the file, which looks ahead for what `fill` cannot tell from one change. It
 * reads only as far as a question requires, because decoding is a large part of a restore.
 */
class Lookahead {
  readonly #store: Store
  readonly #changes: Iterator<Change>
  /** The main revision of the last change that was read. */
  #reached = Number.NEGATIVE_INFINITY
  readonly #bases = new Map<string, Revision>()
  readonly #orphans = new Map<string, Revision>()

  constructor(store: Store, file: BoltReader) {
    this.#store = store
    this.#changes = changesOf(file)
  }

  /** True if the change is the key's last before the compact revision, and the key existed at it. */
  isBase({ key, at }: Change): boolean {
    this.#readThrough(this.#store.compactRevision)
    return isSame(this.#bases.get(key), at)
  }

  /** True if the change is the key's newest, and names a missing lease. etcd ignores that lease. */
  isOrphan(change: Change): boolean {
    if (!this.#lacksLease(change)) return false
    this.#readThrough(Number.MAX_SAFE_INTEGER)
    return isSame(this.#orphans.get(change.key), change.at)
  }

  #lacksLease({ deleted, kv }: Change): boolean {
    return !deleted && kv.lease !== '0' && this.#store.leases.get(kv.lease) === null
  }

  #readThrough(revision: number): void {
    const { compactRevision } = this.#store
    while (this.#reached <= revision) {
      const next = this.#changes.next()
      this.#reached = next.done === true ? Number.POSITIVE_INFINITY : next.value.at.main
      if (next.done === true) return
      const { at, deleted, key } = next.value
      if (at.main <= compactRevision) {
        if (deleted || at.main === compactRevision) this.#bases.delete(key)
        else this.#bases.set(key, at)
      }
      if (this.#lacksLease(next.value)) this.#orphans.set(key, at)
      else this.#orphans.delete(key)
    }
  }
}

function fill(store: Store, file: BoltReader): void {
  const filling = new StoreLoader(store)
  const ahead = new Lookahead(store, file)
  store.revision = Math.max(1, store.compactRevision)
  for (const change of changesOf(file)) {
    const { at, deleted, key, kv } = change
    const { main: mod, sub } = at
    store.revision = Math.max(store.revision, mod)
    const isEvent = mod >= store.compactRevision
    if (key === '' || !(isEvent || ahead.isBase(change))) continue
    const lease = ahead.isOrphan(change) ? '0' : kv.lease
    const version = deleted
      ? versionOf({ key, mod, sub, ...TOMBSTONE }, null)
      : versionOf(
          { key, mod, sub, create: kv.createRevision, version: kv.version, lease },
          kv.value,
        )
    if (isEvent) filling.addEvent(version)
    else filling.addBase(version)
  }
  finish(filling.end())
}

function isSame(a: Revision | undefined, b: Revision): boolean {
  return a?.main === b.main && a.sub === b.sub
}

function* changesOf(file: BoltReader): Generator<Change> {
  for (const { key: revision, value } of file.entries(BUCKETS.key)) {
    const at = readRevision(revision)
    if (at === null) throw new BackupError('it has a malformed revision')
    const deleted = revision[REVISION_BYTES] === TOMBSTONE_MARK
    const kv = decoded(value, at)
    yield { at, deleted, key: latin1Decode(kv.key), kv }
  }
}

function decoded(value: Uint8Array, { main }: Revision): KeyValue {
  try {
    return KeyValue.decode(value)
  } catch {
    throw new BackupError(`the change at revision ${main} is malformed`)
  }
}

/** Returns the compact revision, counting a compaction that was scheduled but not finished. */
function compactRevisionOf(file: BoltReader): number {
  let compacted = -1
  for (const { key, value } of file.entries(BUCKETS.meta)) {
    const name = latin1Decode(key)
    if (name !== META_KEYS.finishedCompact && name !== META_KEYS.scheduledCompact) continue
    const at = readRevision(value)
    if (at === null) throw new BackupError(`its ${name} is malformed`)
    compacted = Math.max(compacted, at.main)
  }
  return compacted
}

function* leasesOf(file: BoltReader): Generator<Omit<LeaseRecord, 'deadline'>> {
  for (const { key, value } of file.entries(BUCKETS.lease)) {
    const lease = readLease(value)
    if (lease === null || !equalBytes(key, leaseKey(BigInt.asUintN(64, BigInt(lease.id)))))
      throw new BackupError('it has a malformed lease')
    yield { id: lease.id, ttl: Math.min(LEASE_TTL_S_MAX, Math.max(LEASE_TTL_S_MIN, lease.ttl)) }
  }
}
