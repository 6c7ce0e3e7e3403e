/** The interface between the key-value machine and its multi-version storage. */
import { EMPTY, type Span } from '../../base/bytes.js'

/** The revision (`mod`) and sub-revision (`sub`) of a change. */
export interface Position {
  readonly mod: number
  readonly sub: number
}

/** An exclusive upper bound on sub-revisions. */
export const SUB_MAX = 0xffff_fffe

/** A version's metadata. For a deletion it equals `TOMBSTONE`. */
export interface VersionMetadata {
  /** Revision that created the key. */
  readonly create: number
  /** Changes since creation, 1 at creation. */
  readonly version: number
  /** Lease id in decimal; '0' for none. */
  readonly lease: string
}

export const TOMBSTONE: VersionMetadata = { create: 0, version: 0, lease: '0' }

/**
 * A key's state after one change. The value may be fetched lazily, which must happen before the
 * version is garbage collected.
 */
export interface Version extends Position, VersionMetadata {
  /** The key as a latin1 string, with one code unit per byte. */
  readonly key: string
  readonly deleted: boolean
  readonly length: number
  /** Empty for a deletion. It must not be modified. Once fetched, it survives a compaction. */
  readonly value: Uint8Array
  /** The key's version at the previous revision. That revision must not be compacted. */
  readonly before: Version | null
  copyValue(out: Uint8Array, at: number): void
}

/** Returns a version that belongs to no store. `value` is null for a deletion. */
export function versionOf(
  fields: Position & VersionMetadata & Pick<Version, 'key'>,
  value: Uint8Array | null,
  before: Version | null = null,
): Version {
  const { key, mod, sub, create, version, lease } = fields
  const bytes = value ?? EMPTY
  const copyValue = (out: Uint8Array, at: number): void => out.set(bytes, at)
  const { length } = bytes
  const deleted = value === null
  return { key, mod, sub, create, version, lease, deleted, length, value: bytes, before, copyValue }
}

/** Fetches the values, so that the versions can be used after a compaction. */
export function keepValues<T extends readonly Version[]>(versions: T): T {
  for (const version of versions) void version.value
  return versions
}

/** Keys with low <= key < high, all latin1. `high` is null for no end. */
export interface Bounds {
  readonly low: string
  readonly high: string | null
}

/**
 * Returns false to end the scan, and must not modify the store. `version` is the key at the scan's
 * revision, or null. `changedAt` is the revision of the key's next change, or infinity.
 */
export type KeyVisitor = (key: string, version: Version | null, changedAt: number) => boolean

/**
 * All versions of all keys, by key and in the order of their changes.
 *
 * A version is garbage at compact revision C if its successor's mod <= C, or if it is a deletion
 * with mod <= C. Changes at exactly C are kept for a watch that starts there. The state hash
 * excludes garbage, so nodes may collect it at different times.
 */
export interface Versions {
  /** Number of keys that exist now. */
  readonly existing: number
  /** The number of versions and their size in bytes, both including garbage. */
  readonly size: number
  readonly bytesHeld: number
  /** Number of changes that are not compacted, or not collected yet. */
  readonly eventsHeld: number
  /** The sum of the hashes of all versions that are not garbage, as two 32-bit halves. */
  readonly sum: { readonly a: number; readonly b: number }
  /** Whether `collect` has work. */
  readonly collectable: boolean

  /** Returns the key as a reader at this revision sees it, or null. */
  get(key: string, revision: number): Version | null
  /** Visits the keys that have any version, in order or backwards. */
  scan(bounds: Bounds, revision: number, visit: KeyVisitor, isBackwards?: boolean): void
  /** Returns how many keys exist now. */
  count(bounds: Bounds): number
  /** Returns the existing key at this zero-based rank. Implemented only if it is fast. */
  keyAt?(rank: number): string
  /** Visits the versions from a position on, oldest first, without the first `skipped` ones. */
  changes(from: Position, visit: (version: Version) => boolean, skipped?: number): void
  /** Counts the changes at or after `revision`, which must not be compacted. */
  changesFrom(revision: number): number
  /** Sums the first 32-bit half of the hashes of all changes at or after `revision`. */
  sumFrom(revision: number): number
  /**
   * Sums the first 32-bit half of the hashes of the versions that a reader at this revision sees,
   * regardless of compactions. The revision's changes must not have been collected yet.
   */
  liveSumAt?(revision: number): number
  /** Returns up to `keysMax` keys whose newest version has this lease, in order, from a key on. */
  attached(lease: string, from: string, keysMax: number): string[]
  /** Returns the number of keys attached to the lease, or to any lease if it is null. */
  attachedCount(lease: string | null): number

  /** Adds a version, copying its key and value. `at` must be after all existing positions. */
  put(key: Span, value: Span, lease: string, at: Position): void
  /** Adds a tombstone for a key, which must exist. */
  delete(key: string, at: Position): void
  /** Subtracts the versions that are garbage at this revision from the hash `sum`. */
  compact(revision: number): void
  /** Lets `collect` free what is garbage at this revision. The revision never decreases. */
  release(revision: number): void
  /** Frees the garbage of up to `eventsMax` changes, and returns how many it has processed. */
  collect(eventsMax: number): number

  /** Adds a version from a snapshot, oldest first per key. False if its position is taken. */
  restore(version: Version): boolean
  /** Called after all versions of a snapshot were added. */
  restored(compactRevision: number): void
}
