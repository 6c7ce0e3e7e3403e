import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/follower-append.ts',
  find: `    s.durableIndex = Math.min(s.durableIndex, first.index - 1)
`,
  replace: '',
  why: 'Entries that replace others count as on disk because the replaced ones were (the ABA problem of asynchronous log writes).',
  seed: 5,
  caughtBy: 'raft-state',
  needsFaults: true,
}
