import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/step.ts',
  find: 'if (!quorumActive(s, leader)) {',
  replace: 'if (!quorumActive(s, leader) && s.term < 0) {',
  why: 'A leader without contact to a majority never steps down, so its clients wait in vain.',
  seed: 1,
  caughtBy: 'check-quorum',
  needsFaults: true,
}
