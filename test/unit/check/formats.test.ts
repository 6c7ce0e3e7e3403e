import { describe, expect, it } from 'vitest'
import { detectModel } from '../../../src/check/detect.js'
import {
  casRegister,
  checkLinearizable,
  type HistoryEvent,
  multiRegister,
  pairEvents,
  readHistory,
  register,
} from '../../../src/check/index.js'
import { generate, toLines } from '../../support/histories.mjs'

const JEPSEN = [
  'INFO  jepsen.core - Running test',
  'INFO  jepsen.util - 0\t:invoke\t:read\tnil',
  'INFO  jepsen.util - 1\t:invoke\t:write\t4',
  'INFO  jepsen.util - :nemesis\t:info\t:start\tnil',
  'INFO  jepsen.util - 0\t:ok\t:read\tnil',
  '',
  'INFO  jepsen.util - 1\t:info\t:write\t:timed-out',
  'INFO  jepsen.util - 2\t:invoke\t:cas\t[4 1]',
  'INFO  jepsen.util - 2\t:ok\t:cas\t[4 1]',
  'INFO  jepsen.util - 0\t:invoke\t:read\tnil',
  'INFO  jepsen.util - 0\t:fail\t:read\t:timed-out',
].join('\n')

describe('recorded histories', () => {
  it('reads lines of a Jepsen log', () => {
    const events = readHistory(JEPSEN)
    expect(events.map(({ process, type, f }) => `${process} ${type} ${f}`)).toEqual([
      '0 invoke read',
      '1 invoke write',
      '0 ok read',
      '1 info write',
      '2 invoke cas',
      '2 ok cas',
      '0 invoke read',
      '0 fail read',
    ])
    expect(events[3]).toMatchObject({ error: ':timed-out', line: 7 })
    expect(detectModel(events)).toBe('cas-register')
    expect(checkLinearizable(events, casRegister()).verdict).toBe('ok')
  })

  it('counts events as the input does, with those of the nemesis', () => {
    const numbers = (events: HistoryEvent[]) => pairEvents(events).map((op) => op.invokedAt)
    const events = readHistory(JEPSEN)
    expect(numbers(events)).toEqual([0, 1, 5, 7])
    expect(
      numbers(
        readHistory(
          '{:process :nemesis :type :info :f :start} {:process 0 :type :invoke :f :read}',
        ),
      ),
    ).toEqual([1])
    // One input after the other stays in this order.
    expect(numbers([...events, ...events])).toEqual([0, 1, 5, 7, 9, 10, 13, 15])
  })

  it.each([
    ['register', register, '{:f :read}', '{:f :read :value 0}'],
    ['cas-register', casRegister, '{:f :cas :value [0 1]}', '{:f :cas :value [0 1]}'],
    ['multi-register', multiRegister, '{:f :txn :value [[:r :x]]}', '{:f :txn :value [[:r :x 0]]}'],
  ])('a %s may start with a given value', (_name, model, asked, answered) => {
    const events = readHistory(
      `${asked.replace('{', '{:process 0 :type :invoke ')}${answered.replace('{', '{:process 0 :type :ok ')}`,
    )
    expect(checkLinearizable(events, model({ initial: 0 })).verdict).toBe('ok')
    expect(checkLinearizable(events, model()).verdict).toBe('violation')
  })

  it('a failed compare-and-set without a result can count as a read of the value', () => {
    const lines = [
      '0\t:invoke\t:write\t1',
      '0\t:ok\t:write\t1',
      '0\t:invoke\t:cas\t[1 2]',
      '0\t:fail\t:cas\t[1 2]',
    ]
    const events = readHistory(lines.map((line) => `INFO  jepsen.util - ${line}`).join('\n'))
    expect(checkLinearizable(events, casRegister({ failedCas: 'observed' })).verdict).toBe(
      'violation',
    )
    expect(checkLinearizable(events, casRegister({ failedCas: 'ignored' })).verdict).toBe('ok')
  })

  it('recognizes independent keys by the results of reads', () => {
    const lines = [
      '0\t:invoke\t:read\t[7 nil]',
      '1\t:invoke\t:cas\t[8 [1 2]]',
      '0\t:ok\t:read\t[7 3]',
      '1\t:info\t:cas\t:timeout',
    ]
    const events = readHistory(lines.map((line) => `INFO  jepsen.util - ${line}`).join('\n'))
    expect(pairEvents(events).map(({ key, input, output }) => [key, input, output])).toEqual([
      [7, null, 3],
      [8, [1, 2], null],
    ])
    expect(readHistory('INFO x - 0 :invoke :write [1 2]', { keyed: true })[0]).toMatchObject({
      key: 1,
      value: 2,
    })
  })

  it('reads EDN maps', () => {
    const text = [
      '{:process 0, :type :invoke, :f :append, :key "0", :value "x 0 \\"y"}',
      '#jepsen.history.Op{:index 1, :process 0, :type :ok, :f :append, :key "0", :value "x 0 \\"y", :time 12}',
      '{:process :nemesis, :type :info, :f :start, :value {:n1 #{:n2}}}',
      '{:process 1, :type :invoke, :f :get, :key "0", :value nil}',
    ].join('\n')
    const operations = pairEvents(readHistory(text))
    expect(operations).toHaveLength(2)
    expect(operations[0]).toMatchObject({ f: 'append', key: '0', input: 'x 0 "y', outcome: 'ok' })
    expect(operations[1]).toMatchObject({
      f: 'get',
      outcome: 'info',
      completedAt: Number.POSITIVE_INFINITY,
    })
  })

  const WRITE = [
    '{:process 0, :type :invoke, :f :write, :value 1, :time 7}',
    '{:process :nemesis, :type :info, :f :start, :value nil}',
    '{:process 0, :type :ok, :f :write, :value 1, :time 9}',
  ]
  const READ = [
    '{:process 1, :type :invoke, :f :read, :value nil, :time 8}',
    '{:process 1, :type :ok, :f :read, :value 2, :time 10}',
  ]
  const json = (lines: readonly string[]) =>
    lines.map((line) =>
      line
        .replace(/ (:[a-z]+)([,}])/g, ' "$1"$2')
        .replace(/:([a-z]+) /g, '"$1": ')
        .replace(/nil/g, 'null'),
    )
  it.each([
    ['maps one after the other in a line', `${WRITE.join(' ')}\n${READ.join(' ')}`],
    ['maps over several lines', [...WRITE, ...READ].join('\n').replaceAll(', ', ',\n ')],
    ['a vector', `[${[...WRITE, ...READ].join('\n ')}]\n`],
    ['a list, with comments', `; a run\n(${WRITE.join('\n')}\n ; "then\n${READ.join(' ')} )`],
    [
      'tagged records',
      `[${[...WRITE, ...READ].map((map) => `#jepsen.history.Op${map}`).join(' ')}]`,
    ],
    ['a byte-order mark and Windows line ends', `\uFEFF${[...WRITE, ...READ].join('\r\n')}`],
    ['discarded forms', `[#_{:a 1} ${[...WRITE, ...READ].join(' #_ #_ 1 2 ')}]`],
    ['a JSON array', `[${json([...WRITE, ...READ]).join(',\n')}]`],
    ['JSON objects in one line', json([...WRITE, ...READ]).join(' ')],
    [
      'JSON objects over several lines',
      json([...WRITE, ...READ])
        .join('\n')
        .replaceAll(', ', ',\n'),
    ],
  ])('reads all events from %s', (_, text) => {
    const events = readHistory(text)
    expect(events.map(({ process, type, f }) => `${process} ${type} ${f}`)).toEqual([
      '0 invoke write',
      '0 ok write',
      '1 invoke read',
      '1 ok read',
    ])
    expect(checkLinearizable(events, casRegister()).verdict).toBe('violation')
  })

  it('keeps EDN values distinct that JSON does not have', () => {
    const text = '{:process 0 :type :invoke :f :write :value [##Inf ##-Inf nil \\a "a\nb" #{1}]}'
    expect(readHistory(text)[0]?.value).toEqual(['##Inf', '##-Inf', null, '\\a', 'a\nb', [1]])
  })

  it("skips the test's map, stack traces and results in a complete Jepsen log", () => {
    const text = [
      '2024-05-06 10:00:00,001{GMT}\tINFO\t[main] jepsen.core: Running test:',
      ' {:concurrency 2, :nemesis nil',
      '  :history [0 :ok :write 7]}',
      '2024-05-06 10:00:01,001{GMT}\tINFO\t[worker 0] jepsen.util: 0\t:invoke\t:write\t1',
      '2024-05-06 10:00:02,001{GMT}\tWARN\t[nemesis] jepsen.core: no fault',
      'java.lang.RuntimeException: no route',
      '\tat example.Net.cut(Net.java:1)',
      '2024-05-06 10:00:02,002{GMT}\tINFO\t[worker 0] jepsen.util: 0\t:ok\t:write\t1',
    ]
    expect(readHistory(text.join('\n')).map(({ type, line }) => [type, line])).toEqual([
      ['invoke', 4],
      ['ok', 8],
    ])
  })

  it('reads the JSON lines that it has written', () => {
    const events = generate({ seed: 3, model: 'mvcc', operations: 60, infoRate: 0.1 })
    const read = readHistory(`\n${toLines(events)}`).map(({ line, ...event }) => event)
    expect(pairEvents(read)).toEqual(pairEvents(events))
  })

  it.each([
    ['{"process":0}', /line 1: expected type to be invoke, ok, fail or info, found none/],
    ['{"process":0,"type":"invoke","f":"read"}\n{"process":', /line 2: expected a JSON object: /],
    ['{"process":0,"type":"invoke","f":"read"}\n\n[1]', /line 3: expected a JSON object/],
    [
      '{"process":{},"type":"invoke","f":"read"}',
      /line 1: expected a process, a number or a string, found {}/,
    ],
    [
      '{"process":0,"type":"invoke","f":"read","time":5}\n{"process":0,"type":"ok","f":"read","time":4}',
      /line 2: time of process 0 goes back from 5 to 4/,
    ],
    // In JavaScript 2^53 and the next integer are the same number, so a read of the wrong one would count as
    // correct.
    [
      '{"process":0,"type":"invoke","f":"write","value":[1,9007199254740993]}',
      /line 1: expected whole numbers up to 2\^53, found about 9007199254740992: write larger/,
    ],
    ['{:process 0, :type :invoke, :f :write, :value 9007199254740993}', /line 1: .* up to 2\^53/],
    ['INFO  jepsen.util - 3\t:invoke\t:read\tnil\nnonsense', /line 2: expected a process/],
    ['INFO  jepsen.util - 3\t:invoke\t:cas\t[1 2', /line 1: expected a value at column 5/],
    ['[{:process 0, :type :invoke, :f :read}\n', /line 2: expected \] at the end/],
    ['{:process 0, :type :invoke, :f :read}\n{:process 0', /line 2: expected a value at column 12/],
    ['nonsense', /line 1: expected JSON objects, EDN maps, or a Jepsen log/],
  ])('rejects an invalid line with its position: %j', (text, message) => {
    expect(() => readHistory(text)).toThrow(message)
  })

  it.each([
    [
      ['0 invoke read', '0 invoke read'],
      /line 2: process 0 invokes read while its read is still open/,
    ],
    [['0 ok read'], /line 1: process 0 completes read, but it has nothing open/],
    [
      ['0 invoke read', '0 ok write'],
      /line 2: process 0 completes write, but what it invoked was read/,
    ],
  ])('rejects an impossible sequence of events: %j', (lines, message) => {
    const text = lines.map((line) => {
      const [process, type, f] = line.split(' ')
      return JSON.stringify({ process: Number(process), type, f })
    })
    expect(() => pairEvents(readHistory(text.join('\n')))).toThrow(message)
  })
})
