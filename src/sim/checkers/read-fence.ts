/**
 * Checks that an unordered read cannot miss a write, even if no client is reading. A client accepts
 * Q equal responses, and Q replicas have prepared whatever one has executed. So at most n - Q
 * honest replicas of an epoch may be willing to serve an older state.
 */
import type { ReadFence } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import type { Pbft } from '../../consensus/pbft/index.js'
import { quorum } from '../../consensus/pbft/quorum.js'
import { check } from './violation.js'

export class ReadFenceChecker {
  /** By epoch: the last index that an honest replica has executed. */
  readonly #executed = new Map<number, Index>()
  /** By replica: its read fence (the oldest state it would serve) after its last step. */
  readonly #fences = new Map<NodeId, ReadFence | null>()
  /** By replica: the first epoch in which clients accept its key. */
  readonly #since = new Map<NodeId, number>()

  replaced(id: NodeId, since: number): void {
    this.#since.set(id, since)
    this.#fences.delete(id)
  }

  /** Call this after each start and each step of an honest replica. */
  observe(id: NodeId, core: Pbft): void {
    const { epoch, lastExecuted, replicas } = core.state
    const before = this.#executed.get(epoch) ?? 0
    const own = epoch < (this.#since.get(id) ?? 0) ? null : core.readFence()
    this.#fences.set(id, own)
    if (lastExecuted <= before && (own === null || own.index >= before)) return
    const executed = Math.max(before, lastExecuted)
    this.#executed.set(epoch, executed)
    const stale = replicas.filter((replica) => {
      const fence = this.#fences.get(replica)
      return fence?.epoch === epoch && fence.index < executed
    })
    check(
      stale.length <= replicas.length - quorum(replicas.length),
      'read-fence',
      () => `${stale.join(', ')} would answer a read without index ${executed}, which is executed`,
    )
  }
}
