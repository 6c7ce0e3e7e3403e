/**
 * Checks the client's conclusions: an operation has failed if every attempt was certainly rejected,
 * and its outcome is unknown otherwise.
 */
import { type ClientOutcome, OPENING, type ReplyOutcome } from '../../consensus/client/state.js'
import { check } from './violation.js'

export class RejectionChecker {
  /** By operation: the attempts that have not been definitely rejected. */
  readonly #open = new Map<number, Set<number>>()

  sent(id: number, attempt: number): void {
    if (id === OPENING) return
    const attempts = this.#open.get(id)
    if (attempts === undefined) this.#open.set(id, new Set([attempt]))
    else attempts.add(attempt)
  }

  /** Records the outcome of one attempt. Call it before the client receives that outcome. */
  heard(id: number, attempt: number, { type }: ReplyOutcome): void {
    if (type === 'NotLeader' || type === 'Overloaded' || type === 'Unreachable')
      this.#open.get(id)?.delete(attempt)
  }

  ended(id: number, outcome: ClientOutcome): void {
    const open = this.#open.get(id)?.size ?? 0
    this.#open.delete(id)
    check(
      outcome.type !== 'Indeterminate' || open > 0,
      'definite-refusal',
      () => `operation ${id} ends as perhaps executed, and every attempt of it was refused`,
    )
  }
}
