/**
 * Memoises the results of invariant checks. They depend only on the ghost state and on each node's
 * facts, which thousands of cluster states share.
 */
import { present } from '../../base/assert.js'
import { VisitedStates } from './visited.js'

/** The interned number of the new ghost state, or the text of the violation. */
export type Verdict = number | string

export class VerdictCache {
  readonly #rows: VisitedStates
  readonly #verdicts: Verdict[] = []

  constructor(width: number) {
    this.#rows = new VisitedStates(width)
  }

  of(row: Int32Array, judge: () => Verdict): Verdict {
    const number = this.#rows.numberOf(row)
    if (number >= 0) return present(this.#verdicts[number])
    const verdict = judge()
    this.#rows.add(row, -1)
    this.#verdicts.push(verdict)
    return verdict
  }
}
