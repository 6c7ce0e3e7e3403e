/**
 * Drops the entries that a snapshot covers (§7), except those that peers are about to need. A
 * leader holds those entries while a peer receives a snapshot, and while that peer's lag shrinks
 * afterwards. Otherwise:
 * 1. A snapshot takes a minute to arrive. The peer then lacks the entries of that minute.
 * 2. Before it has them all, the leader takes its next snapshot and drops them.
 * 3. The peer needs another snapshot, which takes a minute. Under load it never catches up.
 */
import type { LogRetentionLimits } from '../contract.js'
import type { Index } from '../ids.js'
import * as Log from './log.js'
import { configurationsCompacted } from './membership.js'
import { isActive, type Progress } from './progress.js'
import type { HeldLog, Leader, RaftOut, State } from './state.js'

/** The log kept for lagging peers is limited to the snapshot's size plus this many `keepBytes`. */
const HELD_SHARES = 4
/**
 * The log is kept for a lagging peer only if its lag shrinks within this many election timeouts.
 * The peer may be silent for part of that time, while it restores a snapshot or restarts.
 */
export const CATCH_UP_TIMEOUTS = 30
const NOTHING = Number.POSITIVE_INFINITY

/** True if a snapshot at this index allows deleting the corrupted part of the log on disk. */
export function coversCorruption(s: State, index: Index): boolean {
  return s.damagedThrough > 0 && Log.isWhole(s.log) && index >= s.damagedThrough
}

/** Drops the log prefix that the newest snapshot covers. Call it once that snapshot is on disk. */
export function compactLog(s: State, out: RaftOut): void {
  const { keepBytes } = s.options
  const keepEntries = needsSpace(s) ? 0 : s.options.keepEntries
  const snapshotIndex = Log.snapshotIndex(s.log)
  if (coversCorruption(s, snapshotIndex)) {
    // Keep no entries for slow followers this time, as those entries include the corrupted part.
    compactThrough(s, snapshotIndex, [], out)
    s.damagedThrough = 0
  } else compactThrough(s, Log.compactionPoint(s.log, keepEntries, keepBytes), neededAfter(s), out)
  configurationsCompacted(s, snapshotIndex)
}

/** Frees the entries kept for slow followers, if the next snapshot may need their disk space. */
export function dropKeptEntries(s: State, out: RaftOut): void {
  if (!needsSpace(s) || s.held !== undefined || !Log.isWhole(s.log)) return
  if (s.log.offset.index < Log.snapshotIndex(s.log)) compactLog(s, out)
}

function needsSpace({ disk }: State): boolean {
  return (disk?.snapshotWanted ?? 0) > 0
}

/**
 * Drops the entries held for lagging peers once no peer needs them. If they exceed their limit, the
 * log is no longer held for the peer that is furthest behind, which gets a snapshot instead.
 */
export function tickHeldLog(s: State, holding: LogRetentionLimits | undefined, out: RaftOut): void {
  const { held, log } = s
  if (held === undefined) return
  const needed = neededAfter(s)
  if (fits(s, held, holding) && Math.min(...needed) < held.through) return
  const others = needed.filter((index) => index > log.offset.index)
  compactThrough(s, held.through, others, out)
}

function fits({ options }: State, held: HeldLog, holding: LogRetentionLimits | undefined): boolean {
  if (holding?.isMemoryLow === true) return held.memoryBytes <= options.keepBytes
  return held.bytes <= (holding?.snapshotBytes ?? 0) + HELD_SHARES * options.keepBytes
}

function compactThrough(s: State, through: Index, needed: readonly Index[], out: RaftOut): void {
  const { log } = s
  Log.compact(log, Math.min(through, ...needed))
  const held = { through, bytes: 0, memoryBytes: 0 }
  for (let index = log.offset.index + 1; index <= through; index++) {
    const entry = Log.entryAt(log, index)
    held.bytes += entry.sizeBytes
    held.memoryBytes += Log.memoryOf(entry)
  }
  s.held = log.offset.index < through ? held : undefined
  out.release(log.offset.index)
  const event = s.held === undefined ? 'log-compacted' : 'log-held'
  out.note({ rule: '§7', event, index: log.offset.index })
}

/** Returns, for each peer, the index after which it needs the log, or infinity. */
function neededAfter({ role, log }: State): Index[] {
  if (role.type !== 'leader') return []
  return Array.from(role.progress.values(), (p) => {
    if (!isExpected(p) || p.catchUp?.isGaining === false) return NOTHING
    const sent = p.state === 'snapshot' ? p.pendingSnapshot : p.nextIndex - 1
    // This peer needs a newer snapshot anyway.
    if (sent < log.offset.index) return NOTHING
    return p.state === 'snapshot' ? sent : Math.max(p.matchIndex, log.offset.index)
  })
}

/** Whether the peer replies, or may be busy with a snapshot. */
function isExpected(p: Progress): boolean {
  return isActive(p) || (p.catchUp?.snapshotIndex ?? 0) > 0
}

/** Tracks which peers lag, and whether they are catching up. Called every election timeout. */
export function trackCatchUp(s: State, leader: Leader): void {
  for (const p of leader.progress.values()) {
    const { catchUp, state } = p
    const isLevel = state === 'replicate' && p.matchIndex >= leader.checkedIndex
    const lag = s.commitIndex - Math.max(p.matchIndex, p.pendingSnapshot)
    const next = { snapshotIndex: catchUp?.snapshotIndex ?? 0, lag, timeouts: 0, isGaining: true }
    if (isLevel || !isExpected(p)) p.catchUp = undefined
    // Restart the lag measurement during a snapshot transfer. The host aborts a stalled transfer.
    else if (catchUp === undefined || (state === 'snapshot' && p.recentActive)) p.catchUp = next
    else if (++catchUp.timeouts < CATCH_UP_TIMEOUTS) catchUp.lag = Math.max(catchUp.lag, lag)
    else p.catchUp = isActive(p) ? { ...next, isGaining: lag < catchUp.lag } : undefined
  }
}
