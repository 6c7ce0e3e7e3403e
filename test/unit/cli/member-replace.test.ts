import { expect, it } from 'vitest'
import { newPromotionCheck } from '../../../src/cli/commands/member-change.js'
import type { StatusResponse } from '../../../src/gen/quorate/v1/quorate.js'

it('a member is replaced once the last configuration is committed, also while the log grows', () => {
  const hasReplaced = newPromotionCheck('new')
  const at = (
    term: number,
    commitIndex: number,
    lastIndex: number,
    ...votersOutgoing: string[]
  ) => {
    const configuration = { voters: ['n1', 'n2', 'new'], votersOutgoing }
    return hasReplaced({ term, commitIndex, lastIndex, configuration } as StatusResponse)
  }
  expect(at(2, 10, 10, 'n1', 'n2', 'n3')).toBe(false)
  expect(at(2, 10, 11)).toBe(false)
  // Another leader has put the configuration at a later index.
  expect(at(3, 11, 12)).toBe(false)
  expect(at(3, 12, 20)).toBe(true)
})
