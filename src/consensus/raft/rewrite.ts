/** Rewrites a corrupted log on disk from the snapshot and the entries that are in memory. */
import { REWRITTEN_BYTES_MAX } from '../out.js'
import * as Log from './log.js'
import type { WalRecord } from './records.js'
import { takeSnapshot } from './snapshot.js'
import type { RaftOut, State } from './state.js'

export function onLogDamaged(s: State, out: RaftOut): void {
  // Do not rewrite if memory also lacks entries, or if a corrupted snapshot needs the old log.
  if (!Log.isWhole(s.log) || s.snapshotUnreadable) return
  const { snapshot, offset } = s.log
  const entries = s.log.entries.slice(Log.snapshotIndex(s.log) - offset.index)
  const bytes = entries.reduce((sum, entry) => sum + entry.sizeBytes, 0)
  if (snapshot === null || bytes > REWRITTEN_BYTES_MAX) {
    const isIdle = s.takingSnapshot === null && s.snapshotRetryTicks === 0
    if (isIdle && s.lastApplied > Log.snapshotIndex(s.log)) takeSnapshot(s, out)
    return
  }
  // Begin with SnapshotInstalled, so that recovery ignores any rest of the old log. Otherwise:
  // 1. The old segments have the entries 11 to 90, after the snapshot at 10.
  // 2. Power is lost when only the first segment is deleted, so that the rest begin at 40.
  // 3. The new entries from 11 on would follow an entry of which the term is unknown.
  const records: WalRecord[] = [{ type: 'SnapshotInstalled', snapshot }]
  if (entries.length > 0) records.push({ type: 'Append', entries })
  out.replaceLog(records)
}
