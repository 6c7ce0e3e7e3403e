import { describe, it } from 'vitest'
import { runUntil } from '../../support/seeds.js'

describe('a replica that is behind the log', () => {
  it('gets the state although one source sends wrong parts', { tags: 'slow' }, () => {
    runUntil(
      'pbft',
      ({ notes }) => 'state-source-wrong content' in notes && (notes['state-fetched'] ?? 0) > 2,
      {
        forMs: 10_000,
        demands: { operations: 60, faults: 0, progress: 5 },
        // Frequent snapshots and a short log, so that a replica that was down for a while needs the state.
        adjust: (drawn) => ({
          ...drawn,
          nodes: 4,
          faultFree: false,
          kinds: new Set(['process-killed', 'partition-isolate', 'message-delayed']),
          nemesisMsMean: 1_000,
          outageMsMax: 3_000,
          snapshotEntries: 10,
          keepEntries: 4,
          lyingSources: new Set(['n2']),
          // The source must count among the f faulty replicas throughout. Otherwise the recovery may have to rely on it.
          liars: new Map([['n2', 'wrong-replies']]),
          memberChanges: false,
        }),
      },
    )
  })
})
