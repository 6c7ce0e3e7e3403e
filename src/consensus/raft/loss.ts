/**
 * Reconstructs a log whose disk has lost a part, from a shape (shape.ts) written after the
 * corruption, or without its last snapshot (docs/internals/decisions/0004). No acknowledged entry
 * is forgotten: each is known at least by index and term, or recovery stops.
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
 * Makes the log match a shape. Known entries remain, all others become holes. By Log Matching
 * (§5.3) one common entry proves that all before it are equal, including those that the shape does
 * not list.
 */
export function reconcile(log: Log.Log, written: Shape): void {
  const shape = fromSnapshotOn(log, written)
  const configuration = knownBelow(log, shape)
  const agreed = agreement(log, shape)
  const firstListed = shape.runs[0]?.from ?? shape.lastIndex + 1
  if (agreed === null || agreed < firstListed - 1) {
    // The known entries belong to a log that was replaced meanwhile.
    const hasGap = firstListed > shape.base.index + 1
    const first = { index: firstListed, term: termIn(shape, firstListed) }
    const begin = hasGap ? { ...first, term: present(first.term) } : shape.base
    beginAt(log, begin)
    appendHoles(log, shape)
    // Entries between the base and the first listed one are unknown. Only a snapshot that covers
    // them helps.
    if (hasGap) loseBase(log, begin, { configuration, committed: false })
    else if (shape.base.index > Log.snapshotIndex(log)) useBaseOf(log, shape, configuration)
    return
  }
  Log.truncate(log, agreed)
  appendHoles(log, shape)
  if (shape.base.index > Log.snapshotIndex(log)) useBaseOf(log, shape, configuration)
}

/**
 * Returns the shape without the entries that the log's snapshot covers. Its base can be older:
 * 1. The file of snapshot 20 is corrupted.
 * 2. The node starts from snapshot 10 and the log after it. Its next shapes begin at 10.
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
 * Uses the snapshot in the shape as the base. Its record is lost, but its file may exist. If the
 * file does not have this digest, the base is lost after all (SnapshotLost). The configuration must
 * be the one in effect at the base, since a later one may have other voters.
 */
function useBaseOf(log: Log.Log, shape: Shape, configuration: Configuration): void {
  const { base, snapshot, configuration: known } = shape
  // Otherwise the base may be the first entry that an earlier shape listed.
  const committed = snapshot !== null || shape.snapshotLost === true
  loseBase(log, base, { configuration, committed })
  if (snapshot === null || known === null || known.index > base.index) return
  // An earlier shape may have listed fewer entries. Those between its base and its first one are
  // unknown.
  if (log.lostBase === null || log.offset.index !== base.index) return
  const meta: SnapshotMeta = { ...base, ...snapshot, configuration: known.configuration }
  log.snapshot = meta
  log.lostBase = null
}

/** The newest snapshot that the log names does not exist. This record comes after all others. */
export function loseSnapshot(log: Log.Log): void {
  const { snapshot } = log
  if (snapshot === null) return
  assert(log.offset.index <= snapshot.index, 'entries after the lost snapshot are missing')
  const { index, term, configuration } = snapshot
  loseBase(log, { index, term }, { configuration, committed: true })
}

/** Applies a later record with missing entries. Nothing is truncated. */
export function foldFilled(log: Log.Log, entries: readonly LogEntry[]): void {
  Log.fill(log, entries, 0)
}

/**
 * Returns the highest index at which log and shape have the same entry, or null if none is known.
 */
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

function appendHoles(log: Log.Log, shape: Shape): void {
  const holes: LogEntry[] = []
  for (let index = Log.lastIndex(log) + 1; index <= shape.lastIndex; index++)
    holes.push(Log.holeAt({ index, term: present(termIn(shape, index), 'term in the shape') }))
  Log.append(log, holes, 0)
  for (const hole of holes) log.holes.push(hole.index)
  log.told = shape.configuration
}

function loseBase(
  log: Log.Log,
  base: EntryId,
  known: { readonly configuration: Configuration; readonly committed: boolean },
): void {
  log.snapshot = null
  // This base is from an older log. A later record must name a snapshot that covers it.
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
 * Returns the configuration at the lost base if it is known. Otherwise any known one: it only
 * serves to find peers to ask.
 */
function knownBelow(log: Log.Log, shape: Shape): Configuration {
  const latest = shape.configuration
  const known = [...configurationsIn(log), ...(latest === null ? [] : [latest])]
  const best = known.findLast((at) => at.index <= shape.base.index) ?? known[0]
  return best?.configuration ?? NO_CONFIGURATION
}
