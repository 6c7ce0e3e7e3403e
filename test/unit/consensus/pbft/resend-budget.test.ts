/** What one peer can make a replica send again. */
import { describe, expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'
import { status } from '../../../support/pbft-statements.js'

describe('a peer that reports old indices', () => {
  const INDICES = 96
  function behind(): PbftCluster {
    const cluster = new PbftCluster(4, { snapshotIndices: 1_000 })
    cluster.replica('n4').crash()
    for (let i = 0; i < INDICES; i++) {
      cluster.ask(['n1'])
      cluster.settle()
    }
    return cluster
  }

  /** Returns the indices of the batches that n2 sends in one tick. */
  function answered(cluster: PbftCluster, reported: readonly number[]): number[] {
    const n2 = cluster.replica('n2')
    n2.tick()
    cluster.flights = []
    for (const executed of reported)
      n2.step({ type: 'Receive', from: 'n4', message: status({ executed }) })
    return cluster.flights.flatMap(({ message }) =>
      message.type === 'CommittedBatch' ? message.commits[0]!.index : [],
    )
  }

  it('29: gets a limited number of batches again, but each new one at once', {
    tags: 'slow',
  }, () => {
    const cluster = behind()
    const counts = Array.from({ length: 30 }, () => answered(cluster, [0, 16, 32]).length)
    expect(counts[0]).toBe(48)
    expect(Math.max(...counts.slice(-10))).toBeLessThanOrEqual(16)
    expect(Math.min(...counts.slice(-10))).toBeGreaterThan(0)
    const news = answered(cluster, [0, 40, 56, 72]).filter((index) => index > 48)
    expect(news.length).toBe(88 - 48)
  })

  it('pays for each commit that it gets in place of a large batch', () => {
    const cluster = new PbftCluster(4, {
      ...{ checkpointInterval: 16, windowIndices: 32, pipelineIndices: 8, snapshotIndices: 1_000 },
    })
    for (let i = 0; i < 8; i++) {
      const requests = [{ ...cluster.request(), command: new Uint8Array(20_000) }]
      cluster.replica('n1').step({ type: 'Propose', requests })
      cluster.settle()
    }
    const n2 = cluster.replica('n2')
    const message = status({ executed: 0, wantsNoBatches: true })
    const counts = Array.from({ length: 30 }, () => {
      n2.tick()
      cluster.flights = []
      for (let i = 0; i < 4; i++) n2.step({ type: 'Receive', from: 'n4', message })
      return cluster.flights.filter((flight) => flight.message.type === 'Commit').length
    })
    expect(counts[0]).toBe(4 * 8 * 3)
    expect(Math.max(...counts.slice(-10))).toBeLessThanOrEqual(16 + 2)
  })
})
