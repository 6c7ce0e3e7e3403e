/** Counts the outcomes of commands and reads in etcd's API, for metrics. */
import type { ReadOutcome } from '../../replica/driver/outcomes.js'

/** Reads that waited longer are slow (ms), as in etcd. */
const SLOW_READ_MS = 500

export class Outcomes {
  /** Commands that were not executed, or whose outcome is unknown. */
  proposalsFailed = 0
  /** Linearizable reads that no quorum confirmed. */
  readsFailed = 0
  readsSlow = 0

  /** `waitedMs`: time until the read was confirmed or given up. */
  countRead({ type }: ReadOutcome, waitedMs: number): void {
    if (waitedMs > SLOW_READ_MS) this.readsSlow++
    // With PBFT no node is asked to confirm a read.
    if (type !== 'Ready' && type !== 'Unsupported') this.readsFailed++
  }
}
