import { describe, expect, it } from 'vitest'
import {
  casRegister,
  checkLinearizable,
  type HistoryEvent,
  keyValue,
  lock,
  multiRegister,
  type Operation,
  pairEvents,
  register,
  type Value,
} from '../../../src/check/index.js'
import { type Random, randomFrom } from '../../support/histories.mjs'
import { stepCell, tryEveryOrder } from './oracle.js'

/** Draws random answers, so that about half of the histories are wrong. */
function scramble(
  r: Random,
  draw: (r: Random, process: number) => Pick<HistoryEvent, 'f' | 'value'>,
  answer: (r: Random, f: string, asked: HistoryEvent['value']) => HistoryEvent['value'],
) {
  const events: HistoryEvent[] = []
  const open = new Map<number, HistoryEvent>()
  const count = 3 + r.int(5)
  let begun = 0
  let process = 0
  const free = [0, 1, 2]
  while (begun < count || open.size > 0) {
    if (begun < count && free.length > 0 && (open.size === 0 || r.chance(0.55))) {
      const who = free.splice(r.int(free.length), 1)[0] as number
      const event = { process: who, type: 'invoke' as const, ...draw(r, who % 3) }
      events.push(event)
      open.set(who, event)
      begun++
      continue
    }
    const [who, event] = r.pick([...open])
    open.delete(who)
    const p = r.next()
    process = Math.max(process, who)
    if (p < 0.15) {
      if (r.chance(0.7)) events.push({ ...event, type: 'info' })
      free.push(who + 3)
    } else {
      const type = p < 0.22 ? 'fail' : 'ok'
      const value = answer(r, event.f, event.value)
      events.push({ ...event, type, ...(value === undefined ? {} : { value }) })
      free.push(who)
    }
  }
  return events
}

const small = (r: Random) => r.int(3)
const smallOrNull = (r: Random) => (r.chance(0.2) ? null : small(r))
const readAnswer = (r: Random, f: string) => (f === 'read' ? smallOrNull(r) : undefined)
const casDraw = (kinds: readonly string[]) => (r: Random) => {
  const f = r.pick(kinds)
  const value = () => (f === 'write' ? small(r) : [smallOrNull(r), small(r)])
  return { f, value: f === 'read' ? null : value() }
}

const CASES = [
  {
    name: 'register',
    model: register(),
    draw: (r: Random) => (r.chance(0.5) ? { f: 'read' } : { f: 'write', value: small(r) }),
    answer: readAnswer,
  },
  {
    name: 'cas-register',
    model: casRegister(),
    draw: casDraw(['read', 'write', 'cas']),
    answer: readAnswer,
  },
  {
    name: 'cas-register whose failures looked',
    model: casRegister({ failedCas: 'observed' }),
    draw: casDraw(['read', 'write', 'cas', 'cas']),
    answer: readAnswer,
  },
  {
    name: 'kv with texts',
    model: keyValue(),
    draw: (r: Random) => {
      const f = r.pick(['get', 'get', 'append', 'append', 'put', 'delete', 'cas'])
      const text = () => r.pick(['a', 'b', 'ab'])
      return {
        f,
        value: f === 'get' || f === 'delete' ? null : f === 'cas' ? [text(), text()] : text(),
      }
    },
    answer: (r: Random, f: string) =>
      f === 'get' ? r.pick(['a', 'b', 'ab', 'ba', 'abb', 'aab', null]) : undefined,
  },
  {
    name: 'kv with lists',
    model: keyValue(),
    draw: (r: Random) =>
      r.chance(0.5)
        ? { f: 'get' }
        : r.chance(0.9)
          ? { f: 'append', value: small(r) }
          : { f: 'delete' },
    answer: (r: Random, f: string) =>
      f === 'get' ? r.pick([null, [0], [1], [0, 1], [1, 0], [2, 0], [1, 1], [0, 1, 2]]) : undefined,
  },
  {
    name: 'multi-register',
    seeds: 700,
    model: multiRegister(),
    draw: (r: Random) => {
      const access = () =>
        r.chance(0.5) ? ['r', r.pick(['x', 'y'])] : ['w', r.pick(['x', 'y']), small(r)]
      return { f: 'txn', value: r.chance(0.5) ? [access()] : [access(), access()] }
    },
    answer: (r: Random, _f: string, asked: HistoryEvent['value']) =>
      (asked as Value[][]).map(([word = null, name = null, value = null]) => [
        word,
        name,
        word === 'r' ? smallOrNull(r) : value,
      ]),
  },
  {
    name: 'lock',
    model: lock(),
    draw: (r: Random, process: number) => ({ f: r.pick(['acquire', 'release']), value: process }),
    answer: () => undefined,
  },
]

describe('gives the same verdict as trying every order of small random histories', () => {
  it.each(CASES)('$name', { tags: 'slow' }, ({ name, model, draw, answer, seeds = 1_000 }) => {
    const counts = { ok: 0, violation: 0 }
    for (let seed = 1; seed <= seeds; seed++) {
      const events = scramble(randomFrom(seed), draw, answer)
      // Some answered operations count as unknown, as when a counterexample is reduced.
      const r = randomFrom(-seed)
      const free = seed % 3 === 0 ? 0.4 : 0
      const operations = pairEvents(events).map((one) =>
        one.outcome === 'ok' && r.chance(free) ? { ...one, outcome: 'info' as const } : one,
      )
      // The simple search expects such a failure as a successful operation with another name.
      const looked = operations.map((one) =>
        name.endsWith('looked') && one.outcome === 'fail' && one.f === 'cas'
          ? { ...one, f: 'differs', outcome: 'ok' as const }
          : one,
      )
      const expected = tryEveryOrder(looked, null, stepCell) ? 'ok' : 'violation'
      const { verdict } = checkLinearizable(operations, model, { shouldStopShrinking: () => true })
      expect(verdict, `seed ${seed}: ${JSON.stringify(operations)}`).toBe(expected)
      const searched = checkLinearizable(operations, { ...model, contradictionIn: () => null })
      expect(searched.verdict, `search, seed ${seed}`).toBe(expected)
      const { counterexample } = searched
      if (counterexample !== null)
        expect(
          tryEveryOrder(
            counterexample.operations.map((one) => looked.find(({ id }) => id === one.id) ?? one),
            null,
            stepCell,
          ),
          `seed ${seed}`,
        ).toBe(false)
      counts[expected]++
    }
    // Both verdicts must occur often.
    expect(Math.min(counts.ok, counts.violation)).toBeGreaterThan(100)
  })
})

describe('cases that random histories rarely contain', () => {
  const operation = (
    fields: Partial<Operation> & Pick<Operation, 'f' | 'input'>,
    at: number[],
  ) => ({
    ...{ id: at[0]!, process: at[0]!, key: null, outcome: 'ok' as const, output: fields.input },
    ...{ error: null, asked: {}, answer: {}, time: { invoked: null, completed: null } },
    ...{ invokedAt: at[0]!, completedAt: at[1]! },
    ...fields,
  })

  it('appending an empty text to a missing key may create it or not', () => {
    const history = (read: Value) => [
      operation({ f: 'append', input: '' }, [0, 1]),
      operation({ f: 'get', input: null, output: read }, [2, 3]),
      operation({ f: 'append', input: 'a' }, [4, 5]),
      operation({ f: 'get', input: null, output: 'a' }, [6, 7]),
    ]
    for (const read of ['', null])
      expect(checkLinearizable(history(read), keyValue()).verdict).toBe('ok')
    expect(checkLinearizable(history('a'), keyValue()).verdict).toBe('violation')
  })

  // Only the longer `acquire` can come before the `release` that the shorter one needs.
  it('an operation with an unknown outcome can depend on the longer of two equal operations', () => {
    const history = [
      operation({ f: 'acquire', input: 0 }, [0, 7]),
      operation({ f: 'release', input: 0, outcome: 'info' }, [2, 3]),
      operation({ f: 'acquire', input: 0 }, [5, 6]),
    ]
    expect(tryEveryOrder(history, null, stepCell)).toBe(true)
    expect(checkLinearizable(history, lock()).verdict).toBe('ok')
  })
})
