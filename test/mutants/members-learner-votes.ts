import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-members',
  file: 'consensus/quorum.ts',
  find: 'const incoming = majorityVote(configuration.voters, voteOf)',
  replace:
    'const incoming = majorityVote([...configuration.voters, ...configuration.learners], voteOf)',
  why: 'The vote of a learner counts in elections, which need a majority of voters.',
  seed: 5,
  caughtBy: 'liveness',
  needsFaults: false,
  killer: {
    file: 'consensus/member-changes.test.ts',
    test: 'becomes a voter by itself if that was asked for',
  },
}
