import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/leader-replication.ts',
  find: 'm.rejected <= p.matchIndex ||',
  replace: 'm.rejected <= s.commitIndex ||',
  why: 'A leader ignores rejections below its commitIndex, so it never finds the matching entry of a follower that is further behind.',
  seed: 7,
  caughtBy: 'liveness',
  needsFaults: false,
}
