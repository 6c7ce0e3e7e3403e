import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-members',
  file: 'consensus/quorum.ts',
  find: '    majorityIndex(configuration.voters, matchOf),',
  replace: '    majorityIndex([...configuration.voters, ...configuration.learners], matchOf),',
  why: 'Acknowledgements of a learner count towards a commit, which needs a majority of voters.',
  seed: 1,
  caughtBy: 'durable-commit',
  needsFaults: false,
  killer: {
    file: 'consensus/member-changes.test.ts',
    test: 'takes the place of another one',
  },
}
