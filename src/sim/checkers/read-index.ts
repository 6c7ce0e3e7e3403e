/**
 * Checks that a linearizable read sees everything committed before it started (thesis §6.4). A node
 * that returns less was no longer the leader, or did not confirm its leadership. Every response is
 * checked, even if no client would notice.
 */
import type { Effect, Input } from '../../consensus/contract.js'
import type { Index, NodeId } from '../../consensus/ids.js'
import { check } from './violation.js'

export class ReadIndexChecker {
  /** By node and read number: the cluster's commit index when the read started. */
  readonly #asked = new Map<NodeId, Map<number, Index>>()

  started(id: NodeId): void {
    this.#asked.set(id, new Map())
  }

  /** `committed`: the highest index that was committed anywhere before this step. */
  stepped(
    id: NodeId,
    committed: Index,
    input: Input<unknown>,
    effects: readonly Effect<unknown, unknown>[],
  ): void {
    const asked = this.#asked.get(id)
    if (asked === undefined) return
    if (input.type === 'Read') asked.set(input.id.number, committed)
    if (asked.size === 0) return
    for (const effect of effects) {
      if (effect.type !== 'Answer' || !('number' in effect.id)) continue
      const { number } = effect.id
      const least = asked.get(number) ?? 0
      asked.delete(number)
      const { outcome } = effect
      if (outcome.type !== 'ReadReady') continue
      check(
        outcome.index >= least,
        'read-index',
        () => `${id} reads at ${outcome.index} what was asked when ${least} was committed`,
      )
    }
  }
}
