/** The building blocks of the search, compared with simple ones. */
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { clonePlain, encodePlain, renamePlain } from '../../../src/base/plain.js'
import {
  budgetLeft,
  MAXIMAL_BUDGETS,
  packBudgets,
  spendBudget,
} from '../../../src/self-test/explore/bounds.js'
import { VisitedStates } from '../../../src/self-test/explore/visited.js'

const SHARED = new Set<object>()

describe('plain data', () => {
  const state = () => ({
    id: 'n1',
    log: [{ index: 1, command: Uint8Array.of(1, 2) }],
    votes: new Map([
      ['n2', true],
      ['n1', false],
    ]),
    none: null,
  })

  it('is copied deeply', () => {
    const before = state()
    const copy = clonePlain(before, SHARED)
    expect(copy).toEqual(before)
    copy.votes.set('n3', true)
    copy.log[0]!.index = 9
    expect(before).toEqual(state())
  })

  it('has the same text in any order of its fields, and another one with another field', () => {
    const { id, log, votes, none } = state()
    const other = { none, votes: new Map([...votes].reverse()), log, id }
    const text = encodePlain(state(), SHARED)
    expect(encodePlain(other, SHARED)).toBe(text)
    expect(encodePlain({ ...other, holes: [] }, SHARED)).not.toBe(text)
    expect(encodePlain({ ...other, none: undefined }, SHARED)).not.toBe(text)
  })

  it('is renamed, including the keys of maps, and shared parts are kept', () => {
    const members = { voters: ['n1', 'n2'] }
    const names = new Map([
      ['n1', 'n2'],
      ['n2', 'n1'],
    ])
    const renamed = renamePlain({ ...state(), members }, new Set([members]), names)
    expect(renamed.id).toBe('n2')
    expect([...renamed.votes]).toEqual([
      ['n1', true],
      ['n2', false],
    ])
    expect(renamed.members).toBe(members)
  })

  it('rejects objects with state of their own', () => {
    expect(() => encodePlain({ at: new (class Clock {})() }, SHARED)).toThrow('not plain data')
    expect(() => clonePlain({ at: new WeakMap() }, SHARED)).toThrow('not plain data')
  })
})

describe('the table of reached worlds', () => {
  it('contains exactly the added rows and their predecessors', () => {
    const row = fc.array(fc.integer({ min: 0, max: 3 }), { minLength: 4, maxLength: 4 })
    fc.assert(
      fc.property(fc.array(row, { maxLength: 400 }), (rows) => {
        const visited = new VisitedStates(4)
        const known = new Map<string, number>()
        for (const [i, numbers] of rows.entries()) {
          const text = numbers.join()
          expect(visited.add(Int32Array.from(numbers), i - 1)).toBe(!known.has(text))
          if (!known.has(text)) known.set(text, i - 1)
        }
        expect(visited.size).toBe(known.size)
        const into = new Int32Array(4)
        for (const [i, [text, parent]] of [...known].entries()) {
          visited.read(i, into)
          expect(into.join()).toBe(text)
          expect(visited.parentOf(i)).toBe(parent)
        }
      }),
    )
  })

  it('grows without losing rows', { tags: 'slow' }, () => {
    const visited = new VisitedStates(2)
    for (let i = 0; i < 40_000; i++) expect(visited.add(Int32Array.of(i, i % 7), i - 1)).toBe(true)
    for (let i = 0; i < 40_000; i += 97) expect(visited.add(Int32Array.of(i, i % 7), 0)).toBe(false)
    expect(visited.size).toBe(40_000)
  })
})

describe('budgets', () => {
  it('are counted independently', () => {
    let packed = packBudgets({ ...MAXIMAL_BUDGETS, crashes: 1, stepDowns: 2 })
    packed = spendBudget(spendBudget(packed, 'crashes'), 'stepDowns')
    expect(budgetLeft(packed, 'crashes')).toBe(0)
    expect(budgetLeft(packed, 'stepDowns')).toBe(1)
    expect(budgetLeft(packed, 'drops')).toBe(MAXIMAL_BUDGETS.drops)
    expect(() => packBudgets({ ...MAXIMAL_BUDGETS, drops: 16 })).toThrow('drops')
  })
})
