import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'pbft',
  file: 'consensus/pbft/ordering.ts',
  find: 'if (digestOf(s, batch) !== proposed.digest)',
  replace: `if (proposed.digest === '')`,
  why: 'The digest of a proposal is not compared with its batch, so replicas can execute different batches (Fabric-X 1035).',
  seed: 4,
  caughtBy: 'state-machine-safety',
  needsFaults: true,
}
