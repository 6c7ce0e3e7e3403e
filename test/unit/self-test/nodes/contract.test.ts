/** The quick part of test/suites/contract. */

import { describe } from 'vitest'
import { isSimulable, testCells } from '../../../suites/contract/run.js'
import { onSimulatedSite } from '../../../suites/contract/simulated-site.js'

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
