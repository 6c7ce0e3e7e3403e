/** A restored cluster has a state before its first batch. Only its original replicas have that state. */
import { describe, expect, it } from 'vitest'
import { PbftCluster } from '../../../support/pbft-cluster.js'

/** n4 is down while the others execute this many batches. */
function restored(batches: number): PbftCluster {
  const c = new PbftCluster(4, { isRestored: true })
  c.meet()
  c.replica('n4').crash()
  for (let i = 0; i < batches; i++) {
    c.ask()
    c.settle()
  }
  return c
}

describe('in a restored cluster', () => {
  it.each([0, 2])('a replica that joins after %i batches starts from a snapshot', (batches) => {
    const c = restored(batches)
    c.replica('n1').step({ type: 'Propose', requests: [c.keyChange('n4', 1)] })
    c.settle()
    c.replace('n4', 1)
    c.pass(60)
    const { lastExecuted, restoredThrough } = c.replica('n4').core.state
    expect(lastExecuted).toBe(batches + 1)
    expect(restoredThrough).toBeGreaterThan(0)
  })

  it('an original replica that starts late gets the first batch', () => {
    const c = restored(2)
    c.replica('n4').start()
    c.pass(20)
    expect(c.replica('n4').core.state).toMatchObject({ lastExecuted: 2, restoredThrough: 0 })
  })
})
