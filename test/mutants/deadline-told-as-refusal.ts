import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'driver/pending.ts',
  find: `        pending.appendedTerm === NEVER
          ? { type: 'Overloaded', reason: UNPROPOSED, timedOut: true }`,
  replace: `        pending.appendedTerm <= Number.MAX_SAFE_INTEGER
          ? { type: 'Overloaded', reason: UNPROPOSED, timedOut: true }`,
  why: 'A node reports a request as not executed at its deadline, although it was appended and is executed later.',
  seed: 1,
  caughtBy: 'refused-after-append',
  needsFaults: false,
}
