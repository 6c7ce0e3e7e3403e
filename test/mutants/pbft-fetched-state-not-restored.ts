import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/state-transfer.ts',
  find: `  out.restore(s.snapshot)
`,
  replace: '',
  why: 'A fetched state is recorded, but not restored, so the machine continues with the old one.',
  seed: 1,
  caughtBy: 'apply-order',
  needsFaults: true,
}
