/**
 * A node serves its own state after a start only once it is known to be recent enough: the rule by itself, then in
 * the driver.
 */
import { describe, expect, it } from 'vitest'
import type { Entry } from '../../../src/consensus/contract.js'
import {
  initialServingState,
  type ServingInput,
  stepServing,
  whyNotServing,
  whyUnconfirmed,
} from '../../../src/replica/driver/serving.js'
import { harness } from './scripted.js'

const ELECTION_MS = 100
const MARK = { index: 7, term: 2, shown: 8, isOfLastStart: true }

/** The reason why the gate is closed after each input, or null if it is open. */
function whyAfter(
  gate: ReturnType<typeof initialServingState>,
  ...inputs: ServingInput[]
): (string | null)[] {
  return inputs.map((input) => {
    stepServing(gate, input, ELECTION_MS)
    return whyNotServing(gate, 0)
  })
}

const applied = (index: number): ServingInput => ({ type: 'Applied', index })
const reported = (index: number): ServingInput => ({ type: 'Reported', index })
const tick = (now: number, isLed = false): ServingInput => ({ type: 'Tick', now, isLed })

describe('the gate', () => {
  it('opens without a leader after an election timeout, once everything served before is applied', () => {
    expect(
      whyAfter(initialServingState(8, MARK), tick(0), applied(7), tick(150), applied(8), tick(160)),
    ).toEqual([
      'catching up: 0 of 8 entries are applied',
      'catching up: 7 of 8 entries are applied',
      'catching up: 7 of 8 entries are applied',
      'catching up: no leader has confirmed the commit index yet',
      null,
    ])
  })

  it("waits for an existing leader's confirmation, and again for the timeout if it fails", () => {
    const closed = 'catching up: no leader has confirmed the commit index yet'
    const gate = initialServingState(8, MARK)
    const inputs = [applied(8), tick(0), tick(90, true), tick(1_000, true), tick(1_090)]
    expect(whyAfter(gate, ...inputs)).toEqual(inputs.map(() => closed))
    expect(whyAfter(gate, tick(1_100))).toEqual([null])
    expect(
      whyAfter(initialServingState(8, MARK), applied(8), tick(0), { type: 'Confirmed' }),
    ).toEqual([closed, closed, null])
  })

  it('stays closed without a leader if the last commit index is unknown or not in the log', () => {
    for (const gate of [
      initialServingState(1, null),
      initialServingState(6, MARK),
      initialServingState(7, MARK),
    ])
      expect(whyAfter(gate, applied(gate.target - 1), tick(0), tick(9_999)).at(-1)).not.toBeNull()
    const unmarked = initialServingState(1, { ...MARK, index: 1, isOfLastStart: false })
    expect(whyAfter(unmarked, applied(1), tick(0), tick(9_999)).at(-1)).not.toBeNull()
    expect(whyAfter(unmarked, { type: 'Confirmed' })).toEqual([null])
  })

  it('opens for a log that proves itself once everything served before is applied', () => {
    const gate = initialServingState(6, MARK)
    expect(whyAfter(gate, reported(6), applied(7), applied(8)).slice(1)).toEqual([
      'catching up: 7 of 8 entries are applied',
      null,
    ])
  })

  it('also waits for what an earlier start than the last has served', () => {
    const gate = initialServingState(6, { ...MARK, isOfLastStart: false })
    expect(whyAfter(gate, reported(6), applied(7), applied(8)).slice(1)).toEqual([
      'catching up: 7 of 8 entries are applied',
      null,
    ])
  })

  it('opens for an empty replica only at the index that the others reported first', () => {
    const gate = initialServingState(0, null)
    expect(whyAfter(gate, { type: 'ProvesItself' }, tick(0), tick(9_999))).not.toContain(null)
    expect(whyAfter(gate, reported(143), reported(150), applied(143)).slice(1)).toEqual([
      'catching up: 0 of 143 entries are applied',
      null,
    ])
  })

  it.each<[string, ServingInput[], ServingInput]>([
    ['Raft', [], { type: 'Confirmed' }],
    ['PBFT', [{ type: 'ProvesItself' }], reported(8)],
  ])('does not confirm the state of a node that is alone: %s', (_, first, last) => {
    const gate = initialServingState(8, MARK)
    expect(whyAfter(gate, ...first, applied(8), tick(0), tick(100)).at(-1)).toBeNull()
    expect(whyUnconfirmed(gate, 0)).toMatch(/^catching up/)
    whyAfter(gate, last)
    expect(whyUnconfirmed(gate, 0)).toBeNull()
  })

  it('stays open, whoever leads', () => {
    const gate = initialServingState(0, null)
    expect(whyAfter(gate, { type: 'Confirmed' }, tick(0), tick(9_999))).toEqual([null, null, null])
  })
})

describe('the driver', () => {
  it('requests the commit index from a leader until it is confirmed, and opens when it is applied', () => {
    const h = harness({ serving: initialServingState(3, null) })
    const asked: number[] = []
    h.core.on('Read', ({ id }) => {
      asked.push(id.number)
      return [
        {
          type: 'Answer',
          id,
          outcome:
            asked.length === 1
              ? { type: 'Overloaded', reason: 'too many' }
              : { type: 'ReadReady', index: 5 },
        },
      ]
    })
    for (const now of [0, 20, 40]) {
      h.driver.tick(now)
      h.run()
    }
    expect(asked).toEqual([1, 2])
    expect(h.driver.whyNotServing()).toMatch(/^catching up/)
    h.inOrder.shift()?.()
    expect(h.driver.whyNotServing()).toBeNull()
  })

  it('writes the mark before the machine applies an entry', () => {
    const h = harness({ serving: { ...initialServingState(4, MARK), isOpen: true } })
    const entry = (index: number): Entry => ({ index, time: 0, requests: [] })
    h.core.on('Tick', () => {
      h.core.appliedIndex = 9
      h.core.settled = { index: 8, term: 3 }
      return [{ type: 'Apply', entries: [entry(9)] }]
    })
    h.driver.tick(0)
    h.run()
    // The machine applies an entry later than the call that passes it on, so the mark comes first.
    expect(h.log).toEqual(['apply 9', 'mark 8 of 3, shown 9'])
    h.core.on('Tick', () => [])
    h.driver.tick(20)
    h.run()
    expect(h.log).toHaveLength(2)
    h.core.settled = { index: 9, term: 3 }
    h.driver.tick(40)
    h.run()
    expect(h.log.slice(2)).toEqual(['mark 9 of 3, shown 9'])
  })

  it('a mark names no earlier entry than the one that the start found', () => {
    const h = harness({ serving: { ...initialServingState(8, MARK), isOpen: true } })
    // As long as a snapshot that replaced the log is not on disk, the core knows of no such entry.
    h.core.settled = { index: 0, term: 0 }
    h.driver.tick(0)
    h.run()
    expect(h.log).toEqual(['mark 7 of 2, shown 8'])
  })

  it('writes no mark until the gate opens, if it has none of its last start', () => {
    const h = harness({ serving: initialServingState(4, null) })
    h.core.appliedIndex = 4
    h.core.settled = { index: 4, term: 2 }
    h.core.on('Read', ({ id }) => [
      { type: 'Answer', id, outcome: { type: 'ReadReady', index: 4 } },
    ])
    h.driver.tick(0)
    h.run()
    expect(h.log).toEqual(['in-order'])
    h.inOrder.shift()?.()
    expect(h.log).toEqual(['in-order', 'mark 4 of 2, shown 4'])
  })
})
