import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-small',
  file: 'client/core/step.ts',
  find: '  if (operation.session !== 0 && operation.session === c.session) seqEnded(',
  replace: '  if (operation.session !== 0) seqEnded(',
  why: 'The end of a command in a replaced session acknowledges the same sequence number in the new one, where it is still in progress.',
  seed: 18,
  caughtBy: 'awaited-answer',
  needsFaults: true,
}
