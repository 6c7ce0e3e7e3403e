import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/step.ts',
  find: '  // A pre-vote and its grant name a term that has not begun.',
  replace: `  if (m.type === 'AppendEntriesReply') return false
`,
  why: 'A leader ignores a higher term in a reply, so a follower in a later term never takes part again.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: {
    file: 'consensus/paper-election.test.ts',
    test: 'a leader that receives AppendEntriesReply with a higher term',
  },
}
