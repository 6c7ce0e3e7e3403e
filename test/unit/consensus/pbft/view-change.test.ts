import { describe, expect, it } from 'vitest'
import type { ViewChange } from '../../../../src/consensus/pbft/messages.js'
import { PbftCluster, signed } from '../../../support/pbft-cluster.js'

describe('view changes (TOCS 2002 §4.4)', () => {
  it('a silent primary is replaced, and requests are executed once', () => {
    const cluster = new PbftCluster(4)
    cluster.replica('n1').crash()
    const [request] = cluster.ask(['n2', 'n3', 'n4'])
    cluster.pass(40)
    expect(cluster.timesExecuted(request!)).toBe(1)
    for (const { core } of cluster.up) {
      expect(core.state.view).toBe(1)
      expect(core.state.active).toBe(true)
    }
    cluster.replica('n1').start()
    cluster.pass(20)
    expect(cluster.replica('n1').core.state.view).toBe(1)
    expect(cluster.replica('n1').core.state.lastExecuted).toBe(1)
  })

  it('f consecutive primaries may be silent', () => {
    const cluster = new PbftCluster(7)
    cluster.replica('n1').crash()
    cluster.replica('n2').crash()
    const [request] = cluster.ask(['n3', 'n4', 'n5', 'n6', 'n7'])
    cluster.pass(80)
    expect(cluster.timesExecuted(request!)).toBe(1)
    expect(cluster.replica('n3').core.state.view).toBe(2)
  })

  it('a batch that one replica executed is kept in the next view', () => {
    const cluster = new PbftCluster(4)
    // Only n2 receives commits and executes the batch; the others have only prepared it.
    cluster.tamper = (flight) =>
      flight.message.type === 'Commit' && flight.to !== 'n2' ? [] : [flight]
    const [request] = cluster.ask(['n1'])
    cluster.settle()
    expect(cluster.replica('n2').core.state.lastExecuted).toBe(1)
    expect(cluster.replica('n3').core.state.lastExecuted).toBe(0)
    cluster.replica('n1').crash()
    cluster.isolate('n2')
    // n2 and n1 fail. Two replicas are no quorum, and the one that executed the batch returns.
    cluster.tamper = (flight) => [flight]
    cluster.ask(['n3', 'n4'])
    cluster.pass(30)
    cluster.heal()
    cluster.pass(150)
    expect(cluster.timesExecuted(request!)).toBe(1)
    for (const { core } of cluster.up) expect(core.state.lastExecuted).toBeGreaterThan(0)
  })

  it('an idle cluster does not change views', () => {
    const cluster = new PbftCluster(4)
    cluster.pass(200)
    expect(cluster.replicas.every(({ core }) => core.state.view === 0)).toBe(true)
  })

  it('9: one replica alone causes no view change', () => {
    const cluster = new PbftCluster(4)
    // A tenure has just been cut short (tenure.test.ts).
    for (const { core } of cluster.replicas) core.state.cutPauseTicks = 1_000
    // n4 receives messages, but its own are lost.
    for (const id of ['n1', 'n2', 'n3']) cluster.block('n4', id)
    const [lonely] = cluster.ask(['n4'])
    cluster.pass(60)
    expect(cluster.replica('n4').core.state.view).toBeGreaterThan(0)
    cluster.heal()
    const [other] = cluster.ask(['n1'])
    cluster.pass(60)
    expect(cluster.replica('n1').core.state.view).toBe(0)
    // It no longer votes in the view that it left, but its client is still served.
    expect(cluster.timesExecuted(lonely!)).toBe(1)
    expect(cluster.timesExecuted(other!)).toBe(1)
    expect(cluster.replica('n4').core.state.waiting.size).toBe(0)
  })

  it('all replicas follow a primary that shuts down to the next view without a timeout', () => {
    const cluster = new PbftCluster(4)
    const primary = cluster.replica('n1')
    primary.step({ type: 'TransferLeadership', to: 'n2' })
    cluster.settle()
    for (const { core } of cluster.replicas)
      expect(core.state).toMatchObject({ view: 1, active: true })
    primary.crash()
    const [request] = cluster.ask(['n2', 'n3', 'n4'])
    cluster.settle()
    expect(cluster.timesExecuted(request!)).toBe(1)
  })

  it('a backup that shuts down causes no view change', () => {
    const cluster = new PbftCluster(4)
    cluster.replica('n2').step({ type: 'TransferLeadership', to: 'n3' })
    cluster.settle()
    for (const { core } of cluster.replicas) expect(core.state.view).toBe(0)
  })

  it('replicas do not follow a primary over a view, so it cannot choose its successor', () => {
    const cluster = new PbftCluster(4)
    const shows = { stable: 0, checkpoints: [], prepared: [], sender: 'n1' }
    const skips = signed<ViewChange>({ type: 'ViewChange', view: 2, ...shows })
    for (const id of ['n2', 'n3', 'n4']) cluster.launch('n1', id, skips)
    cluster.settle()
    for (const { core } of cluster.replicas) expect(core.state.view).toBe(0)
  })

  it('9: a replica that missed the NEW-VIEW gets it again', () => {
    const cluster = new PbftCluster(4)
    cluster.replica('n1').crash()
    let lost = 0
    cluster.tamper = (flight) => {
      if (flight.message.type !== 'NewView' || flight.to !== 'n4' || lost > 0) return [flight]
      lost++
      return []
    }
    // Three of four replicas are left: nothing is decided without n4.
    const [request] = cluster.ask(['n2', 'n3', 'n4'])
    cluster.pass(25)
    expect(lost).toBe(1)
    expect(cluster.timesExecuted(request!)).toBe(1)
    expect(cluster.replica('n4').core.state).toMatchObject({ view: 1, active: true })
  })

  it('completes a view change in which all replicas restart', () => {
    const cluster = new PbftCluster(4)
    cluster.replica('n1').crash()
    const [request] = cluster.ask(['n2', 'n3', 'n4'])
    for (const replica of cluster.up) replica.wait(12)
    cluster.flights = []
    for (const replica of cluster.up) {
      replica.crash()
      replica.start()
      expect(replica.core.state.active).toBe(false)
      expect(replica.core.state.view).toBe(1)
    }
    cluster.pass(20)
    cluster.replica('n2').step({ type: 'Propose', requests: [request!] })
    cluster.pass(40)
    expect(cluster.timesExecuted(request!)).toBe(1)
  })

  it('9: three replicas that ask for different views agree on one', () => {
    const cluster = new PbftCluster(4)
    cluster.replica('n1').crash()
    cluster.ask(['n2', 'n3', 'n4'])
    // All three ask for view 1, and n4 receives that. Their other messages are lost.
    for (const replica of cluster.up) replica.wait(10)
    for (const flight of cluster.flights) if (flight.to === 'n4') cluster.deliverOne(flight)
    cluster.flights = []
    cluster.replica('n4').wait(30)
    cluster.flights = []
    const views = cluster.up.map(({ core }) => core.state.view)
    expect(views).toEqual([1, 1, 2])
    // There is no third vote for view 1: n2 and n3 have to time out by themselves.
    cluster.pass(60)
    expect(cluster.up.every(({ core }) => core.state.active)).toBe(true)
    expect(cluster.up.every(({ core }) => core.state.lastExecuted > 0)).toBe(true)
  })

  it('clocks that are set back do not prevent following what was agreed', () => {
    const cluster = new PbftCluster(4)
    for (const replica of cluster.replicas) replica.now += 600_000
    cluster.pass(1)
    const [first] = cluster.ask()
    cluster.pass(5)
    expect(cluster.timesExecuted(first!)).toBe(1)
    for (const replica of cluster.replicas) replica.now -= 600_000
    cluster.pass(1)
    const [second] = cluster.ask()
    cluster.pass(20)
    expect(cluster.timesExecuted(second!)).toBe(1)
    expect(cluster.replica('n2').core.state.view).toBe(0)
  })
})
