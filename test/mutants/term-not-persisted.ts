import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/election.ts',
  find: 'if (term > s.term) recordTerm(s, term, null, out)',
  replace: `if (term > s.term) {
    s.term = term
    s.votedFor = null
  }`,
  why: 'A node adopts a higher term without writing it, so after a restart it can vote twice in a term.',
  seed: 4,
  caughtBy: 'durable-term',
  needsFaults: true,
}
