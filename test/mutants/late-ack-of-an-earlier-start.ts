import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/leader-replication.ts',
  find: 'if (m.round < p.sessionRound) {',
  replace: 'if (m.round < 0) {',
  why: 'A late acknowledgement of a peer from before its restart still counts, although the peer may have lost the entries.',
  seed: 1,
  caughtBy: 'match-of-a-start',
  needsFaults: true,
}
