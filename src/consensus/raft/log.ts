/**
 * The log in memory, from a little before the last snapshot on. Reading it never fails and never
 * waits.
 *
 * Invariants
 * 1. entries[k].index === offset + 1 + k, and terms never decrease.
 * 2. snapshot.index >= offset: what is not in memory is in the snapshot. If the snapshot is lost
 *    (`lostBase`), this node has nothing at or below offset.
 * 3. batches[k] is the WAL batch that wrote entries[k]; 0 for entries that recovery found on disk.
 * 4. holes ascend and are above offset and snapshot. The entry at a hole has the right index and
 *    term only: its disk lost the content. Only recovery makes holes.
 */
import { assert, present } from '../../base/assert.js'
import type { Configuration, SnapshotMeta } from '../contract.js'
import type { Index } from '../ids.js'
import { packEntry, requestCount } from './codec-parts.js'
import type { EntryId, LogEntry } from './messages.js'
import type { ConfigurationAt } from './state.js'

export interface Log {
  /** The entry before the first one in memory; index 0 and term 0 if there is none. */
  offset: EntryId
  entries: LogEntry[]
  batches: number[]
  snapshot: SnapshotMeta | null
  holes: Index[]
  /** Null unless the snapshot at `offset` is lost. Then the last known configuration before it. */
  lostBase: Configuration | null
  /**
   * Whether `offset` is the end of a lost snapshot, and so committed. Otherwise it is the first
   * entry that the log's metadata (shape.ts) lists, which may be uncommitted.
   */
  lostCommitted: boolean
  /**
   * The newest configuration in the log's metadata (shape.ts), used if its own entry is corrupted.
   * If a leader truncates that entry, an earlier configuration may be corrupted too. The node then
   * knows which peers to ask, but not for certain who votes, and takes no part in decisions.
   */
  told: ConfigurationAt | null
}

/** The placeholder for the position before a log's first entry. */
export const NO_ENTRY: EntryId = { index: 0, term: 0 }

export function emptyLog(): Log {
  return {
    offset: NO_ENTRY,
    entries: [],
    batches: [],
    snapshot: null,
    holes: [],
    lostBase: null,
    lostCommitted: false,
    told: null,
  }
}

export function lastIndex(log: Log): Index {
  return log.offset.index + log.entries.length
}

export function lastEntry(log: Log): EntryId {
  const last = log.entries[log.entries.length - 1]
  return last === undefined ? log.offset : { index: last.index, term: last.term }
}

export function snapshotIndex(log: Log): Index {
  return log.snapshot?.index ?? 0
}

/** Returns the last entry that the snapshot covers, even if its file is lost. Index 0 if none. */
export function baseOf(log: Log): EntryId {
  if (log.lostBase !== null) return log.offset
  return { index: log.snapshot?.index ?? 0, term: log.snapshot?.term ?? 0 }
}

/**
 * Returns the first index whose content is missing. Nothing from there on is applied, committed or
 * acknowledged.
 */
export function firstMissing(log: Log): Index {
  if (log.lostBase !== null) return 1
  return log.holes[0] ?? Number.POSITIVE_INFINITY
}

export function missingCount(log: Log): number {
  return log.holes.length + (log.lostBase === null ? 0 : log.offset.index)
}

export function isWhole(log: Log): boolean {
  return log.holes.length === 0 && log.lostBase === null
}

export function isHole(log: Log, index: Index): boolean {
  const { holes } = log
  if (holes.length === 0) return false
  let from = 0
  let to = holes.length
  while (from < to) {
    const middle = (from + to) >>> 1
    if ((holes[middle] ?? 0) < index) from = middle + 1
    else to = middle
  }
  return holes[from] === index
}

/** Returns a placeholder (hole) for an entry whose content is lost, with index and term only. */
export function holeAt(id: EntryId): LogEntry {
  return { ...id, time: 0, requests: [], configuration: null, sizeBytes: 0 }
}

/** Whether this entry is in the log with its content. */
export function hasContent(log: Log, id: EntryId): boolean {
  return id.index > log.offset.index && hasEntry(log, id) && !isHole(log, id.index)
}

/** Returns the entries that match a corrupted entry (hole) of the log by index and term. */
export function fillable(log: Log, entries: readonly LogEntry[]): LogEntry[] {
  return entries.filter((entry) => hasEntry(log, entry) && isHole(log, entry.index))
}

/** Replaces corrupted entries (holes) by the given entries of the same index and term. */
export function fill(log: Log, entries: readonly LogEntry[], batch: number): void {
  const filled = fillable(log, entries)
  for (const entry of filled) {
    log.entries[entry.index - log.offset.index - 1] = entry
    log.batches[entry.index - log.offset.index - 1] = batch
  }
  const indices = new Set(filled.map((entry) => entry.index))
  if (indices.size > 0) log.holes = log.holes.filter((index) => !indices.has(index))
}

/** Returns null below the first entry in memory and above the last. */
export function termAt(log: Log, index: Index): number | null {
  if (index === log.offset.index) return log.offset.term
  return log.entries[index - log.offset.index - 1]?.term ?? null
}

export function entryAt(log: Log, index: Index): LogEntry {
  assert(!isHole(log, index), 'a hole has no content')
  return present(log.entries[index - log.offset.index - 1], `entry ${index}`)
}

/** Whether the log has this entry (Log Matching, §5.3). */
export function hasEntry(log: Log, id: EntryId): boolean {
  return termAt(log, id.index) === id.term
}

/** Returns the entries in (from, through]. */
export function slice(log: Log, from: Index, through: Index): LogEntry[] {
  assert(!log.holes.some((hole) => hole > from && hole <= through), 'a hole has no content')
  return log.entries.slice(from - log.offset.index, through - log.offset.index)
}

/**
 * Whether `candidate` is at least as up to date as `mine`: the later last term wins, then the
 * longer log (§5.4.1).
 */
export function isUpToDate(candidate: EntryId, mine: EntryId): boolean {
  if (candidate.term !== mine.term) return candidate.term > mine.term
  return candidate.index >= mine.index
}

/**
 * Returns the last entry at or below `id.index` with a term of at most `id.term`. No later entry
 * could match a log that contains `id`. This skips whole terms, so that finding the match takes a
 * round per term instead of per entry (§5.3).
 */
export function lastPossibleMatch(log: Log, id: EntryId): EntryId {
  let index = Math.min(id.index, lastIndex(log))
  while (index > log.offset.index) {
    const term = present(termAt(log, index))
    if (term <= id.term) return { index, term }
    index--
  }
  return log.offset
}

export function append(log: Log, entries: readonly LogEntry[], batch: number): void {
  for (const entry of entries) {
    assert(entry.index === lastIndex(log) + 1, 'entries follow one another')
    assert(entry.term >= lastEntry(log).term, 'terms never decrease along the log')
    log.entries.push(entry)
    log.batches.push(batch)
  }
}

/** Replaces an applied entry by a more compact form. */
export function pack(log: Log, entry: LogEntry): void {
  log.entries[entry.index - log.offset.index - 1] = packEntry(entry)
}

export function truncate(log: Log, index: Index): void {
  assert(index >= log.offset.index, 'what the snapshot covers is never truncated')
  log.entries.length = index - log.offset.index
  log.batches.length = log.entries.length
  if (log.holes.length > 0) log.holes = log.holes.filter((hole) => hole <= index)
}

/** Drops entries up to `index` from memory. The snapshot covers them. */
export function compact(log: Log, index: Index): void {
  assert(index <= snapshotIndex(log), 'only what a snapshot covers may go')
  if (index <= log.offset.index) return
  const term = present(termAt(log, index), 'term at the compaction point')
  const gone = index - log.offset.index
  log.entries = log.entries.slice(gone)
  log.batches = log.batches.slice(gone)
  log.offset = { index, term }
  if (log.holes.length > 0) log.holes = log.holes.filter((hole) => hole > index)
}

/** Replaces the whole log by a snapshot. */
export function resetTo(log: Log, snapshot: SnapshotMeta): void {
  log.entries = []
  log.batches = []
  log.offset = { index: snapshot.index, term: snapshot.term }
  log.snapshot = snapshot
  log.holes = []
  log.lostBase = null
  log.told = null
}

/**
 * Replaces the log up to the index of a snapshot that agrees with it, including corrupted entries
 * and a lost snapshot. Later entries remain.
 */
export function rebase(log: Log, snapshot: SnapshotMeta): void {
  assert(hasEntry(log, snapshot), 'the log goes on from the snapshot')
  log.snapshot = snapshot
  log.lostBase = null
  compact(log, snapshot.index)
}

/** The measured memory overhead of a request. With short commands it dominates the log's size. */
const REQUEST_MEMORY_BYTES = 250

/** Estimates the memory of a decoded entry. After a restart, all entries are decoded. */
export function memoryOf(entry: LogEntry): number {
  return entry.sizeBytes + REQUEST_MEMORY_BYTES * requestCount(entry)
}

/** Returns the index up to which the log can be compacted so that the rest fits both limits. */
export function compactionPoint(log: Log, keepEntries: number, keepBytes: number): Index {
  let index = snapshotIndex(log)
  let bytes = 0
  let kept = 0
  while (index > log.offset.index && kept < keepEntries) {
    bytes += memoryOf(entryAt(log, index))
    if (bytes > keepBytes) break
    index--
    kept++
  }
  return index
}
