import { describe, it } from 'vitest'
import { runUntil } from '../../support/seeds.js'

describe("etcd's machine in the simulator", () => {
  it.each([3, 5])(
    'Raft, %i nodes: leases, watches and transactions under faults',
    { tags: 'slow' },
    (nodes) => {
      runUntil('raft-etcd', ({ faultFree, operations }) => !faultFree && operations.ok > 300, {
        forMs: 4_000,
        adjust: (drawn) => ({ ...drawn, nodes }),
      })
    },
  )

  it('PBFT: leases, watches and transactions', { tags: 'slow' }, () => {
    runUntil('pbft-etcd', ({ operations }) => operations.ok > 300, {
      forMs: 2_000,
      adjust: (drawn) => ({ ...drawn, kinds: new Set(), faultFree: true }),
    })
  })
})
