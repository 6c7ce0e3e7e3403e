import { describe, expect, it } from 'vitest'
import { runMode, runUntil, runUntilSeen } from '../../support/seeds.js'

describe('PBFT in the simulator', () => {
  it.each([4, 7])('%i replicas without faults: one order, linearizable, equal states', (nodes) => {
    const report = runUntil('pbft', ({ operations }) => operations.ok > 300, {
      forMs: 2_000,
      adjust: (drawn) => ({
        ...drawn,
        nodes,
        kinds: new Set(),
        faultFree: true,
        hopeless: false,
      }),
    })
    expect(report.nodes).toBe(nodes)
  })

  it('a new replica gets past the invalid signatures of the one that it replaces', {
    tags: 'slow',
  }, () => {
    expect(runMode('pbft', 853_924_540).failure).toBeNull()
  })

  it('the operator replaces no further key while a stalled disk lacks the last change', {
    tags: 'slow',
  }, () => {
    expect(runMode('pbft', 118_001_064).failure).toBeNull()
  })

  it('a disk that loses synced data makes its replica mute, and it continues to follow', {
    tags: 'slow',
  }, () => {
    const kinds = new Set(['bit-rot', 'stale-sector', 'misdirected-write', 'snapshot-rot'] as const)
    runUntilSeen('pbft', ['mute'], {
      forMs: 3_000,
      demands: { operations: 60, faults: 0, progress: 5 },
      adjust: (drawn) => ({ ...drawn, nodes: 4, kinds, faultFree: false }),
    })
  })
})
