/**
 * Checks that some runs skip. Each run reports which were planned and which actually ran, so a
 * check that is almost always skipped gets noticed.
 */
type ConditionalCheck =
  /** The cluster recovers and matches the history. Skipped if faults may destroy all copies. */
  | 'liveness'
  /** A quorum recovers while the other nodes are down, in runs with faults. */
  | 'quorum-alone'
  | 'quorum-alone-after-changes'
  /** Every membership change completes while clients write. */
  | 'changes-complete'
  /** No node exits because of a snapshot file. Skipped if snapshot files are corrupted. */
  | 'snapshot-file'
  /** Nodes rewrite corrupt files and restart from them. Skipped if no node has a snapshot. */
  | 'rot-healed'
  /** With small limits: nodes catch up while clients write, and one of them needs a snapshot. */
  | 'slow-recovery'
  | 'slow-recovery-by-snapshot'
  | 'idle-work'

export type AppliedChecks = { [check in ConditionalCheck]?: boolean }
