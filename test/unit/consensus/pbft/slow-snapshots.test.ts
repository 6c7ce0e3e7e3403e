import { expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

it('replicas that are too slow for each snapshot still write files of the same indices', {
  tags: 'slow',
}, () => {
  const cluster = new PbftCluster(4, { snapshotIndices: 4 })
  const written = cluster.replicas.map((replica, at) => {
    const indices: number[] = []
    const step = replica.step.bind(replica)
    let writing: Extract<Parameters<typeof step>[0], { type: 'SnapshotTaken' }> | null = null
    replica.step = (input) => {
      if (input.type === 'SnapshotTaken') writing = input
      const effects = input.type === 'SnapshotTaken' ? [] : step(input)
      const file = writing
      if (file === null || replica.core.state.lastExecuted < file.snapshot.index + 9 + 4 * at)
        return effects
      writing = null
      indices.push(file.snapshot.index)
      return step(file)
    }
    return indices
  })
  for (let index = 0; index < 90; index++) {
    cluster.ask(['n1'])
    cluster.settle()
  }
  expect(written[0]!.filter((index) => written.every((all) => all.includes(index)))).toEqual([
    4, 32, 64,
  ])
})
