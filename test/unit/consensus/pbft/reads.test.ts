/** What a replica has to execute before it answers a read that is not ordered. */
import { describe, expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

/** n4 gets no message of these types. */
function without(...types: readonly string[]): PbftCluster {
  const c = new PbftCluster(4)
  c.meet()
  c.tamper = (flight) => (flight.to === 'n4' && types.includes(flight.message.type) ? [] : [flight])
  return c
}

describe('the fence of a read', () => {
  it('is the last index that the replica has sent a COMMIT for, also after a restart', () => {
    const c = without('Commit')
    c.ask(['n1'])
    c.settle()
    const n4 = c.replica('n4')
    expect([n4.core.state.lastExecuted, n4.core.readFence()]).toEqual([0, { epoch: 0, index: 1 }])
    n4.crash()
    n4.start()
    expect(n4.core.readFence()).toEqual({ epoch: 0, index: 1 })
  })

  it('includes what the replica prepared in an earlier view', () => {
    const c = without('Commit')
    c.ask(['n1'])
    c.settle()
    // n4 hears the others, but gets nothing that lets it execute, and so leaves the view.
    c.tamper = (flight) => (flight.to !== 'n4' || flight.message.type === 'Status' ? [flight] : [])
    c.ask(['n4'])
    const { core } = c.replica('n4')
    for (let ticks = 0; ticks < 200 && core.state.view === 0; ticks++) c.pass(1)
    expect(core.state).toMatchObject({ view: 1, lastExecuted: 0 })
    expect(core.readFence()).toEqual({ epoch: 0, index: 1 })
  })

  it('does not move with proposals, which a faulty primary makes at will', () => {
    const c = without('Prepare', 'Commit')
    c.ask(['n1'])
    c.settle()
    expect(c.replica('n4').core.readFence()).toEqual({ epoch: 0, index: 0 })
  })

  it('is at least the last index of the epoch before', () => {
    const c = without('PrePrepare', 'Commit', 'CommittedBatch', 'SnapshotVote', 'SnapshotProof')
    c.replica('n1').step({ type: 'Propose', requests: [c.keyChange('n2', 1)] })
    c.pass(8)
    const { core } = c.replica('n4')
    expect([core.state.lastExecuted, core.readFence()]).toEqual([0, { epoch: 1, index: 1 }])
  })

  it('is missing while an epoch is ending', () => {
    const c = without('Checkpoint')
    c.replica('n1').step({ type: 'Propose', requests: [c.keyChange('n2', 1)] })
    c.settle()
    expect(c.replica('n1').core.state.epoch).toBe(1)
    expect(c.replica('n4').core.readFence()).toBeNull()
  })

  it('is missing at a replica that has lost its promises', () => {
    const n4 = without().replica('n4')
    n4.crash()
    n4.rewrite([...n4.records, { type: 'Lost' }])
    n4.start()
    expect(n4.core.readFence()).toBeNull()
  })
})
