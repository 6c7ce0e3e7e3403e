import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/follower-append.ts',
  find: 'm.prev.index < s.commitIndex || Log.hasEntry(s.log, m.prev)',
  replace: 'm.prev.index <= Log.lastIndex(s.log)',
  why: 'A follower compares the previous entry by index only and not by term, so logs that do not match are joined.',
  seed: 11,
  caughtBy: 'log-matching',
  needsFaults: true,
}
