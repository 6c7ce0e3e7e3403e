import { isSimulable, testCells } from './run.js'
import { onSimulatedSite } from './simulated-site.js'

testCells(onSimulatedSite, isSimulable)
