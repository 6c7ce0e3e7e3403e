import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'driver/pending.ts',
  find: 'if (pending.appendedTerm === NEVER) this.#end(pending, outcome)',
  replace: 'if (pending.appendedTerm <= Number.MAX_SAFE_INTEGER) this.#end(pending, outcome)',
  why: 'A request that this node appended as an earlier leader is reported as not executed, and is executed later.',
  seed: 1,
  caughtBy: 'refused-after-append',
  needsFaults: true,
}
