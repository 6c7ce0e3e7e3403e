/** The quick part of test/contract. */
import { isSimulable, testCells } from '../../contract/run.js'
import { onSimulatedSite } from '../../contract/simulated-site.js'

const QUICK = {
  raft: ['values', 'readiness', 'learner', 'quota', 'compaction'],
  pbft: ['values', 'compaction'],
}

testCells(
  onSimulatedSite,
  (cell) => isSimulable(cell) && QUICK[cell.protocol].includes(cell.promise),
)
