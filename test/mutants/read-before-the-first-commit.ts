import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/reads.ts',
  find: `  if (termAt(s.log, s.commitIndex) !== s.term) return
`,
  replace: '',
  why: 'A new leader answers reads before it has committed an entry of its own term, and so may return old data.',
  seed: 1,
  caughtBy: 'read-index',
  needsFaults: false,
}
