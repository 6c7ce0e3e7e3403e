import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'client/core/step.ts',
  find: 'operation.unanswered++',
  replace: `operation.unanswered++
    operation.seq = 0`,
  why: 'A client that got no answer repeats its command under a new sequence number, so it can be executed twice.',
  seed: 1,
  caughtBy: 'exactly-once',
  needsFaults: false,
}
