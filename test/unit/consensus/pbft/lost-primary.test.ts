/** Closed connections end a view only if Q replicas report them. */
import { expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

const TICKS = { requestTicks: 50, viewChangeTicks: 100, viewChangeTicksMax: 800, statusTicks: 10 }

function running(n: number): PbftCluster {
  const cluster = new PbftCluster(n, TICKS)
  cluster.meet()
  return cluster
}

function close(cluster: PbftCluster, from: string, at: readonly string[]): void {
  for (const replica of at.map((id) => cluster.replica(id)))
    replica.step({ type: 'Tick', now: replica.now, nextDeadline: null, disconnected: [from] })
  cluster.settle()
}

const viewsOf = (cluster: PbftCluster) => [
  ...new Set(cluster.up.map(({ core }) => core.state.view)),
]

it.each([4, 7])(
  '%i replicas execute a waiting request without a timeout when the primary crashes',
  (n) => {
    const cluster = running(n)
    cluster.replica('n1').crash()
    const [request] = cluster.ask(['n3'])
    close(cluster, 'n1', cluster.ids.slice(1))
    expect(viewsOf(cluster)).toEqual([1])
    expect(cluster.timesExecuted(request!)).toBe(1)
  },
)

it.each([
  [4, ['n2'], ['n4']],
  [7, ['n2', 'n3'], ['n6', 'n7']],
])('f faulty replicas of %i and f broken links make nobody leave the view', (n, broken, faulty) => {
  const cluster = running(n)
  cluster.tamper = (flight) => {
    const { from, to, message } = flight
    if (from === 'n1' && broken.includes(to)) return []
    const isFalse = faulty.includes(from) && message.type === 'Status'
    return [isFalse ? { ...flight, message: { ...message, hasLostPrimary: true } } : flight]
  }
  close(cluster, 'n1', broken)
  cluster.pass(30)
  expect(viewsOf(cluster)).toEqual([0])
})

it('a backup that hears the primary again withdraws its report', () => {
  const cluster = running(4)
  for (const id of ['n2', 'n3', 'n4']) {
    close(cluster, 'n1', [id])
    cluster.pass(TICKS.statusTicks)
  }
  expect(viewsOf(cluster)).toEqual([0])
})

it('closed connections end one view in a request timeout at most', () => {
  const cluster = running(4)
  close(cluster, 'n1', ['n2', 'n3', 'n4'])
  close(cluster, 'n2', ['n1', 'n3', 'n4'])
  cluster.pass(TICKS.requestTicks)
  expect(viewsOf(cluster)).toEqual([1])
  close(cluster, 'n2', ['n1', 'n3', 'n4'])
  expect(viewsOf(cluster)).toEqual([2])
})
