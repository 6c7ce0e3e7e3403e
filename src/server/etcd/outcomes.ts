/** Counts the outcomes of commands and reads in etcd's API, for metrics. */
import type { ReadOutcome } from '../../replica/driver/outcomes.js'

/** A read that waits longer than this counts as slow, as in etcd. */
const SLOW_READ_MS = 500

export class OutcomeCounters {
  /** Commands that were not executed, or whose outcome is unknown. */
  proposalsFailed = 0
  /** Linearizable reads that no quorum confirmed. */
  readsFailed = 0
  readsSlow = 0

  /** Counts a linearizable read. `waitedMs` is the time until it was confirmed or failed. */
  countRead({ type }: ReadOutcome, waitedMs: number): void {
    if (waitedMs > SLOW_READ_MS) this.readsSlow++
    // `Unsupported` is not a failure: PBFT orders reads instead of confirming them.
    if (type !== 'Ready' && type !== 'Unsupported') this.readsFailed++
  }
}
