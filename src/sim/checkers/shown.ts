/**
 * Checks that the state visible to clients never regresses. This holds fully after a process crash,
 * and up to the durable commit index after a power loss.
 */
import type { Index, NodeId } from '../../consensus/ids.js'
import { check } from './violation.js'

export class ShownChecker {
  /** The oldest state that each node may still expose. */
  readonly #least = new Map<NodeId, Index>()

  /** A client could read the state of this index now. */
  shows(id: NodeId, index: Index): void {
    const least = this.#least.get(id) ?? 0
    check(
      index >= least,
      'shown-state',
      () => `${id} shows the state behind entry ${index}, and has shown that behind ${least}`,
    )
    this.#least.set(id, index)
  }

  /** `committed`: the commit index that was certainly on its disk. */
  losesPower(id: NodeId, committed: Index): void {
    this.#least.set(id, Math.min(committed, this.#least.get(id) ?? 0))
  }
}
