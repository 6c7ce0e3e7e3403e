import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/follower-append.ts',
  find: '(entry) => entry.index > s.commitIndex && !Log.hasEntry(s.log, entry),',
  replace: '(entry) => entry.index > Log.lastIndex(s.log),',
  why: "A follower keeps entries that conflict with the leader's and appends the new ones after them, so logs differ.",
  seed: 1,
  caughtBy: 'log-matching',
  needsFaults: true,
}
