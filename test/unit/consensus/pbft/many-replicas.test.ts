/** A larger cluster than recommended, with the smaller window that its message sizes allow. */
import { expect, it } from 'vitest'
import { checkpointIntervalOf } from '../../../../src/consensus/pbft/options.js'
import { PbftCluster } from '../../../support/pbft-cluster.js'

it('a cluster of 19 tolerates the failure of 6, its primary first', { tags: 'slow' }, () => {
  const checkpointInterval = checkpointIntervalOf(19)
  const cluster = new PbftCluster(19, {
    ...{ checkpointInterval, windowIndices: 2 * checkpointInterval, snapshotIndices: 1_000 },
  })
  const [before] = cluster.ask(['n1'])
  cluster.settle()
  expect(cluster.timesExecuted(before!)).toBe(1)
  for (const { id } of cluster.replicas.slice(0, 6)) cluster.replica(id).crash()
  const [after] = cluster.ask(cluster.up.map(({ id }) => id))
  cluster.pass(60)
  expect(cluster.timesExecuted(after!)).toBe(1)
  for (const { core } of cluster.up) expect(core.state.lastExecuted).toBeGreaterThanOrEqual(2)
})
