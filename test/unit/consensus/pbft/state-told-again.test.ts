import { expect, it } from 'vitest'
import { PbftCluster, type TestReplica } from '../../../support/pbft-cluster.js'

it('a replica that cannot execute an index is offered the next state until it has it', {
  tags: 'slow',
}, () => {
  const cluster = new PbftCluster(4, { snapshotIndices: 100 })
  const [n1, n2, n4] = ['n1', 'n2', 'n4'].map((id) => cluster.replica(id)) as [
    TestReplica,
    TestReplica,
    TestReplica,
  ]
  cluster.isolate('n4')
  for (let i = 0; i < 4; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  cluster.heal()
  // n3 was faulty: it stops, and nobody can prove what was committed with its vote.
  cluster.replica('n3').crash()
  // Votes for snapshots to n4 are lost until the others have theirs, at the end of the window.
  let isLost = true
  cluster.tamper = (flight) => {
    const { type } = flight.message
    const isOfFile = type === 'SnapshotVote' || type === 'SnapshotProof'
    return type === 'CommittedBatch' || (isLost && isOfFile && flight.to === 'n4') ? [] : [flight]
  }
  const hasFile = () => [n1, n2].every(({ core }) => core.state.snapshotProof?.[0]?.index === 12)
  for (let i = 0; i < 100 && !hasFile(); i++) {
    cluster.ask(['n1', 'n2', 'n4'])
    cluster.pass(20)
  }
  expect(hasFile()).toBe(true)
  isLost = false
  const [request] = cluster.ask(['n1', 'n2', 'n4'])
  cluster.pass(1_000)
  expect(cluster.timesExecuted(request!)).toBeGreaterThan(0)
  expect(n4.notes).toContain('state-fetched')
})
