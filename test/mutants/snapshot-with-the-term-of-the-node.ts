import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/snapshot.ts',
  find: `    term: last.term,
`,
  replace: `    term: s.term,
`,
  why: "A snapshot has the node's current term instead of that of its last entry, so later entries do not match it.",
  seed: 1,
  caughtBy: 'recovery',
  needsFaults: true,
}
