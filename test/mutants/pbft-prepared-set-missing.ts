import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/view-change.ts',
  find: 'const prepared = preparedAbove(s)',
  replace: 'const prepared = preparedAbove(s).slice(0, 0)',
  why: 'A VIEW-CHANGE contains no prepared certificates, so a committed batch can be lost (sawtooth-pbft).',
  seed: 1,
  caughtBy: 'liveness',
  needsFaults: false,
}
