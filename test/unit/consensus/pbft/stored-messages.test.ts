/** Which messages of others a replica stores. Attack numbers are those of test/mutants/README.md. */
import { expect, it } from 'vitest'
import { batchDigest } from '../../../../src/consensus/pbft/encoding.js'
import type { Checkpoint, Proposed } from '../../../../src/consensus/pbft/messages.js'
import { fakeKeys } from '../../../../src/sim/fake-suite.js'
import { CLUSTER_ID, PbftCluster, signed } from '../../../support/pbft-cluster.js'

/** No snapshot is written, so the log is not deleted. */
const NO_FILES = { snapshotIndices: 10_000 }

function askOften(cluster: PbftCluster, times: number): void {
  for (let i = 0; i < times; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
}

it('25: keeps the newest of the certificates that it is shown', { tags: 'slow' }, () => {
  const cluster = new PbftCluster(4, NO_FILES)
  cluster.isolate('n4')
  const all: (readonly Checkpoint[])[] = []
  for (let i = 0; i < 100; i++) {
    askOften(cluster, 1)
    const { checkpoints } = cluster.replica('n1').core.state.stable
    if (checkpoints.length > 0 && all.at(-1) !== checkpoints) all.push(checkpoints)
  }
  expect(all.length).toBeGreaterThan(20)
  const n4 = cluster.replica('n4')
  for (const order of [all, all.toReversed()]) {
    for (const checkpoints of order)
      n4.step({ type: 'Receive', from: 'n3', message: { type: 'StableCheckpoint', checkpoints } })
    expect([...n4.core.state.checkpoints.keys()]).toEqual([100])
  }
})

it('29: drops the batches of a faulty primary once the index is stable', () => {
  const cluster = new PbftCluster(4, NO_FILES)
  const kept = () => {
    const { slots, stable } = cluster.replica('n2').core.state
    const over = [...slots.values()].filter(({ index }) => index <= stable.index)
    return over.map(({ batches }) => batches.size)
  }
  // n1 sends each backup other batches for all but the first index of its view, so that none is ever prepared.
  for (const [i, to] of ['n2', 'n3', 'n4'].entries())
    for (let index = 2; index <= 8; index++) {
      const command = Uint8Array.of(i, index)
      const batch = { time: 1, requests: [{ session: 9, seq: index, ackedThrough: 0, command }] }
      const digest = batchDigest(fakeKeys('').digest, CLUSTER_ID, batch)
      const slot = { type: 'Proposed', sender: 'n1', view: 0, index, digest } as const
      cluster.launch('n1', to, { type: 'PrePrepare', proposed: signed<Proposed>(slot), batch })
    }
  cluster.settle()
  cluster.replica('n1').crash()
  cluster.ask(['n2', 'n3', 'n4'])
  cluster.pass(60)
  for (let i = 0; i < 10; i++) {
    cluster.ask(['n2', 'n3', 'n4'])
    cluster.pass(10)
  }
  expect(kept().length).toBeGreaterThanOrEqual(8)
  expect(Math.max(...kept())).toBe(1)
  // A restart reads them again, and executes the stable ones once more.
  cluster.replica('n2').crash()
  cluster.replica('n2').start()
  cluster.pass(20)
  expect(cluster.replica('n2').core.state.lastExecuted).toBeGreaterThanOrEqual(8)
  expect(Math.max(...kept())).toBe(1)
})

it('29: rejects batches that are too large, and parks at most what fits one log record', {
  tags: 'slow',
}, () => {
  const propose = (cluster: PbftCluster, requests: number, at: { index: number; time: number }) => {
    const command = new Uint8Array(1_400_000)
    const asked = Array.from({ length: requests }, (_, i) => ({
      ...{ session: at.index, seq: i + 1, ackedThrough: 0, command },
    }))
    const batch = { time: at.time, requests: asked }
    const digest = batchDigest(fakeKeys('').digest, CLUSTER_ID, batch)
    const slot = { type: 'Proposed', sender: 'n1', view: 0, index: at.index, digest } as const
    const message = { type: 'PrePrepare', proposed: signed<Proposed>(slot), batch } as const
    cluster.replica('n2').step({ type: 'Receive', from: 'n1', message })
    return cluster.replica('n2').core.state
  }
  const one = propose(new PbftCluster(4), 1, { index: 1, time: 1 })
  expect([one.slots.get(1)?.proposed?.index, one.primarySuspected]).toEqual([1, false])
  const two = propose(new PbftCluster(4), 2, { index: 1, time: 1 })
  expect([two.slots.get(1)?.proposed, two.primarySuspected]).toEqual([null, true])
  const cluster = new PbftCluster(4, { checkpointInterval: 32, windowIndices: 64 })
  for (let index = 1; index <= 64; index++) propose(cluster, 1, { index, time: 10 ** 12 })
  expect(cluster.replica('n2').core.state.parked).toHaveLength(23)
})

it('29: does not check parked proposals again at each tick', () => {
  const { core } = new PbftCluster(4).replica('n2')
  let looked = 0
  // Executed long ago: the faulty replica needs no client to fill a window with them.
  const old = {
    ...{ session: 1, ackedThrough: 0, command: Uint8Array.of(1) },
    get seq() {
      looked++
      return 1
    },
  }
  for (let index = 1; index <= 8; index++) {
    const batch = { time: 10 ** 12 + index, requests: [old] }
    const digest = batchDigest(fakeKeys('').digest, CLUSTER_ID, batch)
    const slot = { type: 'Proposed', sender: 'n1', view: 0, index, digest } as const
    const message = { type: 'PrePrepare', proposed: signed<Proposed>(slot), batch } as const
    core.step({ type: 'Receive', from: 'n1', message })
  }
  expect(core.state.parked).toHaveLength(8)
  looked = 0
  for (let i = 1; i <= 10; i++) core.step({ type: 'Tick', now: 20 * i, nextDeadline: null })
  expect(looked).toBe(0)
  core.step({ type: 'Tick', now: 10 ** 12, nextDeadline: null })
  expect(core.state.parked).toHaveLength(0)
  expect(core.state.slots.get(8)?.preparedIn).toBe(0)
})

it('29: reads a batch that is requested endlessly only as often as it sends it', () => {
  const cluster = new PbftCluster(4)
  cluster.ask(['n1'])
  cluster.settle()
  const n1 = cluster.replica('n1')
  const slot = n1.core.state.slots.get(1)!
  const digest = slot.committed![0]!.digest
  const packed = slot.batches.get(digest)
  let read = 0
  slot.batches.get = () => {
    read++
    return packed
  }
  for (let i = 0; i < 1_000; i++)
    n1.core.step({ type: 'Receive', from: 'n4', message: { type: 'FetchBatch', index: 1, digest } })
  expect(read).toBeLessThanOrEqual(64)
})
