/**
 * Agreed time: milliseconds that the leader writes into each entry and sends in each message. A new
 * leader continues from its log and from the last leader's messages.
 *
 * The time of a former leader is dropped when a message or an entry of a later term arrives:
 * 1. A leads in term 1 and is partitioned. Its time keeps advancing.
 * 2. B leads in term 2, continues from the time in its log, and grants a lease.
 * 3. A hears from B and is elected in term 3. With its own time the lease would expire too early,
 *    by as long as A was partitioned.
 */
import { assert } from '../../base/assert.js'
import { lastEntry } from './log.js'
import type { Leader, State } from './state.js'

/** Returns the time of the last entry, or of the snapshot if no entries follow it. */
export function timeOfLog(s: State): number {
  return s.log.entries.at(-1)?.time ?? s.log.snapshot?.time ?? 0
}

/** Records an agreed time from a message or an entry of the given term. */
export function recordAgreedTime(s: State, { term, time }: { term: number; time: number }): void {
  if (term > s.agreedTerm) {
    s.agreedTerm = term
    s.agreedTime = time
  } else if (term === s.agreedTerm) s.agreedTime = Math.max(s.agreedTime, time)
}

/** Returns the agreed time from which a new leader continues. */
export function newLeaderTime(s: State): number {
  assert(lastEntry(s.log).term <= s.agreedTerm, 'an entry is of a later term than its leader')
  return Math.max(timeOfLog(s), s.agreedTime)
}

/**
 * The placeholder for a leader's clock before its first tick. Agreed time stands still until then,
 * as the last known clock value may be old. Otherwise:
 * 1. A candidate's process is suspended for a minute.
 * 2. When it continues, it handles the deciding vote before the next tick.
 * 3. Counted from the old clock, leases would expire for a minute in which no leader could renew
 *    them.
 */
export const NO_TICK: number = Number.POSITIVE_INFINITY

/**
 * Returns the leader's agreed time now (ms). It advances with the leader's clock from where the
 * last leader's time ended.
 */
export function leaderTime(s: State, leader: Leader): number {
  return Math.max(s.agreedTime, leader.time.base + Math.max(0, s.now - leader.time.at))
}
