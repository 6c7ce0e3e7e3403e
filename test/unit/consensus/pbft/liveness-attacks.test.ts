/** Attempts of faulty replicas to delay a cluster. */
import { expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

const TICKS = { requestTicks: 50, viewChangeTicks: 100, viewChangeTicksMax: 800, statusTicks: 10 }

it('a replica that cannot execute an index delays nobody, although the others are an index apart', {
  tags: 'slow',
}, () => {
  const cluster = new PbftCluster(4, { snapshotIndices: 1_000 })
  const ask = (times: number) => {
    for (let i = 0; i < times; i++) {
      cluster.ask(['n1', 'n2'])
      cluster.settle()
    }
  }
  // n3 is faulty: its COMMITs count by their MACs, but their signatures are invalid (decision 14). The last one
  // goes only to n1.
  let isLast = false
  cluster.tamper = (flight) => {
    const { from, to, message: m } = flight
    const isShown = m.type === 'CommittedBatch' && m.commits.some(({ sender }) => sender === 'n3')
    const isHollow = m.type === 'Commit' && m.sender === 'n3'
    return isShown || (isHollow && (from !== 'n3' || (isLast && to === 'n2'))) ? [] : [flight]
  }
  cluster.isolate('n4')
  ask(8)
  isLast = true
  ask(1)
  cluster.replica('n3').crash()
  cluster.heal()
  expect(cluster.up.map(({ core }) => core.state.lastExecuted)).toEqual([9, 8, 0])
  const [request] = cluster.ask(['n1', 'n2', 'n4'])
  cluster.pass(1_000)
  expect(cluster.timesExecuted(request!)).toBeGreaterThan(0)
  expect(cluster.replica('n4').core.state.lastExecuted).toBeGreaterThan(9)
})

it('a faulty replica that repeats executed requests to one replica does not make it leave its view', () => {
  const cluster = new PbftCluster(4, TICKS)
  cluster.meet()
  const requests = cluster.ask(['n1'])
  cluster.settle()
  for (let i = 0; i < 2; i++) cluster.launch('n4', 'n3', { type: 'Forward', requests })
  cluster.pass(120)
  for (const { core } of cluster.replicas)
    expect(core.state).toMatchObject({ view: 0, active: true })
})

it('a new primary proposes a request once per batch, however long it takes to take over a view', () => {
  const cluster = new PbftCluster(4, { unpreparedIndices: 1 })
  cluster.meet()
  const twice: number[] = []
  let isLost = true
  cluster.tamper = (flight) => {
    const { message: m } = flight
    const seqs = m.type === 'PrePrepare' ? (m.batch?.requests ?? []).map(({ seq }) => seq) : []
    if (new Set(seqs).size < seqs.length) twice.push(m.type === 'PrePrepare' ? m.proposed.view : 0)
    return isLost && m.type === 'Commit' ? [] : [flight]
  }
  // Prepared in view 0, committed nowhere.
  cluster.ask(['n1'])
  cluster.settle()
  cluster.replica('n1').crash()
  const asked = cluster.ask(['n2', 'n3', 'n4'], 3)
  const n2 = cluster.replica('n2')
  while (n2.core.state.primary === null) {
    for (const replica of cluster.up) replica.tick()
    while (cluster.flights.length > 0 && n2.core.state.primary === null)
      cluster.deliverOne(cluster.flights[0]!)
  }
  // Its NEW-VIEW takes some ticks to arrive.
  n2.tick(12)
  isLost = false
  cluster.pass(60)
  expect(twice).toEqual([])
  expect(n2.core.state.view).toBe(1)
  for (const one of asked) expect(cluster.timesExecuted(one)).toBe(1)
})

it('a repeated request does not count as proposed because a new view agrees on its old index again', () => {
  const cluster = new PbftCluster(4, TICKS)
  cluster.meet()
  const [request] = cluster.ask(['n1'])
  cluster.settle()
  cluster.replica('n1').crash()
  cluster.ask(['n2', 'n3', 'n4'])
  cluster.pass(45)
  // The client has no answer, and sends its request to n3 once more.
  cluster.replica('n3').step({ type: 'Propose', requests: [request!] })
  cluster.settle()
  cluster.pass(300)
  for (const { core } of cluster.up) expect(core.state).toMatchObject({ view: 1, active: true })
})
