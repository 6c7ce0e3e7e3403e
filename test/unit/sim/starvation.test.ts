import { expect, it } from 'vitest'
import { PRODUCTION_LIMITS } from '../../../src/sim/limits.js'
import { executeForEachClient } from '../../../src/sim/run/starvation.js'
import { drawSwarm, type SwarmOptions } from '../../../src/sim/swarm.js'
import type { Workload } from '../../../src/sim/workload.js'

const drawn = drawSwarm(1)
const EXEMPT: SwarmOptions = {
  ...drawn,
  workload: { ...drawn.workload, clients: 3 },
  snapshotEntries: 5,
  sessionIdleMs: 1_000,
  limits: { ...PRODUCTION_LIMITS, pieceMs: 40 },
}

/** Runs the check on a cluster that serves only the first client of each round. */
function checkUnfairCluster(swarm: SwarmOptions): void {
  const askOnce: Workload['askOnce'] = (_, except) =>
    new Map(
      [0, 1, 2]
        .filter((client) => !except.has(client))
        .map((client, i) => [client, { outcome: i === 0 ? 'ok' : 'unknown' }]),
    )
  Array.from(executeForEachClient({ swarm, workload: { askOnce }, healMs: 1_000 }))
}

it.each<[string, Partial<SwarmOptions>]>([
  ['snapshots are fast', { limits: PRODUCTION_LIMITS }],
  ['sessions are long', { sessionIdleMs: 3_000 }],
  ['the log holds a round of requests', { snapshotEntries: 10 }],
])('detects a starved client if %s', (_, change) => {
  expect(() => checkUnfairCluster({ ...EXEMPT, ...change })).toThrow('again and again')
})

it('exempts a tiny log with slow snapshots and short sessions', () => {
  expect(() => checkUnfairCluster(EXEMPT)).not.toThrow()
})
