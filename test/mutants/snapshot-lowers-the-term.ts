import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/snapshot.ts',
  find: `  s.commitIndex = snapshot.index
  s.lastApplied = snapshot.index
`,
  replace: `  s.term = snapshot.term
  s.commitIndex = snapshot.index
  s.lastApplied = snapshot.index
`,
  why: "An installed snapshot sets the node's term back to its own, so the node can vote twice in a term (PySyncObj 166, WRaft 118.4).",
  seed: 4,
  caughtBy: 'monotonic',
  needsFaults: true,
}
