/**
 * The checks that not every run reaches. A run reports which of them were meant for it and whether
 * they applied, so that a check which is nearly always left out is noticed.
 */
type ConditionalCheck =
  /** The cluster recovers, and the history leads to its state. Not if a last copy may be lost. */
  | 'liveness'
  /** A quorum recovers while the other nodes are down, in runs with faults. */
  | 'quorum-alone'
  | 'quorum-alone-after-changes'
  /** Every change of the members is completed while clients write. */
  | 'changes-complete'
  /** No node ends over a snapshot's file. Not if those rot. */
  | 'snapshot-file'
  /** Running nodes write rotten files again, and start from them. Not if none has a snapshot. */
  | 'rot-healed'
  /** With small limits: nodes catch up while clients write, and one of them needs a snapshot. */
  | 'slow-recovery'
  | 'slow-recovery-by-snapshot'
  | 'idle-work'

export type AppliedChecks = { [check in ConditionalCheck]?: boolean }
