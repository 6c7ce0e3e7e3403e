import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/follower-append.ts',
  find: 'if (!known || m.prev.index >= Log.firstMissing(s.log) || s.log.lostBase !== null) {',
  replace: 'if (!known) {',
  why: 'A node with a damaged log acknowledges entries that it has lost, so a committed entry has fewer copies than counted.',
  seed: 15,
  caughtBy: 'acknowledged-hole',
  needsFaults: true,
}
