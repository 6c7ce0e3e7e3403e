/** Reads from the signed checkpoints whether the states of correct replicas differ. */
import { faultsMax } from '../../consensus/pbft/quorum.js'
import type { State } from '../../consensus/pbft/state.js'
import type { Divergence } from '../data/divergence.js'

type Checkpoints = Pick<
  State,
  'id' | 'replicas' | 'stable' | 'ownDigests' | 'checkpoints' | 'diverged'
>

/**
 * Returns how this replica's checkpoints differ from the others', or null. More than f replicas
 * must contradict it, so that faulty replicas cannot cause a report.
 */
export function divergenceOf(s: Checkpoints): Divergence | null {
  for (const [index, own] of s.ownDigests) {
    const others = [...(s.checkpoints.get(index)?.values() ?? [])].filter(
      ({ sender, digest }) => sender !== s.id && digest !== own,
    )
    if (others.length <= faultsMax(s.replicas.length)) continue
    return { members: s.diverged ? [s.id] : [], equalAt: s.stable.index, differsAt: index }
  }
  // A snapshot was restored, but the resulting state differs from the certified one.
  return s.diverged ? { members: [s.id], equalAt: 0, differsAt: s.stable.index } : null
}
