/**
 * Rewrites a corrupted log from memory. A snapshot alone would not do: the replica has to remember
 * its votes above the stable checkpoint, which does not move while the cluster is idle.
 */
import { REWRITTEN_BYTES_MAX } from '../out.js'
import type { WalRecord } from './records.js'
import { bytesOf } from './requests/size.js'
import { batchAt, type Slot } from './slot.js'
import { takeSnapshot } from './snapshot-schedule.js'
import type { PbftOut, State } from './state.js'

/** An upper bound on the size of a signed vote on disk. */
const VOTE_BYTES = 256

export function onLogDamaged(s: State, out: PbftOut): void {
  // Do not rewrite if this replica has already lost its votes, or its state has diverged.
  if (s.mute || s.diverged || s.replicas.length === 0) return
  const { snapshot } = s
  // A WAL batch needs at least one record. This one only repeats part of the State record.
  const records: WalRecord[] = [{ type: 'Stable', checkpoints: s.stable.checkpoints }]
  const released = Math.min(snapshot?.index ?? 0, s.stable.index)
  const taken = new Set(s.newView?.proposals.map(({ view, index }) => `${view} ${index}`))
  let bytes = 0
  for (const slot of s.slots.values()) {
    if (slot.index <= released) continue
    for (const record of recordsOf(slot, taken.has(`${slot.proposed?.view} ${slot.index}`))) {
      records.push(record)
      bytes +=
        'batch' in record ? VOTE_BYTES + bytesOf(record.batch) : VOTE_BYTES * s.replicas.length
    }
    if (bytes <= REWRITTEN_BYTES_MAX) continue
    if (released < s.stable.index && s.stable.index <= s.lastExecuted) takeSnapshot(s, out)
    return
  }
  out.replaceLog(records)
}

/**
 * Returns the records from which `recoverState` restores the slot. A certificate comes before the
 * proposal, which may be of a later view. The proposals of a NEW-VIEW are in the State record.
 */
function* recordsOf(slot: Slot, isOfNewView: boolean): Generator<WalRecord> {
  const { index, prepared, committed } = slot
  const proposed = isOfNewView ? null : slot.proposed
  if (prepared !== null) yield { type: 'Prepared', certificate: prepared }
  for (const digest of slot.batches.keys()) {
    const batch = batchAt(slot, digest) ?? null
    yield digest === proposed?.digest
      ? { type: 'Accepted', proposed, batch }
      : { type: 'Body', index, batch }
  }
  if (committed !== null) yield { type: 'Committed', commits: committed }
}
