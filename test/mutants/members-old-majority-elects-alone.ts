import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-members',
  file: 'consensus/quorum.ts',
  find: 'const incoming = majorityVote(configuration.voters, voteOf)',
  replace:
    "const incoming = configuration.votersOutgoing.length > 0 ? 'won' : majorityVote(configuration.voters, voteOf)",
  why: 'In a joint configuration the old majority elects a leader without the new one, so there can be two leaders.',
  seed: 5,
  caughtBy: 'check-quorum',
  needsFaults: true,
  killer: {
    file: 'sim/explore.test.ts',
    test: 'one in which only the new majority knows of a replaced voter is searched completely',
  },
}
