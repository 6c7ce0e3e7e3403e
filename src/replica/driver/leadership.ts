import type { CoreStatus } from '../../consensus/contract.js'

/**
 * Tracks whether this node leads, and the terms in which it recently led. After it steps down, the
 * requests that it appended fail only an election timeout later (PROTOCOL 2), because the next
 * leader may still commit them.
 */
export class LeadershipTracker {
  readonly #timeoutMs: number
  readonly #onExpired: (term: number) => void
  /** The term or view in which this node leads, as last observed, or null. */
  term: number | null = null
  #ended: { readonly term: number; readonly at: number }[] = []

  /** Calls `over` with each term in which this node led, `timeoutMs` after it ceased to lead. */
  constructor(timeoutMs: number, over: (term: number) => void) {
    this.#timeoutMs = timeoutMs
    this.#onExpired = over
  }

  observe({ role, term }: Pick<CoreStatus, 'role' | 'term'>, now: number): void {
    const leading = role === 'leader' || role === 'primary' ? term : null
    if (leading !== this.term) {
      if (this.term !== null) this.#ended.push({ term: this.term, at: now + this.#timeoutMs })
      this.term = leading
    }
    while (this.#ended[0] !== undefined && this.#ended[0].at <= now) {
      this.#onExpired(this.#ended[0].term)
      this.#ended.shift()
    }
  }
}
