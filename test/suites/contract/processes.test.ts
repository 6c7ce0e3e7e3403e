import { onRealSite } from './real-site.js'
import { testCells } from './run.js'

// A cell mostly waits.
testCells(onRealSite, () => true, { concurrent: true })
