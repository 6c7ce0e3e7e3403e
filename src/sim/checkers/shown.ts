/**
 * Checks that the state visible to clients never regresses. This holds fully after a process crash,
 * and up to the durable commit index after a power loss.
 */
import type { Index, NodeId } from '../../consensus/ids.js'
import { check } from './violation.js'

export class VisibleStateChecker {
  /** By node: the lowest applied index that it may still expose to clients. */
  readonly #least = new Map<NodeId, Index>()

  /** Records that a client could now read the node's state at this applied index. */
  shows(id: NodeId, index: Index): void {
    const least = this.#least.get(id) ?? 0
    check(
      index >= least,
      'shown-state',
      () => `${id} shows the state behind entry ${index}, and has shown that behind ${least}`,
    )
    this.#least.set(id, index)
  }

  /** Lets the node's exposed state fall back to `committed`, its durable commit index. */
  losesPower(id: NodeId, committed: Index): void {
    this.#least.set(id, Math.min(committed, this.#least.get(id) ?? 0))
  }
}
