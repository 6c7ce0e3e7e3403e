/**
 * Decides when a node serves clients from its own state: stale reads and watches. After
 * a start it may know of fewer commits than it has served before:
 * 1. A follower serves x=2 and restarts.
 * 2. Its log has the entry, but no proof that it is committed.
 * 3. A client reads that there is no x, and repeats the write.
 *
 * So the gate opens when a leader has confirmed the commit index and this node has applied it. If
 * no leader is found for an election timeout, the commit mark of the last start suffices, once
 * everything up to it is applied. Without a mark the node waits for a leader. The gate never closes
 * again: a node that loses its leader later continues with its state.
 *
 * Over PBFT the reports of the other replicas take the place of the leader (pbft/reports.ts). With
 * either protocol, a node whose gate has opened without them serves stale reads but is not ready.
 */
import type { FoundMark } from '../../consensus/commit-mark.js'
import type { EntryId } from '../../consensus/contract.js'
import type { Index } from '../../consensus/ids.js'

export interface Serving {
  isOpen: boolean
  /** What must be applied: recovery found it committed, or it was served before this start. */
  readonly target: Index
  applied: Index
  /** Whether the log has everything that the last start knew to be committed. */
  readonly isMarked: boolean
  /** The entry in the mark that this start found. A later mark names no earlier one. */
  readonly marked: EntryId
  /** PBFT: the log itself proves what is committed, so it needs no mark. */
  provesItself: boolean
  /** PBFT: the lowest index that the others have reported. A busy cluster would outrun the last. */
  reported?: Index
  /** Whether the gate has opened without the cluster, which may have committed more. */
  mayBeStale?: boolean
  /** Time at which a leader was last known, or of the first tick (ms). Null before that. */
  ledAt: number | null
}

const NO_MARK: FoundMark = { index: 0, term: 0, shown: 0, isOfLastStart: false }

export type ServingInput =
  | { readonly type: 'Applied'; readonly index: Index }
  /** A leader has reported its commit index since this start, and it is applied. */
  | { readonly type: 'Confirmed' }
  | { readonly type: 'ProvesItself' }
  | { readonly type: 'Reported'; readonly index: Index }
  | { readonly type: 'Tick'; readonly now: number; readonly isLed: boolean }

/**
 * `recovered`: the last index that recovery found committed. `mark`: the commit mark that this start
 * found, if any.
 */
export function closedGate(recovered: Index, mark: FoundMark | null): Serving {
  const { index, term, shown, isOfLastStart } = mark ?? NO_MARK
  return {
    isOpen: false,
    // The mark of an earlier start counts here, too:
    // 1. A PBFT replica serves entry 28, which is not on its disk yet, and is killed.
    // 2. Its next start fails before it has written a mark.
    // 3. At the start after that its log proves 27, and it must not serve that.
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

/** Whether the node has applied what the cluster had committed at some time since this start. */
export function isConfirmed(s: Serving): boolean {
  return s.isOpen && s.mayBeStale !== true
}

/**
 * Returns why the gate is closed, as a text for people, or null. `committed`: the commit index as
 * far as known.
 */
export function whyClosed(s: Serving, committed: Index): string | null {
  return s.isOpen ? null : whyUnconfirmed(s, committed)
}

/** The same for a node that has to be up to date. */
export function whyUnconfirmed(s: Serving, committed: Index): string | null {
  if (isConfirmed(s)) return null
  const needed = Math.max(s.target, s.reported ?? 0, committed)
  if (s.applied < needed) return `catching up: ${s.applied} of ${needed} entries are applied`
  if (s.provesItself) return 'catching up: too few replicas have reported what is committed'
  return 'catching up: no leader has confirmed yet what is committed'
}
