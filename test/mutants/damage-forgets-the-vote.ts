import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/records.ts',
  find: `        setHardState(folded, record.shape)
`,
  replace: `        setHardState(folded, { ...record.shape, votedFor: null })
`,
  why: 'After damage to its log a node forgets its vote, and can vote twice in a term.',
  seed: 1,
  caughtBy: 'durable-vote',
  needsFaults: true,
}
