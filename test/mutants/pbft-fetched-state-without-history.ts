import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/state-transfer.ts',
  find: `  s.history = vote.history
`,
  replace: '',
  why: 'The history digest is not taken over with a fetched state, so later checkpoints differ from those of others.',
  seed: 2,
  caughtBy: 'liveness',
  needsFaults: true,
}
