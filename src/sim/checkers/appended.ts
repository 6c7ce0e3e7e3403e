/**
 * Checks that a node never appended a request that it definitely rejects (PROTOCOL 2). A client
 * that gets NotLeader or Overloaded for every attempt concludes that its command is never executed.
 */
import type { ReplyOutcome } from '../../consensus/client/state.js'
import type { Effect, Input, Request } from '../../consensus/contract.js'
import type { NodeId } from '../../consensus/ids.js'
import { check } from './violation.js'

export class AppendedRequests {
  /** Number of proposals over all nodes, used as a clock. */
  #proposals = 0
  /** Maps node, user, session and seq to the value of `#proposals` at the request's last append. */
  readonly #appended = new Map<string, number>()

  stepped(id: NodeId, input: Input<unknown>, effects: readonly Effect<unknown, unknown>[]): void {
    if (input.type !== 'Propose' || input.requests.length === 0) return
    const refused = new Set<string>()
    let persisted = false
    for (const effect of effects) {
      if (effect.type === 'Persist') persisted = true
      else if (effect.type === 'Answer' && 'session' in effect.id)
        refused.add(`${effect.id.session}:${effect.id.seq}`)
    }
    if (!persisted) return
    this.#proposals++
    for (const request of input.requests)
      if (!refused.has(`${request.session}:${request.seq}`))
        this.#appended.set(keyOf(id, request), this.#proposals)
  }

  /**
   * Called before the request is submitted to the node. Pass the node's outcome to the returned
   * function.
   */
  submitted(id: NodeId, request: Request): (outcome: ReplyOutcome) => void {
    const since = this.#proposals
    return ({ type }) => {
      if (type !== 'NotLeader' && type !== 'Overloaded') return
      const appended = this.#appended.get(keyOf(id, request)) ?? 0
      check(
        appended <= since,
        'refused-after-append',
        () =>
          `${id} refuses seq ${request.seq} of session ${request.session}, which it has appended`,
      )
    }
  }
}

function keyOf(id: NodeId, { session, seq, user = '' }: Request): string {
  return `${id}:${user}:${session}:${seq}`
}
