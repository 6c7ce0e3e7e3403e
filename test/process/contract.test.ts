/** A sample of the cells in test/contract that need a real directory. */
import { onRealSite } from '../contract/real-site.js'
import { testCells } from '../contract/run.js'

testCells(onRealSite, ({ promise, way }) => promise === 'values' && way === 'lone command')
