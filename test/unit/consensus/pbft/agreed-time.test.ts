import { expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

it("agreed time does not go back when the primary's clock is set back between two batches", () => {
  const cluster = new PbftCluster(4, { unpreparedIndices: 2 })
  cluster.pass(1)
  const primary = cluster.replica('n1')
  const proposed = new Map<number, number>()
  cluster.onSent = ({ message }) => {
    if (message.type === 'PrePrepare' && message.batch !== null)
      proposed.set(message.proposed.index, message.batch.time)
  }
  for (const setMs of [300, -200]) {
    primary.now += setMs
    primary.tick()
    cluster.ask(['n1'])
  }
  cluster.settle()
  const [first = 0, second = 0] = proposed.values()
  expect(second).toBeLessThan(first)
  for (const { core } of cluster.replicas)
    expect(core.state).toMatchObject({ lastExecuted: 2, agreedTime: first })
})

it.each([
  ['keeps its view if it advances the time', ['n1', 'n2', 'n3', 'n4'], 0],
  ['is replaced if it does not', ['n2', 'n3', 'n4'], 1],
])('when a lease is due, an idle primary %s', (_, correct, view) => {
  const cluster = new PbftCluster(4)
  cluster.meet()
  const replicas = correct.map((id) => cluster.replica(id))
  const due = cluster.replica('n2').now + 100
  for (let tick = 0; tick < 100; tick++) {
    for (const one of replicas) one.nextDeadline = one.core.state.agreedTime < due ? due : null
    cluster.pass(1)
  }
  for (const { core } of replicas) {
    expect(core.state.agreedTime).toBeGreaterThanOrEqual(due)
    expect(core.state).toMatchObject({ view, active: true })
  }
})

it.each([
  ['keeps its view if it advances the time', ['n1', 'n2', 'n3', 'n4'], 0],
  ['is replaced if it does not', ['n2', 'n3', 'n4'], 1],
])('while the state machine has a backlog of expiries, an idle primary %s', (_, correct, view) => {
  const cluster = new PbftCluster(4)
  cluster.meet()
  const replicas = correct.map((id) => cluster.replica(id))
  for (const one of replicas) one.nextDeadline = cluster.replica('n2').now + 100
  cluster.pass(300)
  for (const { core } of replicas) expect(core.state).toMatchObject({ view, active: true })
})
