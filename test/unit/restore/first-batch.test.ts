import { describe, expect, test } from 'vitest'
import { DEFAULT_OPTIONS as PBFT_OPTIONS } from '../../../src/consensus/pbft/index.js'
import { configurationOf } from '../../../src/consensus/pbft/state.js'
import { protocols } from '../../../src/consensus/protocols.js'
import { DEFAULT_OPTIONS as RAFT_OPTIONS } from '../../../src/consensus/raft/index.js'
import { firstBatch } from '../../../src/node/restore/first-batch.js'
import { fakeKeys } from '../../../src/sim/fake-suite.js'

const members = ['n1', 'n2', 'n3', 'n4'].map((id) => ({ id, uid: `uid of ${id}` }))
const self = { id: 'n1', seed: 1, incarnation: 1 }
const file = { digest: 'ab'.repeat(32), bytes: 5 }
const ownerOver = (protocol: 'raft' | 'pbft') => ({ clusterId: 'c', nodeId: 'n1', protocol })

describe('a restored member', () => {
  test('of Raft begins with the state instead of the first entry, which is never sent to a peer', () => {
    const { records, about } = firstBatch(ownerOver('raft'), configurationOf(members), {
      ...file,
      index: 1,
    })
    const decoded = protocols.raft.decodeRecords(records) ?? []
    const { core, effects } = protocols.raft.recover(decoded, self, RAFT_OPTIONS)
    expect(effects).toMatchObject([{ type: 'Restore', snapshot: { ...file, index: 1 } }])
    expect(core.status()).toMatchObject({ firstIndex: 2, lastIndex: 1, commitIndex: 1, term: 1 })
    expect(core.status().configuration.members).toEqual(members)
    expect(about.lastIndex).toBe(1)
  })

  test('of PBFT begins with the state at index 0, so that replicas vote on index 1 first', () => {
    const { records } = firstBatch(ownerOver('pbft'), configurationOf(members), {
      ...file,
      index: 0,
    })
    const decoded = protocols.pbft.decodeRecords(records) ?? []
    const options = { ...PBFT_OPTIONS, clusterId: 'c', crypto: fakeKeys('n1') }
    const { core, effects } = protocols.pbft.recover(decoded, self, options)
    expect(effects[0]).toMatchObject({ type: 'Restore', snapshot: { ...file, index: 0 } })
    expect(core.status()).toMatchObject({ role: 'primary', appliedIndex: 0, lastIndex: 0 })
    const command = Uint8Array.of(1)
    const proposed = core.step({
      type: 'Propose',
      requests: [{ session: 0, seq: 1, ackedThrough: 0, command }],
    })
    const persisted = proposed.flatMap((one) => (one.type === 'Persist' ? one.records : []))
    expect(persisted).toMatchObject([{ type: 'Accepted', proposed: { index: 1 } }])
  })
})
