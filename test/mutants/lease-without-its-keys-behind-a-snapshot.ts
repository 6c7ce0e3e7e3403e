import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-etcd',
  file: 'machine/kv/restore.ts',
  find: `  yield* attachAll(store)
`,
  replace: ``,
  why: 'A restored store does not know which keys belong to a lease, and keeps them when the lease expires.',
  seed: 2,
  caughtBy: 'lease-expiry',
  needsFaults: true,
}
