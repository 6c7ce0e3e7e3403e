/**
 * Twins: the enumeration of scenarios, which of them are equal, and that a world with too many twins violates
 * safety.
 */
import { describe, expect, it } from 'vitest'
import {
  parseScenario,
  printScenario,
  type Scenario,
  scenarioCount,
  scenarioOf,
  scenariosOf,
} from '../../../src/self-test/twins/scenario.js'
import { play } from '../../../src/self-test/twins/world.js'

const PURE = { pairs: 1, mutated: false }

function scenario(text: string): Scenario {
  const parsed = parseScenario(text)
  if (typeof parsed === 'string') throw new Error(parsed)
  return parsed
}

describe('scenarios of Twins', () => {
  it('are parsed from their printed form', () => {
    for (const space of [PURE, { pairs: 1, mutated: true }, { pairs: 2, mutated: true }])
      for (
        let number = 0;
        number < scenarioCount(space);
        number += Math.ceil(scenarioCount(space) / 50)
      ) {
        const one = scenarioOf(number, space)
        if (one !== null) expect(parseScenario(printScenario(one))).toEqual(one)
      }
    expect(parseScenario('twins=n9 views=0,1,2,3 sides=0,0,0,0')).toContain('twins: expected')
    expect(parseScenario('twins=n1 views=0,1 sides=0,0,0,0')).toContain('views: expected')
    const wrong = 'twins=n1 views=0,1,2,3 sides=0,0,0,0 mutation=Vote.view+1@0'
    expect(parseScenario(wrong)).toContain('mutation: expected such as PrePrepare.view+1@0')
  })

  it('that differ only in the order of twins are merged', () => {
    // All partitions of five nodes over the rounds, with a twin of n3 and one schedule: 16^4, of which 8^4 have
    // the twins on the same side.
    let left = 0
    const schedule = 4 * 2 ** 3
    for (let sides = 0; sides < 16 ** 4; sides++)
      if (scenarioOf(2 + schedule * sides, PURE) !== null) left++
    expect(left).toBe((16 ** 4 + 8 ** 4) / 2)
  })

  it("are all distinct, and use each replica's key equally often", () => {
    const seen = new Set<string>()
    const twins = new Map<string, number>()
    for (const one of scenariosOf(PURE)) {
      seen.add(printScenario(one))
      const [of = ''] = one.twins
      twins.set(of, (twins.get(of) ?? 0) + 1)
      if (seen.size === 10_000) break
    }
    expect(seen.size).toBe(10_000)
    for (const id of ['n1', 'n2', 'n3', 'n4']) expect(twins.get(id)).toBeGreaterThan(2_300)
  })

  it('with one pair of twins keep every promise, also with changed messages', {
    tags: 'slow',
  }, () => {
    for (const mutated of [false, true]) {
      let left = 20
      for (const one of scenariosOf({ pairs: 1, mutated })) {
        expect(play(one).violation, printScenario(one)).toBeNull()
        if (--left === 0) break
      }
    }
  })

  it('execute nothing in two halves without a quorum, and report what happened', () => {
    const together = play(scenario('twins=n4 views=0,1,2,3 sides=0,0,0,0'), { trace: true })
    expect(together.executed).toBeGreaterThanOrEqual(4)
    expect(together.trace).toContain("round 0, view 0: n1 n2 n3 n4 n4' | ")
    expect(together.trace).toContain('n1 -> n2 PrePrepare 0/1')
  })

  it('change messages in flight in the given round', () => {
    const { mutations, violation } = play(
      scenario('twins=n1 views=0,1,2,3 sides=0,0,0,0 mutation=PrePrepare.index+1@0'),
    )
    expect(violation).toBeNull()
    expect(mutations).toBeGreaterThan(0)
  })

  it('with two pairs of twins commit different batches, which is detected', () => {
    const { violation } = play(scenario('twins=n1,n2 views=0,1,3,5 sides=12,34,26,26'))
    expect(violation?.invariant).toBe('committed-batch')
  })
})
