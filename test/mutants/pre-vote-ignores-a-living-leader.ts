import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/step.ts',
  find: 'if (asksForVote && Election.leaderIsAlive(s)) {',
  replace: 'if (m.term < 0 && asksForVote) {',
  why: 'Nodes that hear from a leader still grant votes, so a node that lost contact deposes a working leader.',
  seed: 1,
  caughtBy: 'leader-stays',
  needsFaults: true,
}
