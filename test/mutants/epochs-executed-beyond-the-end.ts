import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft-members',
  file: 'consensus/pbft/execution.ts',
  find: `  if (s.ending !== null) return
`,
  replace: '',
  why: 'A replica executes batches after the last index of an epoch, although the next epoch assigns those indices anew.',
  seed: 1,
  caughtBy: 'state-machine-safety',
  needsFaults: false,
  killer: {
    file: 'consensus/pbft/epochs.test.ts',
    test: 'executes nothing after that index, even if it was committed',
  },
}
