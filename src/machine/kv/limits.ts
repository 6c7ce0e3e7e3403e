/**
 * Limits of the store's work and memory. The first two affect execution and results, so they must
 * be the same on all nodes of a cluster.
 */

export interface KvLimits {
  /** Maximum number of leases that expire with one entry. The next entry continues. */
  readonly expiredPerEntryMax: number
  /** Maximum number of leases. */
  readonly leasesMax: number

  /** Events whose garbage is freed after each command, so that collection keeps up. */
  readonly collectPerCommand: number
  /** Maximum number of events whose garbage is freed at once, as this delays everything else. */
  readonly trimmedAtOnceMax: number
  /** Rows that an iterator fetches together. */
  readonly blockEvents: number
  /** Size of the slabs for values that are copied out of their pages. */
  readonly slabBytes: number
  /** Maximum number of pages in one block of memory. */
  readonly slabValuesMax: number
  /** The copy of a longer value has a buffer of its own. */
  readonly sharedValueBytesMax: number
  /** Size of a page, from 256 bytes to 128 KiB. Optional like `stepKeys`. */
  readonly pageBytes?: number
  /** Checkpoints merge page files below this size. Optional like `stepKeys`. */
  readonly pageFileBytes?: number
  /**
   * Maximum number of keys that are checked to find the next change in a range. More would take
   * longer than reading as many events.
   */
  readonly quietKeysMax: number
  /**
   * Number of keys that a read visits, or a command deletes, before other work gets its turn.
   * Optional, because applications written for 0.2.0 pass limits without it.
   */
  readonly stepKeys?: number
  /** The maximum bytes that a query collects without a reservation. Optional like `stepKeys`. */
  readonly collectedBytesMax?: number
  /** The maximum bytes and keys per step of a snapshot (chunk-writer.ts). */
  readonly snapshotChunkBytes: number
  readonly snapshotChunkKeys: number
  /** Maximum number of open snapshots, as each keeps garbage. One more closes the oldest. */
  readonly snapshotsMax: number
}

const KIB = 1024

export const KV_LIMITS: Required<KvLimits> = {
  expiredPerEntryMax: 1_000,
  leasesMax: 1_000_000,
  collectPerCommand: 64,
  trimmedAtOnceMax: 256,
  blockEvents: 256,
  slabBytes: 32 * KIB,
  // 32 MiB, the size from which glibc always gives a block its own mapping.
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
