/**
 * Drops the batches that a snapshot covers, except the newest ones. Otherwise a replica that has missed
 * a few batches just before a snapshot would have to fetch and restore the whole state.
 */
import type { Index } from '../ids.js'
import { bytesOfEncoded } from './encoding.js'
import type { Options } from './options.js'
import { bytesOf } from './requests/size.js'
import type { Slot } from './slot.js'
import { highWatermark, type PbftOut, type State } from './state.js'

/** Approximate memory per COMMIT of a retained batch, including its share of the slot. */
const COMMIT_BYTES = 768

/** While a peer catches up, this many times more batches are retained, within `keepBytes`. */
const HELD_FACTOR = 5

/** Returns the maximum number of batches that are normally kept below a snapshot. */
export function keptIndicesMax({ keepIndices = 0, snapshotIndices }: Options): number {
  return Math.min(keepIndices, Math.ceil(snapshotIndices / 2))
}

/** Returns the maximum number of batches that are kept while a peer catches up. */
export function heldIndicesMax(options: Options): number {
  return HELD_FACTOR * keptIndicesMax(options)
}

/**
 * Keeps more batches at the next snapshot if a running peer is far behind. Otherwise:
 * 1. The peer takes longer than one snapshot interval to fetch and restore a large state.
 * 2. The batches that follow that state are deleted by then.
 * 3. It fetches the next snapshot, and never catches up while clients write.
 */
export function holdLogFor(s: State, executed: Index): void {
  if (executed < (s.snapshot?.index ?? 0) - keptIndicesMax(s.options)) s.isLogHeld = true
}

/** Returns the index up to which the log may be dropped. Later batches stay for lagging peers. */
export function compactionPoint(s: State): Index {
  let index = s.snapshot?.index ?? 0
  if (needsSpace(s)) return index
  const indicesMax = s.isLogHeld ? heldIndicesMax(s.options) : keptIndicesMax(s.options)
  // Never retain the first batch, so that an empty replica fetches the snapshot. In a restored
  // cluster it would otherwise replay the log without the backup's state.
  const lowest = Math.max(1, s.keptAfter ?? 0, index - indicesMax)
  for (let budget = s.options.keepBytes ?? 0; index > lowest; index--) {
    const bytes = memoryOf(s.slots.get(index))
    if (bytes === null || bytes > budget) break
    budget -= bytes
  }
  return index
}

/** Returns the memory of a retained slot, or null if it lacks its batch or its commits. */
function memoryOf(slot: Slot | undefined): number | null {
  const commits = slot?.committed ?? []
  const batch = commits[0] && slot?.batches.get(commits[0].digest)
  if (batch === undefined) return null
  const batchBytes = batch instanceof Uint8Array ? bytesOfEncoded(batch) : bytesOf(batch)
  return batchBytes + COMMIT_BYTES * commits.length
}

/** Frees the batches retained for lagging peers when the host needs their disk space. */
export function tickKeptLog(s: State, out: PbftOut): void {
  const index = s.snapshot?.index ?? 0
  if (!needsSpace(s) || (s.keptAfter ?? index) === index) return
  s.keptAfter = index
  release(s, out)
}

function needsSpace({ snapshotWanted = 0 }: State): boolean {
  return snapshotWanted > 0
}

/** Releases the log that is stable, covered by the snapshot, and not kept for other replicas. */
export function release(s: State, out: PbftOut): void {
  dropFarAboveWindow(s)
  const covered = Math.min(s.snapshot?.index ?? 0, s.stable.index)
  if (covered === 0) return
  const through = Math.min(covered, s.keptAfter ?? covered)
  out.release(through)
  // Keep the last checkpoint interval in memory, for replicas that are slightly behind.
  const needless = Math.min(through, s.stable.index - s.options.checkpointInterval)
  for (const [index, slot] of s.slots) if (index <= needless && slot.executed) s.slots.delete(index)
}

/**
 * Drops executed slots far above the high watermark H. While a replica catches up with a busy
 * cluster, its watermarks may lag, as each checkpoint is outdated on arrival. It has voted on
 * nothing above H, and its snapshot covers these slots.
 */
export function dropFarAboveWindow(s: State): void {
  const { windowIndices, checkpointInterval } = s.options
  const from = highWatermark(s) + windowIndices
  const through = (s.snapshot?.index ?? 0) - checkpointInterval
  if (through <= from) return
  for (const [index, slot] of s.slots)
    if (index > from && index <= through && slot.executed) s.slots.delete(index)
}
