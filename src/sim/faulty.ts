/**
 * Draws the nodes that count toward the f faults which a protocol tolerates: Byzantine replicas,
 * and replicas whose disks may lose synced data.
 */
import { shuffled } from '../base/random.js'
import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../consensus/ids.js'
import { drawByzantine } from './byzantine.js'
import { STREAM, streamOf } from './streams.js'
import { CORRUPTION_KINDS, type SwarmOptions } from './swarm.js'

export interface FaultyNodes {
  /** All faulty nodes: the Byzantine replicas, and those whose disks may lose synced data. */
  readonly ids: Set<NodeId>
  /** The Byzantine replicas and their behaviours. Key changes can add and remove entries. */
  readonly byzantine: Map<NodeId, BehaviourName>
  /**
   * The nodes whose disks may lose synced data. If null, the fault atlas (atlas.ts) decides for all
   * nodes, and none counts as faulty.
   */
  readonly frail: ReadonlySet<NodeId> | null
}

/** Draws the faulty nodes. `max` is f, or null if the protocol tolerates only crashes. */
export function drawFaulty(
  seed: number,
  ids: readonly NodeId[],
  max: number | null,
  swarm: SwarmOptions,
): FaultyNodes {
  const byzantine = new Map(drawByzantine(seed, ids, max ?? 0, swarm))
  if (max === null) return { ids: new Set(byzantine.keys()), byzantine, frail: null }
  const damages = [...swarm.kinds].some((kind) => CORRUPTION_KINDS.has(kind))
  const left = damages ? Math.max(0, max - byzantine.size) : 0
  const honest = ids.filter((id) => !byzantine.has(id))
  const frail = new Set(shuffled(streamOf(seed, STREAM.frail), honest).slice(0, left))
  return { ids: new Set([...byzantine.keys(), ...frail]), byzantine, frail }
}
