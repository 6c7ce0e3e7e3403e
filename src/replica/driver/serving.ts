/**
 * The gate that decides when a node may serve stale reads and watches from its local state. After a
 * restart, the node may know of fewer commits than it has already served. Without the gate:
 * 1. A follower serves x=2 and restarts.
 * 2. Its log has the entry, but no proof that it is committed.
 * 3. A client reads that there is no x, and repeats the write.
 *
 * So the gate opens when a leader has confirmed the commit index and this node has applied it.
 * After an election timeout without a leader, it suffices to have applied everything up to the
 * previous run's commit mark. Without a mark, the node waits for a leader. The gate never closes
 * again: a node that later loses its leader continues to serve.
 *
 * In PBFT, reports from other replicas replace the leader's confirmation (pbft/reports.ts). In both
 * protocols, a node whose gate opened without confirmation serves stale reads but is not ready.
 */
import type { RecoveredCommitMark } from '../../consensus/commit-mark.js'
import type { EntryId } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'

export interface Serving {
  isOpen: boolean
  /**
   * The index that must be applied before reads are served: the highest that recovery found
   * committed, or that clients saw before the restart.
   */
  readonly target: Index
  applied: Index
  /** True if the previous run left a commit mark, and the log has every entry up to that mark. */
  readonly isMarked: boolean
  /** The entry in the commit mark found at startup. Later marks never go below it. */
  readonly marked: EntryId
  /** True with PBFT, whose log holds commit certificates and so needs no commit mark. */
  provesItself: boolean
  /**
   * PBFT: the lowest executed index that the peers have reported since startup. The node catches up
   * to this one, because in a busy cluster it might never reach the latest.
   */
  reported?: Index
  /** True if reads are served without the cluster's confirmation, so it may have committed more. */
  mayBeStale?: boolean
  /** When a leader was last known, or else the time of the first tick (ms). Initially null. */
  ledAt: number | null
}

const NO_MARK: RecoveredCommitMark = { index: 0, term: 0, shown: 0, isOfLastStart: false }

export type ServingInput =
  | { readonly type: 'Applied'; readonly index: Index }
  /** A leader has reported its commit index since startup, and this node has applied it. */
  | { readonly type: 'Confirmed' }
  | { readonly type: 'ProvesItself' }
  | { readonly type: 'Reported'; readonly index: Index }
  | { readonly type: 'Tick'; readonly now: number; readonly isLed: boolean }

/**
 * Returns the initial state. `recovered` is the last index that recovery found committed, and
 * `mark` the commit mark found at startup, if any.
 */
export function initialServingState(recovered: Index, mark: RecoveredCommitMark | null): Serving {
  const { index, term, shown, isOfLastStart } = mark ?? NO_MARK
  return {
    isOpen: false,
    // Wait for the last index that clients saw (`shown`), even if the commit mark is older than the
    // previous run. Otherwise:
    // 1. A PBFT replica serves entry 28, which is not on its disk yet, and is killed.
    // 2. Its next run fails before it has written a mark.
    // 3. In the run after that, its log proves only entry 27, and it would serve that older state.
    target: Math.max(recovered, shown),
    applied: 0,
    isMarked: isOfLastStart && index <= recovered,
    marked: { index, term },
    provesItself: false,
    ledAt: null,
  }
}

export function stepServing(s: Serving, input: ServingInput, electionTimeoutMs: number): void {
  if (isConfirmed(s)) return
  switch (input.type) {
    case 'Applied':
      s.applied = input.index
      break
    case 'Confirmed':
      return confirm(s)
    case 'Reported':
      s.reported = Math.min(s.reported ?? input.index, input.index)
      break
    case 'ProvesItself':
      s.provesItself = true
      break
    case 'Tick': {
      if (input.isLed || s.ledAt === null) s.ledAt = input.now
      const isAlone = input.now - s.ledAt >= electionTimeoutMs
      const isProven = s.isMarked || (s.provesItself && s.target > 0)
      if (!isAlone || !isProven || s.applied < s.target) break
      s.isOpen = true
      s.mayBeStale = true
    }
  }
  if (s.reported !== undefined && s.applied >= Math.max(s.target, s.reported)) confirm(s)
}

function confirm(s: Serving): void {
  s.isOpen = true
  s.mayBeStale = false
}

/** True if the node has applied all that the cluster had committed at some time since startup. */
export function isConfirmed(s: Serving): boolean {
  return s.isOpen && s.mayBeStale !== true
}

/** Returns why stale reads are not served yet, or null. `committed` is the known commit index. */
export function whyNotServing(s: Serving, committed: Index): string | null {
  return s.isOpen ? null : whyUnconfirmed(s, committed)
}

/** Returns why the cluster has not confirmed this node's state since startup, or null if it has. */
export function whyUnconfirmed(s: Serving, committed: Index): string | null {
  if (isConfirmed(s)) return null
  const needed = Math.max(s.target, s.reported ?? 0, committed)
  if (s.applied < needed) return `catching up: ${s.applied} of ${needed} entries are applied`
  if (s.provesItself) return 'catching up: too few replicas have reported what is committed'
  return 'catching up: no leader has confirmed the commit index yet'
}
