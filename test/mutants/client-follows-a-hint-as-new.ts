import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'client/core/step.ts',
  find: `  operation.attempt = null
  if (!definite)`,
  replace: `  operation.attempt = null
  if (outcome.type === 'NotLeader') operation.seq = 0
  if (!definite)`,
  why: 'A client that is redirected to another leader sends its command under a new sequence number, so it can be executed twice.',
  seed: 1,
  caughtBy: 'exactly-once',
  needsFaults: false,
}
