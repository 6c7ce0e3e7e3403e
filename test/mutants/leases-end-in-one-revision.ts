import type { Mutant } from './support/mutant.js'

export const mutant: Mutant = {
  protocol: 'raft-etcd',
  file: 'machine/kv/lease-commands.ts',
  find: `    yield* end(store, lease)
    store.commit()
`,
  replace: `    yield* end(store, lease)
`,
  why: 'Leases that expire together share one revision, or that of the next command, instead of having one each.',
  seed: 1,
  caughtBy: 'lease-expiry',
  needsFaults: false,
}
