/**
 * Checks that closed connections cause a view change only if more than f correct replicas have lost
 * their connection to the primary.
 */
import type { Effect, Input } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import type { Message, State, WalRecord } from '../../consensus/pbft/index.js'
import { primaryOf, weakQuorum } from '../../consensus/pbft/quorum.js'
import { check } from './violation.js'

export class LostPrimaryChecker {
  /** By view: the correct replicas that have lost their connection from the view's primary. */
  readonly #closed = new Map<number, Set<NodeId>>()

  /** Checks one step of a replica. `view` is the replica's view before the step. */
  stepped(
    s: State,
    view: number,
    input: Input<Message>,
    effects: readonly Effect<Message, WalRecord>[],
  ): void {
    const { id, replicas } = s
    if (
      input.type === 'Tick' &&
      replicas.length > 0 &&
      input.disconnected?.includes(primaryOf(replicas, view))
    )
      this.#closed.set(view, (this.#closed.get(view) ?? new Set()).add(id))
    if (
      s.view === view ||
      !effects.some((one) => one.type === 'Note' && one.note.event === 'primary-lost')
    )
      return
    const by = [...(this.#closed.get(view) ?? [])]
    check(
      by.includes(id) && by.length >= weakQuorum(replicas.length),
      'lost-primary',
      () => `${id} leaves view ${view}, whose primary only [${by}] have lost`,
    )
  }
}
