import { describe, expect, it } from 'vitest'
import { LATE_MS_MAX } from '../../../../src/consensus/time-bounds.js'
import {
  PbftCluster,
  type PbftFlight,
  type PbftTestOptions,
  TICK_MS,
} from '../../../support/pbft-cluster.js'

function met(n = 4, options: PbftTestOptions = {}): PbftCluster {
  const cluster = new PbftCluster(n, options)
  for (const replica of cluster.up) replica.now = 1_000_000
  cluster.pass(50)
  return cluster
}

function setClocks(cluster: PbftCluster, ids: readonly string[], byMs: number): void {
  for (const id of ids) cluster.replica(id).now += byMs
  cluster.pass(1)
}

const executed = (cluster: PbftCluster) => cluster.up.map(({ core }) => core.state.lastExecuted)

describe('a proposal with a time in the past', () => {
  it.each([
    [LATE_MS_MAX, 1],
    [LATE_MS_MAX + 1, 0],
  ])('has a bound that no timeout widens: %i ms', (ms, index) => {
    const cluster = met()
    for (const { core } of cluster.up) core.state.requestTicks = 800
    setClocks(cluster, ['n1'], -ms)
    cluster.ask()
    cluster.settle()
    expect(executed(cluster)).toEqual([index, index, index, index])
  })

  it.each([
    [4, ['n1']],
    [7, ['n1', 'n7']],
  ])('is ordered by the next primary, although f of %i replicas support it', (n, faulty) => {
    const cluster = met(n)
    setClocks(cluster, faulty, -60_000)
    const { now, core } = cluster.replica('n3')
    cluster.ask()
    cluster.pass(30)
    expect(core.state).toMatchObject({ view: 1, lastExecuted: 1 })
    expect(core.state.agreedTime).toBeGreaterThan(now)
  })

  it('gets the vote of a backup that has stalled, once another has prepared it', () => {
    const cluster = met()
    cluster.replica('n4').crash()
    setClocks(cluster, ['n2'], 60_000)
    cluster.ask()
    cluster.settle()
    expect(cluster.replica('n2').notes).toContain('pre-prepare-late')
    expect(executed(cluster)).toEqual([1, 1, 1])
  })

  it('is ordered anew after all machines have stalled', () => {
    const cluster = met(4, { requestTicks: 50, viewChangeTicksMax: 800 })
    cluster.ask(['n1'])
    setClocks(cluster, cluster.ids, 60_000)
    expect(executed(cluster)).toEqual([0, 0, 0, 0])
    // The next primary expects slow links, and sets the time ahead.
    cluster.pass(LATE_MS_MAX / TICK_MS)
    expect(cluster.replica('n3').notes).toContain('pre-prepare-parked')
    expect(cluster.replica('n3').core.state.view).toBe(1)
    expect(executed(cluster)).toEqual([1, 1, 1, 1])
  })

  it.each([[[]], [['n4']]])('ends its view without a timeout, with %j down', (down) => {
    const cluster = met(4, { requestTicks: 30, statusTicks: 20 })
    for (const id of down) cluster.replica(id).crash()
    cluster.pass(130)
    cluster.ask()
    for (const replica of cluster.up) {
      replica.now += 3_000
      replica.tick()
    }
    cluster.pass(4)
    for (const { core } of cluster.up)
      expect(core.state).toMatchObject({ view: 1, active: true, requestTicks: 60 })
  })

  it('keeps its view while the vote of a backup that had it in time is under way', () => {
    const cluster = met(4, { requestTicks: 30 })
    setClocks(cluster, ['n2', 'n3'], 3_000)
    cluster.tamper = (one) => (one.message.type === 'Prepare' ? [] : [one])
    cluster.ask()
    cluster.settle()
    setClocks(cluster, ['n1', 'n4'], 3_000)
    cluster.pass(10)
    cluster.tamper = (one) => [one]
    cluster.pass(10)
    expect(cluster.replica('n1').core.state).toMatchObject({ view: 0, lastExecuted: 1 })
  })

  it('keeps its time when a view change carries it over', () => {
    const cluster = met()
    const { now, core } = cluster.replica('n3')
    cluster.tamper = (one) => (one.message.type === 'Commit' && one.message.view === 0 ? [] : [one])
    cluster.ask()
    cluster.settle()
    setClocks(cluster, cluster.ids, 60_000)
    cluster.pass(30)
    expect(core.state).toMatchObject({ view: 1, lastExecuted: 1, agreedTime: now })
  })
})

describe('on links that are slower than the bound', () => {
  /** As on an overloaded host, which drops most ticks. */
  const tickMs = 500
  const TIMEOUT_TICKS = 32

  /** `order` returns how many ticks a request has taken. */
  function slowCluster() {
    const timeouts = { requestTicks: TIMEOUT_TICKS, viewChangeTicks: TIMEOUT_TICKS }
    const cluster = met(4, { ...timeouts, viewChangeTicksMax: TIMEOUT_TICKS })
    const { state } = cluster.replica('n4').core
    const links = { ticks: 6 }
    const due: PbftFlight[][] = []
    cluster.tamper = (flight) => {
      due[links.ticks - 1] = [...(due[links.ticks - 1] ?? []), flight]
      return []
    }
    const order = () => {
      const [request] = cluster.ask()
      for (let ticks = 1; ticks < 10 * TIMEOUT_TICKS; ticks++) {
        cluster.flights.push(...(due.shift() ?? []))
        setClocks(cluster, cluster.ids, tickMs - TICK_MS)
        if (cluster.timesExecuted(request!) > 0) return ticks
      }
      throw new Error('the request is not executed')
    }
    return { state, links, order }
  }

  it('one view change is enough, and the primary then learns the delay', () => {
    const { state, links, order } = slowCluster()
    const ticks = Array.from({ length: 6 }, order)
    expect([state.view, ticks.at(-1)]).toEqual([1, 3 * links.ticks])
    links.ticks = 1
    expect([Array.from({ length: 4 }, order).at(-1), state.view]).toEqual([3, 1])
  })

  it('a slow batch costs the next one no view change', () => {
    const cluster = met()
    cluster.replica('n1').core.state.delayMs = 5_000
    cluster.ask()
    cluster.settle()
    expect(executed(cluster)).toEqual([1, 1, 1, 1])
  })

  it('a false time holds up the next primary by less than the bound', () => {
    const cluster = met(4, { requestTicks: 800, viewChangeTicksMax: 800 })
    setClocks(cluster, ['n1'], -60_000)
    for (let i = 0; i < 3; i++) cluster.ask()
    cluster.settle()
    cluster.replica('n1').step({ type: 'TransferLeadership', to: 'n2' })
    cluster.pass(LATE_MS_MAX / TICK_MS)
    expect(cluster.replica('n3').core.state).toMatchObject({ view: 1, lastExecuted: 1 })
  })

  it('large batches get their time only when those before them have arrived', () => {
    const cluster = met()
    const command = new Uint8Array(1024 * 1024)
    const requests = Array.from({ length: 4 }, () => ({ ...cluster.request(), command }))
    const primary = cluster.replica('n1')
    primary.step({ type: 'Propose', requests })
    expect(primary.core.state.primary?.lastProposed).toBe(1)
    cluster.settle()
    expect(executed(cluster)).toEqual([4, 4, 4, 4])
  })
})
