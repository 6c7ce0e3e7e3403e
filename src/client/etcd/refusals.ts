/**
 * Emits one warning if every endpoint keeps rejecting the client for a reason that an operator must
 * fix. Watches, live queries and workers retry forever, and would otherwise hide it.
 */
import { displayEndpoint } from '../endpoints.js'

/**
 * Rejections cause a warning once they have lasted this long, with no gap longer than this. The
 * delay is needed because a joining member is briefly a learner.
 */
const LASTING_MS = 10_000

const CAUSES = {
  learner: 'is a learner: add a voter to the endpoints',
  watches: 'has reached its watch limit: close some',
} as const

export const isLearnerRejection = (reason: string): boolean =>
  reason.endsWith('rpc not supported for learner')

export class RejectionWarning {
  readonly #endpoints: () => readonly string[]
  readonly #refusing = new Map<string, { readonly since: number; readonly last: number }>()
  #hasWarned = false

  constructor(endpoints: () => readonly string[]) {
    this.#endpoints = endpoints
  }

  note(endpoint: string, cause: keyof typeof CAUSES): void {
    if (this.#hasWarned) return
    const now = performance.now()
    for (const [one, { last }] of this.#refusing)
      if (now - last > LASTING_MS) this.#refusing.delete(one)
    const sinceOf = (one: string): number => this.#refusing.get(one)?.since ?? now
    this.#refusing.set(endpoint, { since: sinceOf(endpoint), last: now })
    this.#hasWarned = this.#endpoints().every((one) => now - sinceOf(one) >= LASTING_MS)
    if (this.#hasWarned)
      process.emitWarning(
        `all endpoints keep rejecting this client. ${displayEndpoint(endpoint)} ${CAUSES[cause]}`,
        'QuorateWarning',
      )
  }
}
