/** How a replica gets a state that it cannot reach by executing batches. */
import { expect, it } from 'vitest'
import type { SnapshotVote, Statement } from '../../../../src/consensus/pbft/messages.js'
import { PbftCluster, signed, type TestReplica } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

const vote = (sender: string, index: number) =>
  signed<SnapshotVote>({
    type: 'SnapshotVote',
    index,
    digest: '11'.repeat(32),
    bytes: 1,
    time: 1,
    history: '22'.repeat(32),
    sender,
  })

it('finds a state to fetch after a long partition, despite old votes', () => {
  const n1 = new PbftCluster(4).replica('n1')
  const hear = (sender: string, indices: readonly number[]) => {
    for (const index of indices)
      n1.step({ type: 'Receive', from: sender, message: vote(sender, index) })
  }
  // Three different ones from each, so that no two replicas certify the same state.
  hear('n2', [12, 24, 36])
  hear('n3', [48, 60, 72])
  hear('n2', [84])
  hear('n3', [84])
  n1.tick(30)
  expect(n1.notes).toContain('fetching-state')
  expect(n1.core.state.fetching?.proof[0]?.index).toBe(84)
})

it('continues after a power loss of all replicas whose last checkpoint is not stable', () => {
  const cluster = new PbftCluster(4, { snapshotIndices: 4 })
  const said = (message: { readonly type: Statement['type'] | string }) =>
    message.type === 'Checkpoint' || message.type === 'SnapshotVote'
  cluster.tamper = (flight) => (said(flight.message) ? [] : [flight])
  for (let i = 0; i < 8; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  // Up to the end of the window.
  for (const { core } of cluster.replicas) {
    expect(core.state.stable.index).toBe(0)
    expect(core.state.snapshot?.index).toBe(8)
  }
  for (const replica of cluster.replicas) replica.crash()
  cluster.flights = []
  cluster.tamper = (flight) => [flight]
  for (const replica of cluster.replicas) replica.start()
  const [request] = cluster.ask(['n1'])
  cluster.pass(80)
  expect(cluster.replica('n2').core.state.stable.index).toBeGreaterThanOrEqual(8)
  expect(cluster.timesExecuted(request!)).toBe(1)
})

it('gets a state although each other replica has a snapshot of another index', () => {
  // A view change would add an index, at which a snapshot is due anyway.
  const cluster = new PbftCluster(4, { requestTicks: 100 })
  const [n1, n2, n3, n4] = cluster.replicas as [TestReplica, TestReplica, TestReplica, TestReplica]
  cluster.isolate('n3')
  const ask = (times: number) => {
    for (let i = 0; i < times; i++) {
      cluster.ask(['n1'])
      cluster.settle()
    }
  }
  ask(20)
  n1.writesSnapshots = false
  ask(10)
  const files = () => [n1, n2, n3].map(({ core }) => core.state.snapshot?.index ?? 0)
  expect(files()).toEqual([16, 24, 0])
  // The restart loses the votes of others, and n4 stays down.
  for (const replica of [n1, n2, n4]) replica.crash()
  cluster.flights = []
  for (const replica of [n1, n2]) replica.start()
  n1.writesSnapshots = true
  cluster.heal()
  const [request] = cluster.ask(['n1', 'n2', 'n3'])
  cluster.pass(79)
  expect(files()).toEqual([16, 24, 0])
  cluster.pass(120)
  expect([...n1.notes, ...n2.notes]).toContain('asked-in-vain')
  expect(n3.notes).toContain('state-fetched')
  expect(n3.core.state.snapshot?.index).toBeGreaterThanOrEqual(30)
  // A replica with a fetched state does not know which requests it contains, and has this one ordered again.
  // Sessions execute it once.
  expect(cluster.timesExecuted(request!)).toBeGreaterThan(0)
})

it('gets the next state if no replica can prove a missing index', { tags: 'slow' }, () => {
  const cluster = new PbftCluster(4, { snapshotIndices: 100 })
  const ask = (times: number) => {
    for (let i = 0; i < times; i++) {
      cluster.ask(['n1', 'n2', 'n4'])
      cluster.settle()
    }
  }
  cluster.isolate('n4')
  ask(4)
  expect(cluster.replica('n1').core.state.stable.index).toBe(4)
  cluster.heal()
  // n3 was faulty: it stops, and nobody can prove what was committed with its vote.
  cluster.replica('n3').crash()
  cluster.tamper = (flight) => (flight.message.type === 'CommittedBatch' ? [] : [flight])
  ask(8)
  const [request] = cluster.ask(['n1', 'n2', 'n4'])
  cluster.pass(1_000)
  expect(cluster.replica('n4').notes).toContain('state-fetched')
  expect(cluster.timesExecuted(request!)).toBeGreaterThan(0)
})

it('a needless request causes no snapshot under load, and one per state on an idle cluster', {
  tags: 'slow',
}, () => {
  const cluster = new PbftCluster(4)
  const n1 = cluster.replica('n1')
  const lies = (ticks: number, busy: boolean) => {
    for (let i = 0; i < ticks; i++) {
      const message = status()
      n1.step({ type: 'Receive', from: 'n4', message })
      if (busy && i % 40 === 0) cluster.ask(['n1'])
      cluster.pass(1)
    }
  }
  // Nobody certifies the state of n1, so its file is not proven. n4 never reports its true index.
  cluster.tamper = (flight) => {
    const { type } = flight.message
    return type === 'SnapshotVote' || (type === 'Status' && flight.from === 'n4') ? [] : [flight]
  }
  for (let i = 0; i < 10; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  const written = () => n1.notes.filter((note) => note === 'asked-in-vain').length
  lies(400, true)
  expect(written()).toBe(0)
  lies(400, false)
  expect(written()).toBe(1)
  expect(n1.core.state.snapshot?.index).toBe(n1.core.state.lastExecuted)
})

const TICKS = { requestTicks: 50, viewChangeTicks: 100, viewChangeTicksMax: 800, statusTicks: 10 }

it.each([
  { who: 'is asked nothing', isAsked: false },
  { who: 'is asked what the others executed, and goes on telling them', isAsked: true },
])(
  'gets the state of an idle cluster if no replica can prove a missing index: it $who',
  { tags: 'slow' },
  ({ isAsked }) => {
    const cluster = new PbftCluster(4, { ...TICKS, snapshotIndices: 10_000 })
    // n3 is faulty: its COMMITs count by their MACs, but their signatures are invalid (decision 14).
    cluster.tamper = (flight) => {
      const { from, message: m } = flight
      const isShown = m.type === 'CommittedBatch' && m.commits.some(({ sender }) => sender === 'n3')
      const isHollow = m.type === 'Commit' && m.sender === 'n3' && from !== 'n3'
      return isShown || isHollow ? [] : [flight]
    }
    cluster.isolate('n4')
    const requests = []
    for (let i = 0; i < 6; i++) {
      requests.push(...cluster.ask(['n1']))
      cluster.settle()
    }
    cluster.heal()
    const n4 = cluster.replica('n4')
    if (isAsked) n4.step({ type: 'Propose', requests: requests.slice(-1) })
    cluster.pass(6_000)
    expect(n4.notes).toContain('state-fetched')
    expect(n4.core.state.lastExecuted).toBe(cluster.replica('n1').core.state.lastExecuted)
  },
)
