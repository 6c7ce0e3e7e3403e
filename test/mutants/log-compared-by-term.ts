import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/log.ts',
  find: 'return candidate.index >= mine.index',
  replace: 'return true',
  why: 'Votes compare only the last term and not the length of logs, so a node without committed entries can be elected.',
  seed: 5,
  caughtBy: 'leader-completeness',
  needsFaults: true,
}
