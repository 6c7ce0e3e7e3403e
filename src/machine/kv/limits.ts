/**
 * Limits of the store's work and memory. `expiredPerEntryMax` and `leasesMax` affect execution and
 * results, so they must be the same on all nodes of a cluster.
 */

export interface KvLimits {
  /** Maximum number of leases that one log entry expires. The next entry expires more. */
  readonly expiredPerEntryMax: number
  readonly leasesMax: number

  /** The number of events garbage-collected after each command, so that collection keeps up. */
  readonly collectPerCommand: number
  /** Maximum number of events garbage-collected in one step, which blocks all other work. */
  readonly trimmedAtOnceMax: number
  /** The number of events that an iterator fetches at a time. */
  readonly blockEvents: number
  /** Size of the slabs for values that are copied out of their pages. */
  readonly slabBytes: number
  /** Maximum number of pages in one block of memory. */
  readonly slabValuesMax: number
  /** A value longer than this is copied into its own buffer instead of a shared slab. */
  readonly sharedValueBytesMax: number
  /** Size of a page, from 256 bytes to 128 KiB. */
  readonly pageBytes: number
  /** Checkpoints merge page files below this size. */
  readonly pageFileBytes: number
  /**
   * Maximum number of keys scanned to find the next change in a watched range. For a larger range,
   * it is faster to read the events.
   */
  readonly quietKeysMax: number
  /** Number of keys that a read visits, or a command deletes, before other work gets its turn. */
  readonly stepKeys: number
  /** The bytes of results that a query may gather without reserving memory. */
  readonly collectedBytesMax: number
  /** The maximum bytes and keys per step of a snapshot (chunk-writer.ts). */
  readonly snapshotChunkBytes: number
  readonly snapshotChunkKeys: number
  /** Maximum number of open snapshots, which pin garbage. Opening another closes the oldest. */
  readonly snapshotsMax: number
}

const KIB = 1024

export const KV_LIMITS: KvLimits = {
  expiredPerEntryMax: 1_000,
  leasesMax: 1_000_000,
  collectPerCommand: 64,
  trimmedAtOnceMax: 256,
  blockEvents: 256,
  slabBytes: 32 * KIB,
  // 4,096 pages are 32 MiB, the size from which glibc always allocates with a separate mmap.
  slabValuesMax: 4_096,
  sharedValueBytesMax: 4 * KIB,
  pageBytes: 8 * KIB,
  pageFileBytes: 8 * KIB * KIB,
  quietKeysMax: 1_000,
  stepKeys: 20,
  collectedBytesMax: 8 * KIB * KIB,
  snapshotChunkBytes: 64 * KIB,
  snapshotChunkKeys: 4_096,
  snapshotsMax: 4,
}
