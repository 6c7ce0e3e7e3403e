/** A replica whose disk lost records. */
import { expect, it } from 'vitest'
import { pbft } from '../../../../src/consensus/pbft/index.js'
import { primary } from '../../../../src/consensus/pbft/state.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

/** Restarts a replica with a log that has lost records, including all of the given type. */
function damage(cluster: PbftCluster, id: string, lostType?: string): void {
  const replica = cluster.replica(id)
  replica.crash()
  replica.rewrite([...replica.records.filter(({ type }) => type !== lostType), { type: 'Lost' }])
  replica.start()
  cluster.meet()
}

it('a primary with a damaged log neither proposes nor votes, not even repeatedly', () => {
  const cluster = new PbftCluster(4)
  // n4 prepares nothing, so an intact primary would send it the proposal again.
  cluster.tamper = (flight) =>
    flight.message.type === 'Commit' || flight.from === 'n4' ? [] : [flight]
  cluster.ask(['n1'])
  cluster.settle()
  const n1 = cluster.replica('n1')
  expect(n1.core.state.slots.get(1)?.committedIn).toBe(0)
  n1.crash()
  n1.rewrite([...n1.records, { type: 'Lost' }])
  n1.start()
  cluster.flights = []
  const told = status()
  n1.step({ type: 'Receive', from: 'n4', message: told })
  expect(cluster.flights.filter(({ from }) => from === 'n1')).toEqual([])
})

it("a primary with a damaged log passes a peer's request on to the others, not to itself", () => {
  const cluster = new PbftCluster(4)
  const n1 = cluster.replica('n1')
  damage(cluster, 'n1')
  const receivers = new Set<string>()
  cluster.tamper = (flight) => {
    if (flight.from === 'n1' && flight.message.type === 'Forward') receivers.add(flight.to)
    return [flight]
  }
  const message = { type: 'Forward', requests: [cluster.request()] } as const
  n1.step({ type: 'Receive', from: 'n4', message })
  cluster.pass(100)
  expect([...receivers]).toEqual(['n2', 'n3', 'n4'])
  expect(n1.core.state.waiting.size).toBe(0)
})

it.each([
  [
    'a new epoch',
    () => {
      const cluster = new PbftCluster(5)
      damage(cluster, 'n1')
      const requests = [cluster.resize('remove', 'n5', 1)]
      for (const replica of cluster.up) replica.step({ type: 'Propose', requests })
      for (let tick = 0; tick < 100 && cluster.replica('n1').core.state.epoch === 0; tick++)
        cluster.pass(1)
      return { cluster, id: 'n1' }
    },
  ],
  [
    'its own lost NEW-VIEW',
    () => {
      const cluster = new PbftCluster(4)
      cluster.meet()
      cluster.replica('n1').step({ type: 'TransferLeadership', to: null })
      cluster.pass(20)
      damage(cluster, 'n2', 'NewViewAccepted')
      cluster.pass(30)
      return { cluster, id: 'n2' }
    },
  ],
])('a damaged replica that is primary by %s broadcasts its requests in that view', (_, setUp) => {
  const { cluster, id } = setUp()
  const { state } = cluster.replica(id).core
  expect([state.active, primary(state)]).toEqual([true, id])
  const { view } = state
  const receivers = new Set<string>()
  cluster.onSent = ({ from, to, message }) => {
    if (from === id && message.type === 'Forward' && state.view === view) receivers.add(to)
  }
  cluster.replica(id).step({ type: 'Propose', requests: [cluster.request()], forward: true })
  cluster.pass(100)
  expect(receivers.size).toBe(3)
  expect(state.waiting.size).toBe(0)
})

it('a replica that lost a NEW-VIEW is not active in that view', () => {
  const cluster = new PbftCluster(4)
  cluster.isolate('n1')
  const others = ['n2', 'n3', 'n4']
  cluster.ask(others)
  cluster.pass(40)
  cluster.ask(others)
  cluster.settle()
  const n3 = cluster.replica('n3')
  expect(n3.core.state).toMatchObject({ view: 1, active: true })
  const executed = n3.core.state.lastExecuted
  n3.crash()
  const ofNewViews = ['ViewChangeSaid', 'NewViewAccepted']
  const older = n3.records.filter(({ type }) => !ofNewViews.includes(type))
  n3.rewrite([...older, { type: 'Lost' }])
  n3.start()
  expect(n3.core.state).toMatchObject({ view: 0, mute: true })
  // The cluster checks the replica's rules after each step.
  cluster.heal()
  cluster.pass(40)
  expect(n3.core.state).toMatchObject({ view: 1, mute: true })
  expect(n3.core.state.lastExecuted).toBeGreaterThanOrEqual(executed)
})

it('a damaged log without a configuration gives an inactive replica', () => {
  const self = { id: 'n1', seed: 1, incarnation: 1 }
  const start = () => pbft.recover([{ type: 'Lost' }], self, new PbftCluster(4).optionsOf('n1'))
  expect(start).toThrow('the log is damaged and does not tell who the members are')
})

it('a replica that lost the end of an epoch uses nothing of the next one until it has the proof', () => {
  const cluster = new PbftCluster(4)
  cluster.meet()
  const requests = [cluster.keyChange('n2', 1)]
  for (const replica of cluster.up) replica.step({ type: 'Propose', requests })
  cluster.pass(6)
  cluster.ask(['n3'])
  cluster.settle()
  const n3 = cluster.replica('n3')
  expect(n3.core.state).toMatchObject({ epoch: 1, lastExecuted: 2 })
  n3.crash()
  n3.rewrite(
    n3.records.map((record) =>
      record.type === 'Stable' && record.end !== undefined ? { type: 'Lost' } : record,
    ),
  )
  n3.start()
  expect(n3.core.state).toMatchObject({ epoch: 0, view: 0, mute: true })
  expect(n3.core.state.slots.get(2)?.prepared ?? null).toBeNull()
  cluster.pass(40)
  expect(n3.core.state).toMatchObject({ epoch: 1, view: 1_000_000, mute: true, lastExecuted: 2 })
})
