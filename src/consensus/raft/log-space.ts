/**
 * Limits the log after the last snapshot. All of it is in memory, and is applied again at a start. A
 * snapshot takes minutes on a busy machine with a large store, and clients write meanwhile.
 */
import * as Log from './log.js'
import type { Leader, State } from './state.js'

/** Returns after how many applied bytes a snapshot is taken. */
export function snapshotBytesDue({ options, features }: State): number {
  const { snapshotBytes, checkpoints } = options
  if (checkpoints === undefined || !features.has('checkpoints')) return snapshotBytes
  return Math.min(snapshotBytes, checkpoints.bytes)
}

/** Whether requests have to wait until more of a snapshot is written. */
export function isLogFull(s: State): boolean {
  return s.role.type === 'leader' && (s.role.isLogFull || logRefusal(s, s.role) !== null)
}

/**
 * Whether the log has used the space that it may use by now. While a snapshot is written, half of
 * what is left may be used at once and the rest as the writing proceeds. So many writes become
 * slower, but none waits for the whole snapshot.
 */
export function isSpaceUsed(s: State, leader: Leader): boolean {
  if (s.takingSnapshot === null) return false
  const { appliedBytesSinceSnapshot, takingSnapshotBytes, takingSnapshot, log } = s
  const written = Math.min(1, s.writtenSnapshotBytes / Math.max(1, snapshotBytesExpected(s)))
  const usable = (from: number, max: number): number => from + ((max - from) * (1 + written)) / 2
  const bytesMax = 2 * snapshotBytesDue(s)
  const before = takingSnapshot.index - Log.snapshotIndex(log)
  return (
    appliedBytesSinceSnapshot + leader.uncommitted.bytes >= usable(takingSnapshotBytes, bytesMax) ||
    Log.lastIndex(log) - Log.snapshotIndex(log) >= usable(before, entriesMax(s, leader))
  )
}

/** Returns how large the snapshot that is being written may become. */
export function snapshotBytesExpected({ log, takingSnapshotBytes }: State): number {
  return (log.snapshot?.bytes ?? 0) + takingSnapshotBytes
}

/** Returns why the log may not grow at all until the next snapshot is complete, or null. */
export function logRefusal(s: State, leader: Leader): string | null {
  if (Log.lastIndex(s.log) - Log.snapshotIndex(s.log) >= entriesMax(s, leader))
    return 'the log has grown faster than snapshots are written'
  if (s.appliedBytesSinceSnapshot >= 2 * s.options.snapshotBytes)
    return 'the log has grown to twice the snapshot threshold'
  return null
}

function entriesMax({ options }: State, { progress }: Leader): number {
  const { snapshotEntries, logEntriesMax = 2 * snapshotEntries } = options
  return logEntriesMax + progress.size
}
