/** Draws the nodes that have to recover without the rest. */
import { shuffled } from '../../base/random.js'
import type { Core } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Cluster } from '../cluster.js'
import { STREAM, streamOf } from '../streams.js'

/**
 * Returns a random quorum of current voters that are neither faulty nor `damaged`. Returns null if
 * there is no such quorum, or if it would include every node.
 */
export function drawQuorum<M extends { readonly type: string }, R, O, C extends Core<M, R>>(
  seed: number,
  { sound, membership: { voters }, quorum }: Cluster<M, R, O, C>,
  damaged: readonly NodeId[] = [],
): ReadonlySet<NodeId> | null {
  const enough = quorum(voters.length)
  const able = sound.filter((id) => voters.includes(id) && !damaged.includes(id))
  if (enough > able.length || enough === sound.length) return null
  return new Set(shuffled(streamOf(seed, STREAM.quorum), able).slice(0, enough))
}
