import { expect, it } from 'vitest'
import { PRODUCTION_LIMITS } from '../../../src/sim/limits.js'
import { raftSim } from '../../../src/sim/raft.js'
import { runSeed } from '../../../src/sim/run/run.js'
import type { SwarmOptions } from '../../../src/sim/swarm.js'
import { seedsUntil } from '../../support/seeds.js'

/** Clients that write without a pause, and snapshots that take longer than the log has space for. */
const busy = (drawn: SwarmOptions): SwarmOptions => ({
  ...drawn,
  nodes: 3,
  faultFree: true,
  kinds: new Set<never>(),
  memberChanges: false,
  snapshotEntries: 1_000,
  forwards: true,
  workload: {
    ...drawn.workload,
    ...{ clients: 6, readShare: 0, thinkMsMean: 5, operationMs: 5_000, attemptTimeoutMs: 5_000 },
  },
  limits: {
    ...PRODUCTION_LIMITS,
    pieceMs: 20,
    machine: { ...PRODUCTION_LIMITS.machine, snapshotPieceBytes: 64 },
    raft: { snapshotBytes: 8_192 },
  },
})

it('writes continue while slow snapshots are written, and none is rejected', {
  tags: 'slow',
}, () => {
  for (const seed of seedsUntil('more than ten snapshots')) {
    const { failure, operations, notes } = runSeed({
      sim: raftSim,
      seed,
      forMs: 3_000,
      adjust: busy,
    })
    expect(failure).toBeNull()
    expect(notes['proposal-refused']).toBeUndefined()
    expect(operations.ok).toBeGreaterThan(300)
    if ((notes['snapshot-taken'] ?? 0) > 10) break
  }
})
