/** Chooses a run's Byzantine replicas, and connects their behaviour to the simulated nodes. */
import { nextInt, pick, shuffled } from '../base/random.js'
import type { Core } from '../consensus/contract.js'
import type { BehaviourName } from '../consensus/fault-injection/byzantine/index.js'
import type { NodeId } from '../consensus/ids.js'
import { behaviourOf } from './faults.js'
import { STREAM, streamOf } from './streams.js'
import type { SwarmOptions } from './swarm.js'

/** One node's Byzantine behaviour across restarts. Data it does not falsify passes unchanged. */
export interface SimByzantine<M extends { readonly type: string }, R, C extends Core<M, R>> {
  core(core: C): Core<M, R>
  records(records: R[]): R[]
  /** Returns the response that the replica sends to the client, or null to send none. */
  answer(answer: Uint8Array): Uint8Array | null
  part(part: Uint8Array): Uint8Array
}

export interface ByzantineSetup {
  readonly id: NodeId
  /** The other Byzantine replicas, with which this replica may collude. */
  readonly partners: ReadonlySet<NodeId>
  /** Called each time the replica deviates from the protocol. */
  acted(): void
}

type ByzantineReplicas = ReadonlyMap<NodeId, BehaviourName>

/** Draws up to `max` Byzantine nodes, each with one of the behaviours that `swarm` enables. */
export function drawByzantine(
  seed: number,
  ids: readonly NodeId[],
  max: number,
  swarm: SwarmOptions,
): ByzantineReplicas {
  if (swarm.liars !== null) return swarm.liars
  const kinds = [...swarm.kinds].map(behaviourOf).filter((kind) => kind !== null)
  const drawn = new Map<NodeId, BehaviourName>()
  if (kinds.length === 0 || max === 0) return drawn
  const r = streamOf(seed, STREAM.liars)
  // Most behaviours only matter for a primary, so prefer the primaries of the first views.
  const order = nextInt(r, 0, 2) === 0 ? shuffled(r, ids) : shuffled(r, ids.slice(0, max + 1))
  for (const id of order.slice(0, nextInt(r, 1, max))) drawn.set(id, pick(r, kinds))
  return drawn
}
