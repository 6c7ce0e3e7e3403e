import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/new-view.ts',
  find: 'digests.push(best.get(index)?.digest ?? nullDigest)',
  replace: 'digests.push(best.get(index)?.digest ?? [...best.values()][0]?.digest ?? nullDigest)',
  why: 'An index without a certificate gets the batch of another index instead of the null batch, so that batch is executed twice.',
  seed: 9,
  caughtBy: 'liveness',
  needsFaults: true,
}
