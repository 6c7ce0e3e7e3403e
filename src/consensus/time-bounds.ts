/**
 * The bounds of agreed time over PBFT, in ms (PROTOCOL 3). They are fixed, because a faulty primary
 * can make timeouts grow. Their sum decides when leases end, so changing it needs a feature.
 */

/** The clocks of correct replicas differ by at most this. A replica with a worse one is faulty. */
export const CLOCKS_APART_MS_MAX = 500
/** How far the time of a proposal may be ahead of a backup's clock, and how far behind it. */
export const EARLY_MS_MAX = 500
export const LATE_MS_MAX = 1_900
/** The core knows the clock from its last tick, which is never older than this. */
export const TICK_AGE_MS_MAX = 100

/**
 * By so much agreed time can run faster than true time between two batches: the first one is as
 * late as the slowest correct clock allows, and the second as early as the fastest one does.
 */
export const LEASE_GRACE_MS: number =
  LATE_MS_MAX + TICK_AGE_MS_MAX + CLOCKS_APART_MS_MAX + EARLY_MS_MAX
