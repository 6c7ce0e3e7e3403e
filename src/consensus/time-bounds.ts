/**
 * Bounds on the cluster's agreed time in PBFT, in ms (PROTOCOL 3). They are constants, because a
 * faulty primary can make timeouts grow. Their sum affects lease expiry, so a change needs a
 * feature.
 */

/** The maximum clock skew between correct replicas. A replica with more counts as faulty. */
export const CLOCKS_APART_MS_MAX = 500
/** How far the time of a proposal may be ahead of a backup's clock, and how far behind it. */
export const EARLY_MS_MAX = 500
export const LATE_MS_MAX = 1_900
/** The maximum age of the core's clock reading, which comes from its last tick. */
export const TICK_AGE_MS_MAX = 100

/**
 * The most by which agreed time can gain on real time between two batches: the first is as late as
 * the slowest correct clock allows, and the second as early as the fastest one allows.
 */
export const LEASE_GRACE_MS: number =
  LATE_MS_MAX + TICK_AGE_MS_MAX + CLOCKS_APART_MS_MAX + EARLY_MS_MAX
