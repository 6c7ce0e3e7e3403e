import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/log.ts',
  find: `if (candidate.term !== mine.term) return candidate.term > mine.term
`,
  replace: '',
  why: 'Votes compare only the length of logs and not the last term, so a node without committed entries can be elected.',
  seed: 39,
  caughtBy: 'leader-completeness',
  needsFaults: true,
}
