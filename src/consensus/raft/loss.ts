/**
 * Reconstructs a log that has corrupted records or has lost its last snapshot. It uses the log's
 * metadata (shape.ts) written after the corruption (docs/internals/decisions/0004). No acknowledged
 * entry is forgotten: each is known at least by index and term, or recovery stops.
 */
import { assert, present } from '../../base/assert.js'
import type { Configuration, SnapshotMeta } from '../contract.js'
import type { Index } from '../ids.js'
import * as Log from './log.js'
import { configurationsIn } from './membership.js'
import type { EntryId, LogEntry } from './messages.js'
import { type Shape, termIn } from './shape.js'
import { NO_CONFIGURATION } from './state.js'

/**
 * Makes the log match its recorded metadata (`Shape`). Known entries remain, and all others become
 * placeholders (holes). By Log Matching (§5.3), one common entry proves that all earlier entries
 * are equal, including those that the metadata does not list.
 */
export function reconcileWithShape(log: Log.Log, written: Shape): void {
  const shape = fromSnapshotOn(log, written)
  const configuration = knownBelow(log, shape)
  const agreed = agreement(log, shape)
  const firstListed = shape.runs[0]?.from ?? shape.lastIndex + 1
  const hasGap = firstListed > shape.base.index + 1
  const first = { index: firstListed, term: termIn(shape, firstListed) }
  const begin = hasGap ? { ...first, term: present(first.term) } : shape.base
  // A log that is listed from its very first entry needs no snapshot.
  if (begin.index === 0 && hasUncommittedStart(log)) log.lostBase = null
  if (agreed === null || agreed < firstListed - 1) {
    // Discard the recovered entries, which belong to a log that was replaced afterwards.
    beginAt(log, begin)
    appendHoles(log, shape)
    // With a gap before the first listed entry, only a peer's snapshot can repair the log.
    if (hasGap) loseBase(log, begin, { configuration, committed: false })
    else if (shape.base.index > Log.snapshotIndex(log)) useBaseOf(log, shape, configuration)
    return
  }
  Log.truncate(log, agreed)
  // An uncommitted start moves back if this metadata lists more than the earlier metadata did.
  if (hasUncommittedStart(log) || (log.lostBase === null && !hasGap))
    prependHoles(log, shape, begin)
  appendHoles(log, shape)
  if (shape.base.index > Log.snapshotIndex(log)) useBaseOf(log, shape, configuration)
}

/**
 * Trims log metadata (`Shape`) to start at the log's snapshot. The metadata may start earlier, for
 * example:
 * 1. The file of snapshot 20 is corrupted.
 * 2. The node starts from snapshot 10 and the log after it. The metadata that it writes next starts
 *    at 10.
 */
function fromSnapshotOn(log: Log.Log, shape: Shape): Shape {
  if (log.snapshot === null || shape.base.index >= log.snapshot.index) return shape
  const base = { index: log.snapshot.index, term: log.snapshot.term }
  assert(shape.lastIndex >= base.index, 'a log reaches its snapshot')
  const runs = shape.runs.flatMap(({ from, term }, i) => {
    const end = shape.runs[i + 1]?.from ?? shape.lastIndex + 1
    return end > base.index + 1 ? [{ from: Math.max(from, base.index + 1), term }] : []
  })
  return { ...shape, base, snapshot: null, runs }
}

/**
 * Starts the log from the snapshot that its metadata (`Shape`) names. That snapshot's record is
 * lost, but its file may exist. If the file has another digest, a SnapshotLost record follows.
 * `configuration` must be in effect at the snapshot's index, as a later one may have other voters.
 */
function useBaseOf(log: Log.Log, shape: Shape, configuration: Configuration): void {
  const { base, snapshot, configuration: known } = shape
  // The base is committed only if a snapshot ended there. Otherwise it may be just the first entry
  // that earlier metadata listed.
  const committed = snapshot !== null || shape.snapshotLost === true
  loseBase(log, base, { configuration, committed })
  if (snapshot === null || known === null || known.index > base.index) return
  // Do not use the snapshot if the log does not continue right after it. Earlier metadata may have
  // listed fewer entries, which leaves a gap.
  if (log.lostBase === null || log.offset.index !== base.index) return
  const meta: SnapshotMeta = { ...base, ...snapshot, configuration: known.configuration }
  log.snapshot = meta
  log.lostBase = null
}

/** Applies a SnapshotLost record, which comes last: the newest snapshot's file is unusable. */
export function loseSnapshot(log: Log.Log): void {
  const { snapshot } = log
  if (snapshot === null) return
  assert(log.offset.index <= snapshot.index, 'entries after the lost snapshot are missing')
  const { index, term, configuration } = snapshot
  loseBase(log, { index, term }, { configuration, committed: true })
}

/**
 * Moves an uncommitted start of the log back to an entry that overwrites it. Otherwise:
 * 1. After corruption, the log starts at entry 7 of term 3, the first that its metadata lists.
 * 2. A later record replaces the entries from 7 on.
 * 3. Recovery skips that record as covered by the start, and forgets acknowledged entries.
 */
export function overwriteStart(log: Log.Log, { index, term }: EntryId): void {
  if (hasUncommittedStart(log) && index <= log.offset.index) beginAt(log, { index, term })
}

function hasUncommittedStart(log: Log.Log): boolean {
  return log.lostBase !== null && !log.lostCommitted
}

/** Applies a Filled record, which restores missing entries. Nothing is truncated. */
export function foldFilled(log: Log.Log, entries: readonly LogEntry[]): void {
  Log.fill(log, entries, 0)
}

/** Returns the highest index at which the log and its metadata (`Shape`) agree, or null. */
function agreement(log: Log.Log, shape: Shape): Index | null {
  const low = Math.max(log.offset.index, shape.base.index)
  for (let index = Math.min(Log.lastIndex(log), shape.lastIndex); index >= low; index--) {
    // All logs agree before the first entry. Elsewhere term 0 means unknown.
    if (index === 0) return 0
    const term = termIn(shape, index)
    if (term !== null && term > 0 && term === Log.termAt(log, index)) return index
  }
  return null
}

function beginAt(log: Log.Log, begin: EntryId): void {
  log.entries = []
  log.batches = []
  log.holes = []
  log.offset = begin
}

/**
 * Adds placeholders for the entries of deleted segments, unless a snapshot covers them. Otherwise:
 * 1. The node rewrites a corrupted log, 70 to 111, and crashes while it deletes the old segments.
 * 2. The new copy is corrupted, too. The remaining old segments begin at 76.
 * 3. The node refuses to start, although it knows the terms of 70 to 75, and its peers have them.
 */
function prependHoles(log: Log.Log, shape: Shape, begin: EntryId): void {
  if (log.offset.index <= begin.index) return
  const holes = holesBetween(shape, begin.index, log.offset.index)
  log.offset = begin
  log.entries = [...holes, ...log.entries]
  log.batches = [...holes.map(() => 0), ...log.batches]
  log.holes = [...holes.map(({ index }) => index), ...log.holes]
}

function appendHoles(log: Log.Log, shape: Shape): void {
  const holes = holesBetween(shape, Log.lastIndex(log), shape.lastIndex)
  Log.append(log, holes, 0)
  for (const hole of holes) log.holes.push(hole.index)
  log.told = shape.configuration
}

function holesBetween(shape: Shape, after: Index, through: Index): LogEntry[] {
  const holes: LogEntry[] = []
  for (let index = after + 1; index <= through; index++)
    holes.push(Log.holeAt({ index, term: present(termIn(shape, index), 'term in the shape') }))
  return holes
}

function loseBase(
  log: Log.Log,
  base: EntryId,
  known: { readonly configuration: Configuration; readonly committed: boolean },
): void {
  log.snapshot = null
  // Ignore a base from before the log's start. A later record must name a snapshot that covers it.
  if (base.index < log.offset.index) return
  const gone = base.index - log.offset.index
  log.entries = log.entries.slice(gone)
  log.batches = log.batches.slice(gone)
  log.holes = log.holes.filter((hole) => hole > base.index)
  log.offset = base
  log.lostBase = known.configuration
  log.lostCommitted = known.committed
}

/**
 * Returns the configuration at the lost snapshot's index. If that is unknown, any known
 * configuration will do, as it only serves to find peers to ask.
 */
function knownBelow(log: Log.Log, shape: Shape): Configuration {
  const latest = shape.configuration
  const known = [...configurationsIn(log), ...(latest === null ? [] : [latest])]
  const best = known.findLast((at) => at.index <= shape.base.index) ?? known[0]
  return best?.configuration ?? NO_CONFIGURATION
}
