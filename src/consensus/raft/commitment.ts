/** Advances the durable, commit (§5.3, §5.4.2) and applied indexes. */
import { assert, present } from '../../base/assert.js'
import type { Index } from '../ids.js'
import { committedIndex } from '../quorum.js'
import { sendCommitNotices } from './leader-replication.js'
import * as Log from './log.js'
import { snapshotWeightOf } from './log-space.js'
import { startRound } from './reads.js'
import { maybeTakeSnapshot } from './snapshot.js'
import { configurationOf, type RaftOut, type State } from './state.js'

/**
 * Advances durableIndex to the last index up to which every entry's own batch is on disk. Batches
 * are compared instead of indices, since entries may have been replaced, for example:
 * 1. Batch 10 has the entries 5..7 of term 3.
 * 2. They are truncated. Batch 11 has the entries 5 and 6 of term 4.
 * 3. Persisted{10} says nothing about the new entries.
 */
export function advanceDurable(s: State): void {
  const { log } = s
  if (log.lostBase !== null) return
  const end = Math.min(Log.lastIndex(log), Log.firstMissing(log) - 1)
  let index = Math.max(s.durableIndex, log.offset.index)
  while (index < end) {
    const batch = present(log.batches[index - log.offset.index], 'batch')
    if (batch > s.persistedBatch) break
    index++
  }
  s.durableIndex = index
}

/**
 * Commits an entry of the current term once a majority has it on disk, the leader included (§5.4.2,
 * Figure 8). An older entry on a majority may still be overwritten. It commits together with the
 * first entry of this term after it.
 */
export function advanceCommit(s: State, out: RaftOut): void {
  assert(s.role.type === 'leader')
  const { progress } = s.role
  const index = committedIndex(configurationOf(s), (id) =>
    id === s.id ? s.durableIndex : (progress.get(id)?.matchIndex ?? 0),
  )
  if (index <= s.commitIndex || Log.termAt(s.log, index) !== s.term) return
  commitTo(s, index, out)
  s.ledCommitIndex = index
  startRound(s, out)
  sendCommitNotices(s, s.role, out)
}

/** Raises commitIndex and applies the entries in order. commitIndex never decreases. */
export function commitTo(s: State, index: Index, out: RaftOut): void {
  if (index <= s.commitIndex) return
  assert(index <= Log.lastIndex(s.log), 'only what is in the log commits')
  s.commitIndex = index
  out.note({ rule: '§5.3', event: 'committed', index })
  applyCommitted(s, out)
}

export function applyCommitted(s: State, out: RaftOut): void {
  while (s.lastApplied < s.commitIndex) {
    const through = Math.min(s.commitIndex, s.lastApplied + s.options.applyEntriesMax)
    const entries = Log.slice(s.log, s.lastApplied, through)
    assert(entries.length === through - s.lastApplied, 'committed entries are in memory')
    out.apply(entries)
    s.lastApplied = through
    for (const entry of entries) {
      s.appliedBytesSinceSnapshot += snapshotWeightOf(s, entry)
      Log.pack(s.log, entry)
      if (s.role.type === 'leader' && entry.term === s.term) {
        s.role.uncommitted.requests -= entry.requests.length
        s.role.uncommitted.bytes -= entry.sizeBytes
      }
    }
  }
  maybeTakeSnapshot(s, out)
}
