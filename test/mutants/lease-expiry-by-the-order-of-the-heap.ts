import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-etcd',
  file: 'machine/kv/deadlines.ts',
  find: `a.deadline === b.deadline && a.number < b.number`,
  replace: `a.deadline === b.deadline && false`,
  why: 'Leases with the same deadline expire in the order of the heap, which differs after a snapshot, so states differ.',
  seed: null,
  caughtBy: null,
  needsFaults: true,
  killer: { file: 'machine/leases.test.ts', test: 'a lease expires exactly at its deadline' },
}
