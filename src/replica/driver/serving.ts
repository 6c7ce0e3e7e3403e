/**
 * Decides when a node serves clients from its own state: stale reads, watches and readiness. After
 * a start it may know of fewer commits than it has served before:
 * 1. A follower serves x=2 and restarts.
 * 2. Its log has the entry, but no proof that it is committed.
 * 3. A client reads that there is no x, and repeats the write.
 *
 * So the gate opens when a leader has confirmed the commit index and this node has applied it. If
 * no leader is found for an election timeout, the commit mark of the last start suffices, once
 * everything up to it is applied. Without a mark the node waits for a leader. The gate never closes
 * again: a node that loses its leader later continues with its state.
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
  /** PBFT: the log itself proves what is committed, so no leader has to confirm it. */
  provesItself: boolean
  /** Time at which a leader was last known, or of the first tick (ms). Null before that. */
  ledAt: number | null
}

const NO_MARK: FoundMark = { index: 0, term: 0, shown: 0, isOfLastStart: false }

export type ServingInput =
  | { readonly type: 'Applied'; readonly index: Index }
  /** A leader has reported its commit index since this start, and it is applied. */
  | { readonly type: 'Confirmed' }
  | { readonly type: 'ProvesItself' }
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
  if (s.isOpen) return
  switch (input.type) {
    case 'Applied':
      s.applied = input.index
      break
    case 'Confirmed':
      s.isOpen = true
      return
    case 'ProvesItself':
      s.provesItself = true
      break
    case 'Tick': {
      if (input.isLed || s.ledAt === null) s.ledAt = input.now
      const isAlone = input.now - s.ledAt >= electionTimeoutMs
      if (isAlone && s.isMarked && s.applied >= s.target) s.isOpen = true
    }
  }
  if (s.provesItself && s.applied >= s.target) s.isOpen = true
}

/**
 * Returns why the gate is closed, as a text for people, or null. `committed`: the commit index as
 * far as known.
 */
export function whyClosed(s: Serving, committed: Index): string | null {
  if (s.isOpen) return null
  const needed = Math.max(s.target, committed)
  if (s.applied < needed) return `catching up: ${s.applied} of ${needed} entries are applied`
  return 'catching up: no leader has confirmed yet what is committed'
}
