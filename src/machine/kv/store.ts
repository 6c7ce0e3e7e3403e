/**
 * The multi-version store: versions of keys with etcd's rules for revisions, and leases, alarms and
 * users. Each `put` and `delete` writes at revision+1 with the next sub-revision, and `commit`
 * makes that revision current if anything was written.
 */
import { assert } from '../../base/assert.js'
import type { Span } from '../../base/bytes.js'
import { AuthStore } from '../auth/auth-store.js'
import { Hasher } from '../hash.js'
import { Alarms } from './alarms.js'
import { Counts } from './counts.js'
import { Leases } from './leases.js'
import { KV_LIMITS, type KvLimits } from './limits.js'
import { PagedVersions } from './paged-versions.js'
import { StoreSpace } from './store-space.js'
import type { Version, Versions } from './version.js'

const STATE_SEED = 0x52
const NOTED_KEYS_MAX = 128

/** The keys that a command changed, each as bytes or as a latin1 string. */
export type ChangedKeys = readonly (Span | string)[]

/**
 * A key and the end of its range, both latin1. `end` is '' for the key alone, and null for all keys
 * from `key` on.
 */
export interface KeyRange {
  readonly key: string
  readonly end: string | null
}

export class Store {
  /** Revision of the last committed change. An empty store has 1. */
  revision = 1
  /** Reads below this revision are rejected. It is -1 before the first compaction, as in etcd. */
  compactRevision = -1
  /** Only the store's methods may modify the versions, and only a restore may replace them. */
  versions: Versions
  readonly leases: Leases = new Leases(() => this.versions)
  readonly alarms = new Alarms()
  readonly auth = new AuthStore()
  readonly space: StoreSpace = new StoreSpace(this)
  readonly counts: Counts
  readonly limits: KvLimits
  readonly #hasher = new Hasher()
  /** The number of events in the uncommitted revision. */
  #changes = 0
  #noted: (Span | string)[] | null = null
  /** The revisions that open readers have pinned against garbage collection. */
  readonly #pins: number[] = []

  constructor(counts: Counts = new Counts(), limits: KvLimits = KV_LIMITS, versions?: Versions) {
    this.counts = counts
    this.limits = limits
    this.versions = versions ?? new PagedVersions(this.limits)
  }

  /** The revision that a read sees now, which includes the running command's own writes. */
  get visibleRevision(): number {
    return this.#changes === 0 ? this.revision : this.revision + 1
  }

  /** Returns the current version of a key, or null. */
  get(key: string): Version | null {
    return this.versions.get(key, this.visibleRevision)
  }

  /**
   * Returns the first revision, at or after `revision`, that may change a key of the range.
   * `revision` must not be compacted, so that garbage collection has kept those changes.
   */
  quietUntil({ key, end }: KeyRange, revision: number): number {
    let until = this.revision + 1
    let left = this.limits.quietKeysMax
    const bounds = { low: key, high: end === '' ? `${key}\0` : end }
    this.versions.scan(bounds, revision - 1, (_key, _version, changedAt) => {
      until = Math.min(until, changedAt)
      return --left >= 0 && until > revision
    })
    return left < 0 ? revision : until
  }

  /** Writes a key. `lease` must be the id of an existing lease, or '0' for none. */
  put(key: Span, value: Span, lease: string): void {
    this.#note(key)
    this.counts.puts++
    this.counts.putBytes += key.to - key.from + value.to - value.from
    this.versions.put(key, value, lease, { mod: this.revision + 1, sub: this.#changes++ })
  }

  delete(key: string): void {
    this.#note(key)
    this.versions.delete(key, { mod: this.revision + 1, sub: this.#changes++ })
  }

  /** Starts recording the keys that change, until `takeKeys`. */
  noteKeys(): void {
    this.#noted = []
  }

  /** Returns the recorded keys, or null if recording was off or there were too many. */
  takeKeys(): ChangedKeys | null {
    const keys = this.#noted
    this.#noted = null
    return keys
  }

  #note(key: Span | string): void {
    if (this.#noted !== null && this.#noted.push(key) > NOTED_KEYS_MAX) this.#noted = null
  }

  /** Commits the pending writes, if any, as one revision. Returns the current revision. */
  commit(): number {
    if (this.#changes > 0) {
      this.#changes = 0
      this.revision++
    }
    return this.revision
  }

  /** Rejects reads below `revision` from now on. The memory is freed later, in slices. */
  compact(revision: number): void {
    assert(revision > this.compactRevision && revision <= this.revision, 'compacts out of range')
    this.compactRevision = revision
    this.versions.compact(revision)
    this.release()
  }

  /** Frees the garbage of up to `eventsMax` events. Returns whether there is more. */
  collect(eventsMax: number): boolean {
    const { versions, limits } = this
    if (!versions.collectable) return false
    this.counts.collected += versions.collect(Math.min(eventsMax, limits.trimmedAtOnceMax))
    return versions.collectable
  }

  /** Whether a reader keeps garbage from being collected. */
  get isHeldBack(): boolean {
    return this.#pins.some((revision) => revision < this.compactRevision)
  }

  get pins(): number {
    return this.#pins.length
  }

  /** The oldest revision whose changes are all retained, even if it is compacted. */
  get oldestKept(): number {
    return Math.min(this.compactRevision, ...this.#pins)
  }

  /** Keeps this and later revisions readable until `unpin`. It must not be compacted yet. */
  pin(revision: number): void {
    this.#pins.push(revision)
  }

  unpin(revision: number): void {
    const at = this.#pins.indexOf(revision)
    assert(at >= 0, 'unpinned more often than pinned')
    this.#pins.splice(at, 1)
    this.release()
  }

  /** Lets the collector free the garbage that no reader has pinned. */
  release(): void {
    this.versions.release(this.oldestKept)
  }

  /** Hashes all readable versions, the current and compact revisions, leases, alarms and users. */
  hash(): string {
    const { leases, alarms, auth } = this
    const { a, b } = this.versions.sum
    const hasher = this.#hasher
      .begin(STATE_SEED)
      .pair(a, b)
      .number(this.revision)
      .number(this.compactRevision)
      .pair(leases.sum.a, leases.sum.b)
      .number(leases.size)
      .pair(alarms.sum.a, alarms.sum.b)
      .number(alarms.size)
    // Omit the auth state if users never existed, so that older states keep their hash.
    if (!auth.untouched) hasher.pair(auth.sum.a, auth.sum.b)
    return hasher.finish().hex()
  }

  /**
   * Returns a 32-bit hash of all versions readable from the compact revision to `revision`. The
   * hash is the same on all members, whatever garbage they have collected.
   */
  hashAt(revision: number): number {
    return (this.versions.sum.a - this.versions.sumFrom(revision + 1)) >>> 0
  }
}
