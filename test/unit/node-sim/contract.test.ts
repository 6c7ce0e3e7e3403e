/** The quick part of test/contract. */

import { describe } from 'vitest'
import { isSimulable, testCells } from '../../contract/run.js'
import { onSimulatedSite } from '../../contract/simulated-site.js'

const SLOW = {
  raft: ['readiness', 'learner', 'quota', 'compaction'],
  pbft: ['compaction'],
}

testCells(onSimulatedSite, (cell) => isSimulable(cell) && cell.promise === 'values')

describe('further guarantees', { tags: 'slow' }, () => {
  testCells(
    onSimulatedSite,
    (cell) => isSimulable(cell) && SLOW[cell.protocol].includes(cell.promise),
  )
})
