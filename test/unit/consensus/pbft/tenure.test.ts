/** A slow primary that never causes a timeout. */
import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../../src/consensus/ids.js'
import { PbftCluster, type PbftFlight } from '../../../support/pbft-cluster.js'

const OPTIONS = { requestTicks: 10, trialTicks: 12, tenureTicks: 60 }
/** Just below the timeout of 10 ticks. */
const DELAY = 6

/** Clients that send their next request when they have the answer. */
class Busy {
  readonly cluster = new PbftCluster(4, OPTIONS)
  /** For each replica, the number of ticks in which it was the primary. */
  readonly ticks = new Map<NodeId, number>()
  clients = 8
  /** This primary delays each proposal as long as it can. */
  slow: NodeId | null = null
  #held: { readonly due: number; readonly flight: PbftFlight }[] = []
  #now = 0

  constructor() {
    this.cluster.tamper = (flight) => {
      if (flight.from !== this.slow || flight.message.type !== 'PrePrepare') return [flight]
      this.#held.push({ due: this.#now + DELAY, flight })
      return []
    }
  }

  run(ticks: number): void {
    for (let i = 0; i < ticks; i++) this.#tick()
  }

  #tick(): void {
    const { cluster } = this
    this.#now++
    const { view } = cluster.up.at(-1)!.core.state
    const primary = cluster.ids[view % 4]!
    const waiting = Math.max(...cluster.up.map(({ core }) => core.state.waiting.size))
    if (waiting < this.clients) cluster.ask([primary], this.clients - waiting)
    cluster.flights.push(
      ...this.#held.filter(({ due }) => due <= this.#now).map(({ flight }) => flight),
    )
    this.#held = this.#held.filter(({ due }) => due > this.#now)
    cluster.pass(1)
    this.ticks.set(primary, (this.ticks.get(primary) ?? 0) + 1)
  }
}

describe('a primary', () => {
  const tenures = ({ ticks }: Busy) => ['n1', 'n2', 'n3', 'n4'].map((id) => ticks.get(id) ?? 0)

  it('27: that is always just in time is replaced, after one trial each time', {
    tags: 'slow',
  }, () => {
    const busy = new Busy()
    busy.slow = 'n1'
    busy.run(10)
    expect(tenures(busy)).toEqual([10, 0, 0, 0])
    busy.run(440)
    // One round of trials, and two rounds in which the others had full tenures.
    const [slow, ...others] = tenures(busy)
    expect(slow).toBeLessThan(60)
    for (const ticks of others) expect(ticks).toBeGreaterThan(110)
  })

  it('keeps its whole tenure in a healthy cluster, and continues in an idle one', {
    tags: 'slow',
  }, () => {
    const busy = new Busy()
    // The first two have one trial each, since there is nothing to compare them with.
    busy.run(24 + 250)
    const expected = [72, 72, 60, 60]
    for (const [i, ticks] of tenures(busy).entries())
      expect(Math.abs(ticks - expected[i]!)).toBeLessThan(12)
    const { view } = busy.cluster.replica('n1').core.state
    busy.clients = 0
    busy.run(100)
    expect(busy.cluster.replica('n1').core.state.view).toBe(view)
  })

  it('has one trial only after restarts have erased the rates, whatever the view', () => {
    const busy = new Busy()
    busy.run(30)
    for (const { core } of busy.cluster.replicas) core.state.rates.clear()
    const { state } = busy.cluster.replica('n1').core
    expect(state.view).toBe(2)
    busy.run(12)
    expect(state.view).toBe(3)
  })

  it('is followed by a reachable replica without a timeout', { tags: 'slow' }, () => {
    const busy = new Busy()
    busy.cluster.replica('n2').crash()
    busy.run(70)
    expect(busy.cluster.replica('n1').core.state.view).toBe(3)
    busy.run(100)
    expect(busy.cluster.replica('n1').core.state.view).toBe(6)
    expect(busy.cluster.replica('n1').notes.join()).not.toContain('timed-out')
  })

  it('is compared again when there is less load: some short tenures, then long ones', {
    tags: 'slow',
  }, () => {
    const busy = new Busy()
    busy.run(298)
    const before = busy.cluster.replica('n1').core.state.view
    busy.clients = 2
    busy.run(90)
    const { view } = busy.cluster.replica('n1').core.state
    expect(view).toBeGreaterThan(before + 2)
    busy.run(120)
    expect(busy.cluster.replica('n1').core.state.view).toBeLessThanOrEqual(view + 2)
  })

  it('27: that fills its batches with old requests is judged by the new ones', () => {
    const { cluster } = new Busy()
    const [old] = cluster.ask(['n1'])
    cluster.settle()
    const { core } = cluster.replica('n2')
    expect(core.state.tenure.requests).toBe(1)
    // A repeated request gets another index.
    for (let i = 0; i < 5; i++) {
      cluster.replica('n1').step({ type: 'Propose', requests: [old!] })
      cluster.settle()
    }
    expect(cluster.timesExecuted(old!)).toBe(6)
    expect(core.state.tenure.requests).toBe(1)
  })

  it('is left by all or by none: two replicas that find its tenure over stay with it', {
    tags: 'slow',
  }, () => {
    const busy = new Busy()
    busy.run(70)
    const { view } = busy.cluster.replica('n1').core.state
    for (const id of ['n1', 'n2']) busy.cluster.replica(id).core.state.tenure.elapsed = 59
    busy.run(8)
    const found = busy.cluster.replicas.filter(({ core }) => core.state.tenure.isOver)
    expect(found.map(({ id }) => id)).toEqual(['n1', 'n2'])
    for (const { core } of busy.cluster.replicas)
      expect([core.state.view, core.state.active]).toEqual([view, true])
  })

  it('is left by all once the first has waited a tenth of a trial for a checkpoint', () => {
    const cluster = new PbftCluster(4, {
      ...OPTIONS,
      trialTicks: 1_000,
      checkpointInterval: 32,
      windowIndices: 64,
      snapshotIndices: 64,
    })
    cluster.replica('n2').crash()
    for (let index = 0; index < 20; index++) {
      cluster.ask(['n1'])
      cluster.pass(2)
    }
    for (const { core } of cluster.up) core.state.tenure.isOver = true
    const views = () => cluster.up.map(({ core }) => core.state.view)
    cluster.pass(8)
    expect(views()).toEqual([0, 0, 0])
    cluster.replica('n1').core.state.tenure.overElapsed = 100
    cluster.pass(8)
    expect(views()).toEqual([2, 2, 2])
  })

  it('is not followed by a replica that may not sign, or is behind', () => {
    const busy = new Busy()
    busy.cluster.replica('n2').core.state.mute = true
    busy.run(20)
    expect(busy.cluster.replica('n1').core.state.view).toBe(2)
  })

  it('is not credited with the log that a restart replays', () => {
    const busy = new Busy()
    busy.run(10)
    const n3 = busy.cluster.replica('n3')
    n3.crash()
    n3.start()
    expect(n3.core.state.lastExecuted).toBeGreaterThan(5)
    expect(n3.core.state.tenure).toMatchObject({ elapsed: 0, requests: 0 })
  })
})

describe('a replica that has left its view alone', () => {
  const idle = () => new PbftCluster(4, { tenureTicks: 200 })
  const views = ({ up }: PbftCluster) =>
    up.map(({ core: { state } }) => (state.active ? state.view : `asks for ${state.view}`))
  const leave = (cluster: PbftCluster) => {
    cluster.replica('n4').core.state.primarySuspected = true
    cluster.pass(30)
  }

  it('is followed by an idle cluster, but once in a tenure at most', () => {
    const cluster = idle()
    leave(cluster)
    expect(views(cluster)).toEqual([1, 1, 1, 1])
    leave(cluster)
    cluster.pass(150)
    expect(views(cluster)).toEqual([1, 1, 1, 'asks for 2'])
    cluster.pass(50)
    expect(views(cluster)).toEqual([2, 2, 2, 2])
    cluster.pass(250)
    expect(views(cluster)).toEqual([2, 2, 2, 2])
  })

  it('is followed at any time if the view has no quorum without it', () => {
    const cluster = idle()
    leave(cluster)
    leave(cluster)
    cluster.replica('n1').crash()
    cluster.pass(40)
    expect(views(cluster)).toEqual([2, 2, 2])
  })

  it('does not choose the next view', () => {
    const cluster = idle()
    cluster.replica('n4').core.state.view = 2
    leave(cluster)
    expect(views(cluster)).toEqual([1, 1, 1, 'asks for 3'])
  })
})
