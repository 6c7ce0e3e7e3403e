import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/snapshot.ts',
  find: 'if (snapshot.index <= s.commitIndex) {',
  replace: 'if (snapshot.index <= Log.snapshotIndex(s.log)) {',
  why: 'A follower installs a snapshot that is older than its commitIndex, and loses committed entries.',
  seed: 101,
  caughtBy: 'monotonic',
  needsFaults: false,
}
