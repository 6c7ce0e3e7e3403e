import { describe, expect, it } from 'vitest'
import {
  type HealthSample,
  LeaderTransferPolicy,
} from '../../../src/replica/leader-transfer-policy.js'

const CALM: HealthSample = {
  delay: { loopMs: 0, diskMs: 0 },
  isFit: true,
  term: 2,
  offers: new Map(),
}
const offers = (priority: number) => ({ offers: new Map([['n2', priority]]) })
const SLOW = { delay: { loopMs: 0, diskMs: 250 }, ...offers(0) }

/** Returns the numbers of the periods that end with a hand-over. */
function pass(
  succession: LeaderTransferPolicy,
  periods: number,
  period: Partial<HealthSample> = {},
): number[] {
  const all = Array.from({ length: periods }, (_, i) => i + 1)
  return all.filter(() => succession.step({ ...CALM, ...period }) !== null)
}

describe('a leader', () => {
  it('stays beside equal and lower priorities', () => {
    for (const priority of [0, 1])
      expect(pass(new LeaderTransferPolicy(1, 1_000), 50, offers(priority))).toEqual([])
  })

  it('waits twice as long after each attempt, until it has been calm for long', () => {
    const succession = new LeaderTransferPolicy(0, 1_000)
    expect(pass(succession, 1_000, offers(1))).toEqual([5, 15, 35, 75, 155, 315, 635, 955])
    pass(succession, 1_000)
    expect(pass(succession, 5, offers(1))).toEqual([5])
  })

  it('begins to wait anew after a gap in the offer, and in a new term', () => {
    const succession = new LeaderTransferPolicy(0, 1_000)
    pass(succession, 4, offers(1))
    pass(succession, 1)
    expect(pass(succession, 4, offers(1))).toEqual([])
    expect(pass(succession, 5, { ...offers(1), term: 3 })).toEqual([5])
  })

  it.each([
    ['slow-disk', { loopMs: 10, diskMs: 250 }],
    ['slow-event-loop', { loopMs: 250, diskMs: 10 }],
  ])('hands over at the fifth delay: %s', (reason, delay) => {
    const succession = new LeaderTransferPolicy(9, 1_000)
    pass(succession, 10, offers(0))
    expect(pass(succession, 4, { ...SLOW, delay })).toEqual([])
    expect(succession.step({ ...CALM, ...SLOW, delay })).toEqual({ to: 'n2', reason })
  })

  it('stays if it has recovered when the first offer comes', () => {
    const succession = new LeaderTransferPolicy(0, 1_000)
    pass(succession, 20, { delay: SLOW.delay })
    expect(pass(succession, 50, offers(0))).toEqual([])
  })
})

describe('a member makes no offer', () => {
  function periodsUntilOffer(succession: LeaderTransferPolicy): number {
    let periods = 0
    for (; succession.offer === null; periods++) pass(succession, 1)
    return periods
  }

  it('while it is unfit, or remembers two short delays', () => {
    const succession = new LeaderTransferPolicy(0, 1_000)
    pass(succession, 1, { isFit: false })
    expect(periodsUntilOffer(succession)).toBe(1)
    pass(succession, 2, { delay: { loopMs: 125, diskMs: 0 } })
    expect(periodsUntilOffer(succession)).toBe(29)
  })

  it('for twice as long each time that it was a slow leader', () => {
    const succession = new LeaderTransferPolicy(0, 1_000)
    pass(succession, 5, SLOW)
    expect(periodsUntilOffer(succession)).toBe(300)
    pass(succession, 10, SLOW)
    expect(periodsUntilOffer(succession)).toBe(600)
  })
})
