import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/election.ts',
  find: 'const free = s.votedFor === from || (s.votedFor === null && leaderOf(s) === null)',
  replace: 'const free = true',
  why: 'A node votes for every candidate of a term, so there can be two leaders.',
  seed: 1,
  caughtBy: 'one-vote',
  needsFaults: true,
}
