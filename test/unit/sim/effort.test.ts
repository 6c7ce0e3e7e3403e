import { expect, it } from 'vitest'
import { WorkCounter } from '../../../src/sim/checkers/effort.js'

it('counts entries that correct nodes send each other again, not what a Byzantine one requests', () => {
  const effort = new WorkCounter()
  effort.sendEntry('n1', 'n2', 1)
  effort.watchRepeats(new Set(['n1', 'n2']))
  for (const to of ['n2', 'n2', 'n3', 'n3', 'n3']) {
    effort.sendEntry('n1', to, 1)
    effort.sendSnapshot('n1', to, 5)
  }
  effort.sendEntry('n3', 'n1', 1)
  expect(effort.repeats).toEqual({ entries: 2, entriesAgain: 1, snapshotsAgain: 1 })
})
