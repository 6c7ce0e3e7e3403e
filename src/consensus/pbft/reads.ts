/**
 * Unordered reads (TOCS 2002 §5.1.3). A client asks all replicas and accepts Q matching replies. In
 * the paper, writes then need Q replies too, which a faulty primary can prevent (Berger, Reiser,
 * Bessani 2021). But if writes need only f+1 replies, a read could miss one:
 * 1. n1, n2 and n3 commit a write. n1 and the faulty n2 reply.
 * 2. n3 has not received the COMMITs yet, and n4 nothing at all.
 * 3. n2, n3 and n4 reply to a read with the state before the write.
 *
 * So a replica replies only when it has executed every index that it had prepared when the read
 * arrived. Q replicas prepared whatever anybody has executed, and a correct one of them is among
 * any Q that reply (docs/internals/decisions/0025-reads-without-ordering.md).
 */
import type { ReadFence } from '../contract.js'
import { isReplica, lowWatermark, type State, unexecutedSlots } from './state.js'

/** Returns the index that a new read must wait for, or null if this replica must not reply. */
export function readFence(s: State): ReadFence | null {
  // A replica whose disk lost votes (`mute`) does not know what it has prepared.
  if (s.mute || s.diverged) return null
  // Do not reply at an epoch's end: the next epoch may already commit without this replica.
  if (s.ending !== null || !isReplica(s)) return null
  // Wait at least for the low watermark: certificates below it or of earlier epochs are dropped.
  let index = Math.max(s.lastExecuted, lowWatermark(s))
  // Wait for committed slots too: one may end the epoch, with a checkpoint signed before a restart.
  for (const slot of unexecutedSlots(s))
    if (slot.prepared !== null || slot.committed !== null) index = Math.max(index, slot.index)
  return { epoch: s.epoch, index }
}
