/** A sample of the cells in test/suites/contract that need a real directory. */
import { onRealSite } from '../suites/contract/real-site.js'
import { testCells } from '../suites/contract/run.js'

testCells(onRealSite, ({ promise, way }) => promise === 'values' && way === 'lone command')
