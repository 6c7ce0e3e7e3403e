import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/log.ts',
  find: `  if (candidate.term !== mine.term) return candidate.term > mine.term
  return candidate.index >= mine.index
`,
  replace: `  return candidate.index >= 0 && mine.index >= 0
`,
  why: 'Voters do not compare logs, so a candidate without committed entries can win and overwrite them.',
  seed: 1,
  caughtBy: 'leader-completeness',
  needsFaults: true,
}
