/**
 * Votes that no longer matter, as their index is prepared or committed here already. More than Q
 * votes arrive for each index; the host neither verifies the late votes nor passes them to the
 * core. A vote that contradicts another vote of its sender, or the result, is never redundant: it
 * is evidence.
 */
import type { NodeId } from '../ids.js'
import type { Commit, Message, Prepare, SlotId } from './messages.js'
import { quorum } from './quorum.js'
import type { Slot } from './slot.js'
import type { State } from './state.js'

export function redundantVote(s: State, m: Message): Prepare | Commit | null {
  if (m.type !== 'Prepare' && m.type !== 'Commit') return null
  const slot = s.slots.get(m.index)
  if (slot === undefined || m.epoch !== s.epoch || !s.replicas.includes(m.sender)) return null
  const votes: ReadonlyMap<NodeId, Prepare | Commit> =
    m.type === 'Prepare' ? slot.prepares : slot.commits
  const earlier = votes.get(m.sender)
  if (earlier?.view === m.view) return earlier.digest === m.digest ? m : null
  return (m.type === 'Prepare' ? isPrepared(slot, m) : isCommitted(s, slot, m)) ? m : null
}

function isPrepared({ prepared }: Slot, m: Prepare): boolean {
  return prepared !== null && isSame(prepared.proposed, m)
}

/**
 * Whether the batch is committed here, or lacks only this replica's own COMMIT, which counts once
 * it is on disk. A committed batch stays committed in every view.
 */
function isCommitted(s: State, slot: Slot, m: Commit): boolean {
  const { committed, proposed } = slot
  if (committed !== null) return committed[0]?.digest === m.digest
  // A replica whose disk lost votes (`mute`) sets `committedIn`, but sends no COMMIT.
  const voted = slot.committedIn === m.view && !s.mute && proposed !== null && isSame(proposed, m)
  let count = voted ? 1 : 0
  for (const vote of slot.commits.values()) if (isSame(vote, m) && vote.sender !== s.id) count++
  return count >= quorum(s.replicas.length)
}

function isSame(a: SlotId, b: SlotId): boolean {
  return a.view === b.view && a.digest === b.digest
}
