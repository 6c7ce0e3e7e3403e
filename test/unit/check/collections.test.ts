// List-append transactions, sets and queues, whose checks need no search. The search decides random small histories too.
import { describe, expect, it } from 'vitest'
import { detectAnyModel } from '../../../src/check/detect.js'
import {
  checkLinearizable,
  fifoQueue,
  growingSet,
  type HistoryEvent,
  listAppend,
  type Model,
  queue,
  readHistory,
  type Step,
  stepModel,
  type Value,
} from '../../../src/check/index.js'
import { counterexampleWords } from '../../../src/check/report.js'
import { randomFrom } from '../../support/histories.mjs'

/** One after the other, without an overlap. */
const inTurns = (...transactions: string[]) =>
  transactions
    .map(
      (value) => `{:type :invoke :f :txn :value ${value.replace(/(:r \S+) \[[^\]]*\]/g, '$1 nil')}}
{:type :ok :f :txn :value ${value}}`,
    )
    .join('\n')

/** All at once. */
const together = (...transactions: string[]) => {
  const lines = (type: string, asked: boolean) =>
    transactions.map((value, process) => {
      const shown = asked ? value.replace(/(:r \S+) \[[^\]]*\]/g, '$1 nil') : value
      return `{:process ${process} :type ${type} :f :txn :value ${shown}}`
    })
  return [...lines(':invoke', true), ...lines(':ok', false)].join('\n')
}

const judged = (text: string) => {
  const events = readHistory(text)
  const detected = detectAnyModel(events)
  // A history of reads alone does not show what was read.
  const model =
    MODELS[detected === 'multi-register' ? 'list-append' : (detected as keyof typeof MODELS)]
  const { verdict, counterexample } = checkLinearizable(events, model)
  return {
    verdict,
    words: counterexample === null ? '' : counterexampleWords(counterexample).join('\n'),
    counterexample,
  }
}

/** With `QUORATE_TESTS=all`, more histories. */
const TIMES = process.env.QUORATE_TESTS === 'all' ? 20 : 1

const MODELS = {
  'list-append': listAppend(),
  set: growingSet(),
  queue: queue(),
  'fifo-queue': fifoQueue(),
}

describe('transactions that append to lists', () => {
  it.each([
    // The anomalies of Adya, Liskov and O'Neil, as the tests of Elle (jepsen-io/elle) have them.
    [
      'G0',
      together(
        '[[:append :x 1] [:append :y 1]]',
        '[[:append :x 2] [:append :y 2]]',
        '[[:r :x [1 2]] [:r :y [2 1]]]',
      ),
    ],
    [
      'G1c',
      together(
        '[[:append :x 1] [:r :y [1]]]',
        '[[:append :x 2] [:append :y 1]]',
        '[[:r :x [1 2]]]',
      ),
    ],
    [
      'G2',
      together(
        '[[:r :x []] [:append :y 1]]',
        '[[:r :y []] [:append :x 1]]',
        '[[:r :x [1]] [:r :y [1]]]',
      ),
    ],
    ['G-single', together('[[:append :x 1] [:append :y 1]]', '[[:r :x [1]] [:r :y []]]')],
    ['G-single-realtime', inTurns('[[:append :x 1]]', '[[:r :x []]]')],
    ['G0-realtime', inTurns('[[:append :x 2]]', '[[:append :x 1]]', '[[:r :x [1 2]]]')],
  ])('finds %s', (anomaly, text) => {
    const { verdict, counterexample } = judged(text)
    expect([verdict, counterexample?.anomaly]).toEqual(['violation', anomaly])
  })

  it('finds the cycle of the example in the paper on Elle', () => {
    const text = inTurns(
      '[[:append 253 1] [:append 253 3] [:append 253 4] [:append 255 2] [:append 255 3] [:append 255 4] [:append 255 5] [:append 256 1] [:append 256 2]]',
      '[[:append 255 8] [:r 253 [1 3 4]]]',
      '[[:append 256 4] [:r 255 [2 3 4 5 8]] [:r 256 [1 2 4]] [:r 253 [1 3 4]]]',
      '[[:append 250 10] [:r 253 [1 3 4]] [:r 255 [2 3 4 5]] [:append 256 3]]',
    )
    expect(judged(text).words).toBe(
      [
        'Each of these 3 operations must come before the next, and the last before the first.',
        '#1 comes before #2: the other read its 8 in 255.',
        '#2 comes before #3: the other appended 3 to 256 later.',
        '#3 comes before #1: it did not read 8 in 255, which the other appended.',
        'The name of this anomaly is G-single.',
      ].join('\n'),
    )
  })

  it.each([
    [
      'an append that failed',
      `${inTurns('[[:r :x [1]]]')}\n{:type :invoke :f :txn :value [[:append :x 1]]}\n{:type :fail :f :txn :value [[:append :x 1]]}`,
      /whose append had failed/,
    ],
    ['what nobody appended', inTurns('[[:r :x [1]]]'), /which nobody had appended/],
    [
      'half of a transaction',
      together('[[:append :x 1] [:append :x 2]]', '[[:r :x [1]]]'),
      /comes before/,
    ],
    [
      'its own append of later',
      inTurns('[[:r :x [1]] [:append :x 1]]'),
      /which it appended only later/,
    ],
    [
      'no trace of its own append',
      inTurns('[[:append 0 6] [:r 0 []]]'),
      /by what it had done itself the end is \[6\]/,
    ],
    [
      'two orders',
      together('[[:append :x 1]]', '[[:append :x 2]]', '[[:r :x [1 2]]]', '[[:r :x [2]]]'),
      /does not begin with \[2\]/,
    ],
  ])('rejects a read of %s', (_, text, words) => {
    const { verdict, counterexample, words: told } = judged(text)
    expect(verdict).toBe('violation')
    expect(`${told} ${counterexample?.next[0]?.why}`).toMatch(words)
  })

  it('refuses equal appends, whose order no read can show', () => {
    expect(() => judged(inTurns('[[:append :x 1]]', '[[:append :x 1]]'))).toThrow(
      /1 was appended to :x twice/,
    )
  })
})

describe('sets and queues', () => {
  const line = (process: number, type: string, f: string, value = 'nil') =>
    `{:process ${process} :type :${type} :f :${f} :value ${value}}`
  const done = (process: number, f: string, value: string, asked = 'nil') =>
    `${line(process, 'invoke', f, f === 'add' || f === 'enqueue' ? value : asked)}\n${line(process, 'ok', f, value)}`

  it.each([
    ['a lost element', [done(0, 'add', '1'), done(1, 'read', '#{}')], 'violation'],
    [
      'an element that appears and disappears',
      [line(2, 'invoke', 'add', '1'), done(0, 'read', '#{1}'), done(1, 'read', '#{}')],
      'violation',
    ],
    [
      'an element that appears late',
      [line(2, 'invoke', 'add', '1'), done(0, 'read', '#{}'), done(1, 'read', '#{1}')],
      'ok',
    ],
    [
      'two elements in two orders',
      [
        line(2, 'invoke', 'add', '1'),
        line(3, 'invoke', 'add', '2'),
        done(0, 'read', '[1]'),
        done(1, 'read', '[2]'),
      ],
      'violation',
    ],
    [
      'a later add seen without an earlier one',
      [done(0, 'add', '1'), line(1, 'invoke', 'add', '2'), done(2, 'read', '[2]')],
      'violation',
    ],
    // The examples in the tests of Jepsen's queue and total-queue (jepsen-io/jepsen).
    ['a message that nobody dequeues', [done(1, 'enqueue', '1')], 'ok'],
    [
      'a dequeue during the enqueue',
      [
        line(2, 'invoke', 'dequeue'),
        line(1, 'invoke', 'enqueue', '1'),
        line(2, 'ok', 'dequeue', '1'),
      ],
      'ok',
    ],
    [
      'a message out of nothing',
      [line(0, 'invoke', 'enqueue', '2'), done(1, 'dequeue', '1')],
      'violation',
    ],
    [
      'a message whose enqueue was not answered',
      [
        line(1, 'invoke', 'enqueue', '1'),
        done(2, 'enqueue', '2'),
        done(3, 'dequeue', '1'),
        done(3, 'dequeue', '2'),
      ],
      'ok',
    ],
    [
      'a message that comes out twice',
      [
        done(3, 'enqueue', ':dup'),
        line(4, 'invoke', 'dequeue'),
        done(6, 'dequeue', ':dup'),
        done(7, 'dequeue', ':dup'),
      ],
      'violation',
    ],
    [
      'a message that a drain does not find',
      [done(0, 'enqueue', '1'), done(0, 'enqueue', '2'), done(1, 'drain', '[2]')],
      'violation',
    ],
  ])('%s', (_, lines, verdict) => {
    expect(judged(lines.join('\n')).verdict).toBe(verdict)
  })
})

const listOf = (value: Value | undefined): readonly Value[] => (Array.isArray(value) ? value : [])

const STEPS: {
  readonly [N in keyof typeof MODELS]: (state: Value, f: string, input: Value) => Step
} = {
  'list-append': (state, _f, input) => {
    const lists = { ...(state as { [name: string]: Value }) }
    const output = listOf(input).map((part) => {
      const [f, name, value] = part as [string, string, Value]
      if (f === 'append') lists[name] = [...listOf(lists[name]), value]
      return f === 'append' ? part : [f, name, listOf(lists[name])]
    })
    return { state: lists, output }
  },
  set: (state, f, input) =>
    f === 'add'
      ? { state: [...new Set([...listOf(state), input])].sort(), output: input }
      : { state, output: state },
  queue: (state, f, input) => {
    if (f === 'enqueue') return { state: [...listOf(state), input], output: input }
    const [first = null, ...rest] = listOf(state)
    return { state: rest, output: first }
  },
  'fifo-queue': (state, f, input) => STEPS.queue(state, f, input),
}

describe.each(['list-append', 'set', 'fifo-queue'] as const)('%s', (name) => {
  const searched: Model = stepModel({
    initial: name === 'list-append' ? {} : [],
    step: (state, { f, input }) => STEPS[name](state, f, input),
  })

  it('is judged as by a search through all orders', () => {
    const verdicts = { ok: 0, violation: 0, unknown: 0 }
    for (let seed = 1; seed <= 150 * TIMES; seed++) {
      const events = randomHistory(name, seed)
      const { verdict } = checkLinearizable(events, searched)
      expect(checkLinearizable(events, MODELS[name]).verdict, `seed ${seed}`).toBe(verdict)
      verdicts[verdict]++
    }
    expect(Math.min(verdicts.ok, verdicts.violation)).toBeGreaterThan(10)
  })
})

/** Requests to a correct object by three clients, with an answer changed now and then. */
function randomHistory(name: keyof typeof MODELS, seed: number): HistoryEvent[] {
  const r = randomFrom(seed)
  const events: HistoryEvent[] = []
  let state: Value = name === 'list-append' ? {} : []
  let unique = 0
  const open = new Map<number, { f: string; value: Value; output: Value | undefined }>()
  const next = (): { f: string; value: Value } => {
    if (name === 'list-append') {
      const part = () => {
        const list = r.pick(['x', 'y'])
        return r.chance(0.5) ? ['append', list, ++unique] : ['r', list, null]
      }
      return { f: 'txn', value: Array.from({ length: 1 + r.int(2) }, part) }
    }
    if (name === 'set')
      return r.chance(0.5) ? { f: 'add', value: r.int(4) } : { f: 'read', value: null }
    return r.chance(0.5) ? { f: 'enqueue', value: ++unique } : { f: 'dequeue', value: null }
  }
  const executed = (one: { f: string; value: Value }) => {
    const done = STEPS[name](state, one.f, one.value)
    state = done.state
    return done.output
  }
  let process = 3
  const clients = [0, 1, 2]
  for (let i = 0; i < 14; i++) {
    const client = r.int(3)
    const id = clients[client] as number
    const begun = open.get(id)
    if (begun === undefined) {
      const asked = next()
      open.set(id, { ...asked, output: undefined })
      events.push({ process: id, type: 'invoke', ...asked })
      continue
    }
    if (begun.output === undefined && r.chance(0.6)) {
      begun.output = executed(begun)
      continue
    }
    open.delete(id)
    const { f, value } = begun
    if (r.chance(0.1)) {
      clients[client] = process++
      events.push({ process: id, type: 'info', f, value })
      continue
    }
    if (begun.output === undefined && r.chance(0.3)) {
      events.push({ process: id, type: 'fail', f, value })
      continue
    }
    const stale = STEPS[name](state, f, value).output
    const output = begun.output ?? (r.chance(0.5) ? stale : executed(begun))
    events.push({ process: id, type: 'ok', f, value: output })
  }
  return events
}
