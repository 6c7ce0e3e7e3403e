import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  file: 'consensus/raft/snapshot.ts',
  find: `  Progress.becomeProbe(p, p.matchIndex + 1)
  // The next heartbeat`,
  replace: '  // The next heartbeat',
  why: 'A leader does not send a snapshot again after its delivery failed, so the follower never catches up.',
  seed: 10,
  caughtBy: 'liveness',
  needsFaults: true,
}
