import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/snapshot.ts',
  find: `    matchIndex: s.commitIndex,
`,
  replace: `    matchIndex: Math.max(s.commitIndex, s.log.offset.index + s.log.entries.length),
`,
  why: "The reply to a snapshot acknowledges later entries in the log as well, which may differ from the leader's.",
  seed: 4,
  caughtBy: 'acknowledged-hole',
  needsFaults: true,
}
