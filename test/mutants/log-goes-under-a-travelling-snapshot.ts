import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-small',
  file: 'consensus/raft/snapshot.ts',
  find: 'Log.compact(s.log, Math.min(point, Math.max(held, oldestInTransit(s))))',
  replace: 'Log.compact(s.log, point)',
  why: 'The log after a snapshot is deleted while the snapshot is being sent, so under load a follower needs one snapshot after the other.',
  seed: 38,
  caughtBy: 'slow-recovery',
  needsFaults: false,
}
