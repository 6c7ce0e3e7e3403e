import { describe, expect, it } from 'vitest'
import type { Request } from '../../../../src/consensus/contract.js'
import { awaitedAtBarrier } from '../../../../src/consensus/pbft/change-barrier.js'
import { PbftCluster, withoutArrival } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

/** A cluster that has executed index 1, and whose snapshots take until the test ends them. */
function slowCluster(n = 4): PbftCluster {
  const c = new PbftCluster(n)
  c.meet()
  c.ask()
  c.settle()
  for (const replica of c.replicas) replica.holdSnapshots()
  return c
}

function submit(c: PbftCluster, change: Request): void {
  for (const replica of c.up) replica.step({ type: 'Propose', requests: [change] })
  c.settle()
}

/** The new replica stays down. */
function addFifth(c: PbftCluster): void {
  c.add('n5').crash()
  submit(c, c.resize('add', 'n5', 1))
}

const epochs = (c: PbftCluster) => c.up.map(({ core }) => core.state.epoch)
const executed = (c: PbftCluster) => c.up.map(({ core }) => core.state.lastExecuted)

function subsetsOf(ids: readonly string[]): string[][] {
  return Array.from({ length: 2 ** ids.length }, (_, bits) => ids.filter((_, i) => (bits >> i) & 1))
}

describe('a membership change', () => {
  it('waits for no snapshot if all replicas have arrived, and the new one gets it later', () => {
    const c = slowCluster()
    addFifth(c)
    expect(epochs(c)).toEqual([1, 1, 1, 1])
    for (let i = 0; i < 20; i++) {
      c.ask()
      c.settle()
    }
    expect(executed(c)).toEqual([22, 22, 22, 22])
    for (const replica of c.up) replica.releaseSnapshots()
    const added = c.add('n5')
    c.pass(60)
    expect(added.core.state.lastExecuted).toBe(22)
  })

  it('does not wait for the replica that it replaces', () => {
    const c = slowCluster()
    c.replica('n4').crash()
    submit(c, c.keyChange('n4', 1))
    expect(epochs(c)).toEqual([1, 1, 1])
  })

  it('waits for a snapshot if a replica is missing, and causes no view change', () => {
    const c = slowCluster(5)
    c.replica('n5').crash()
    submit(c, c.resize('remove', 'n5', 1))
    const [request] = c.ask()
    c.pass(40)
    c.replica('n2').releaseSnapshots()
    c.pass(60)
    expect(c.up.map(({ core }) => awaitedAtBarrier(core.state))).toEqual(Array(4).fill(['n5']))
    c.replica('n3').releaseSnapshots()
    c.pass(5)
    expect(c.timesExecuted(request!)).toBe(1)
    expect(c.up.flatMap(({ notes }) => notes)).not.toContain('view-change-started')
  })

  it('waits for a snapshot if a replica runs an earlier release', () => {
    const c = slowCluster()
    c.tamper = (one) => [[one.from, one.to].includes('n4') ? withoutArrival(one) : one]
    addFifth(c)
    c.pass(20)
    expect(executed(c)).toEqual([1, 1, 1, 1])
    for (const replica of c.up) replica.releaseSnapshots()
    c.pass(6)
    expect(epochs(c)).toEqual([1, 1, 1, 1])
  })

  it('waits for a replica until its arrival is on disk', () => {
    const c = slowCluster()
    c.replica('n4').autoSync = false
    addFifth(c)
    // Its own COMMIT now counts, but the certificate needs another sync.
    c.replica('n4').sync()
    c.pass(6)
    expect(awaitedAtBarrier(c.replica('n4').core.state)).toEqual([])
    expect(executed(c)).toEqual([1, 1, 1, 1])
    c.replica('n4').sync()
    c.settle()
    expect(executed(c)).toEqual([2, 2, 2, 2])
  })

  it.each([
    ['f replicas claim to have executed it', 'n3', { executed: 2 }],
    ['a replica has arrived in another epoch', 'n4', { executed: 1, view: 1_000_000 }],
    ['a replica has arrived at an earlier index', 'n4', { executed: 0 }],
  ])('keeps waiting if %s', (_, from, report) => {
    const c = slowCluster()
    c.replica('n4').crash()
    addFifth(c)
    const message = { ...status(report), hasArrived: true } as const
    c.replica('n1').step({ type: 'Receive', from, message })
    expect(executed(c)).toEqual([1, 1, 1])
  })

  it('leads to a view change if too few replicas could commit it', () => {
    const c = slowCluster()
    c.tamper = (one) => (one.message.type === 'Commit' && one.to !== 'n2' ? [] : [one])
    addFifth(c)
    const n2 = c.replica('n2')
    n2.wait(100)
    expect(n2.core.state.view).toBe(0)
    n2.releaseSnapshots()
    c.settle()
    n2.wait(100)
    expect(n2.core.state.view).toBe(1)
  })

  const correct = ['n1', 'n2', 'n4']

  /** The faulty n3 reports its arrival only to `informed`, signs no state, and then falls silent. */
  function endsDespite(informed: string[], failing: string[], restarted: string[]): boolean {
    const c = new PbftCluster(4)
    c.meet()
    c.ask()
    c.settle()
    for (const id of [...failing, 'n3']) c.replica(id).writesSnapshots = false
    c.tamper = (one) => {
      if (one.from !== 'n3') return [one]
      if (one.message.type === 'Checkpoint') return []
      return [informed.includes(one.to) ? one : withoutArrival(one)]
    }
    addFifth(c)
    for (const id of ['n3', ...restarted]) c.replica(id).crash()
    for (const id of restarted) c.replica(id).start()
    for (const replica of c.up) replica.writesSnapshots = true
    for (let i = 0; i < 100 && epochs(c).includes(0); i++) c.pass(1)
    return !epochs(c).includes(0)
  }

  it('takes effect although a faulty replica hides its arrival from one replica', () => {
    expect(endsDespite(['n1', 'n2'], ['n1', 'n2'], [])).toBe(true)
  })

  it('takes effect in each mix of hidden arrivals, failed snapshots and restarts', {
    tags: 'slow',
  }, () => {
    for (const informed of subsetsOf(correct))
      for (const failing of subsetsOf(correct))
        for (const restarted of subsetsOf(correct))
          expect(
            endsDespite(informed, failing, restarted),
            `${informed}; ${failing}; ${restarted}`,
          ).toBe(true)
  })
})
