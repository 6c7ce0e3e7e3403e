/** Batches after a snapshot stay in memory, so large ones make the next snapshot due earlier. */
import { expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

/** The size of six small requests, one at each index. A checkpoint is taken every 4 indices. */
const SNAPSHOT_BYTES = 3_400

const snapshots = (cluster: PbftCluster) =>
  cluster.replicas.map(({ core }) => core.state.snapshot?.index ?? 0)

function ask(cluster: PbftCluster, times: number): void {
  for (let i = 0; i < times; i++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
}

it('all replicas take a snapshot at the first checkpoint after so many bytes', {
  tags: 'slow',
}, () => {
  const limits = { snapshotBytes: SNAPSHOT_BYTES, keepBytes: SNAPSHOT_BYTES / 4 }
  const cluster = new PbftCluster(4, { snapshotIndices: 1_000, ...limits })
  ask(cluster, 7)
  expect(snapshots(cluster)).toEqual([0, 0, 0, 0])
  ask(cluster, 1)
  expect(snapshots(cluster)).toEqual([8, 8, 8, 8])
  ask(cluster, 32)
  expect(snapshots(cluster)).toEqual([40, 40, 40, 40])
  for (const { core } of cluster.replicas) expect(core.state.slots.size).toBeLessThanOrEqual(12)
  const few = new PbftCluster(4, { snapshotIndices: 1_000 })
  ask(few, 40)
  expect(snapshots(few)).toEqual([0, 0, 0, 0])
})

it('a replica that restarts or fetches a state continues counting like the others', () => {
  const cluster = new PbftCluster(4, { snapshotIndices: 1_000, snapshotBytes: SNAPSHOT_BYTES })
  ask(cluster, 11)
  cluster.replica('n2').crash()
  cluster.replica('n2').start()
  cluster.pass(20)
  ask(cluster, 5)
  expect(snapshots(cluster)).toEqual([16, 16, 16, 16])
  cluster.isolate('n3')
  ask(cluster, 40)
  expect(snapshots(cluster)).toEqual([56, 56, 16, 56])
  cluster.heal()
  cluster.pass(80)
  expect(cluster.replica('n3').core.state.lastExecuted).toBeGreaterThanOrEqual(56)
  ask(cluster, 16)
  expect(new Set(snapshots(cluster)).size).toBe(1)
  expect(snapshots(cluster)[0]).toBeGreaterThanOrEqual(64)
})
