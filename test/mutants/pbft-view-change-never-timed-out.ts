import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/view-change.ts',
  find: 'if (s.viewChangeElapsed < s.viewChangeTicks) return',
  replace: 'if (s.viewChangeTicks > 0) return',
  why: 'A replica waits forever for a NEW-VIEW that does not arrive.',
  seed: 15,
  caughtBy: 'liveness',
  needsFaults: true,
}
