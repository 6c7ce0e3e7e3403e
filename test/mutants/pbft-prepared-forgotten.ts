import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/recovery.ts',
  find: `      slot.prepared = certificate
`,
  replace: '',
  why: 'A restarted replica forgets its prepared certificates, so a view change can lose a committed batch.',
  seed: 1,
  caughtBy: 'pbft-state',
  needsFaults: true,
}
