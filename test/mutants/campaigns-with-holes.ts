import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/election.ts',
  find: 'return isVoterStill(s) && isWhole(s.log)',
  replace: 'return isVoterStill(s)',
  why: 'A node that lost entries of its log campaigns, and as leader cannot send them.',
  seed: 1,
  caughtBy: 'raft-state',
  needsFaults: true,
}
