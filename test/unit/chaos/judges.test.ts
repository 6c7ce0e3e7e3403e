/** The checks of the chaos suite detect what they are made for. */
import { describe, expect, test } from 'vitest'
import { LocalProcess } from '../../../src/cli/local/process.js'
import type { HistoryLine, OpType } from '../../suites/chaos/support/history.js'
import { judgeLists } from '../../suites/chaos/support/lists.js'
import { judgeLog } from '../../suites/chaos/support/verdict.js'

/** `[process, type, value]` of appends, or of reads where the value is a list's text after `=`. */
function history(...events: [process: number, type: OpType, what: string][]): HistoryLine[] {
  return events.map(([process, type, what], i) => {
    const isRead = what.startsWith('=')
    const value = isRead ? what.slice(1) || null : what
    return { process, type, f: isRead ? 'get' : 'append', key: 'l0', value, time: i }
  })
}

const appended = (process: number, element: number): [number, OpType, string][] => [
  [process, 'invoke', `${element};`],
  [process, 'ok', `${element};`],
]
const read = (process: number, elements: string): [number, OpType, string][] => [
  [process, 'invoke', '='],
  [process, 'ok', `=${elements}`],
]

describe('judgeLists', () => {
  test('accepts a correct history, and operations with an unknown outcome', () => {
    const unknown: [number, OpType, string][] = [
      [3, 'invoke', '3;'],
      [3, 'info', '3;'],
      [4, 'invoke', '4;'],
      [4, 'info', '4;'],
    ]
    const lines = history(
      ...read(9, ''),
      ...appended(1, 1),
      ...unknown,
      ...appended(2, 2),
      ...read(9, '1;2;'),
      ...read(9, '1;2;4;'),
    )
    expect(judgeLists(lines)).toEqual([])
  })

  test.each<[string, HistoryLine[]]>([
    ['1, acknowledged, is missing', history(...appended(1, 1), ...read(9, ''))],
    ['is there twice', history(...appended(1, 1), ...read(9, '1;1;'))],
    [
      'disagree on the order',
      history(...appended(1, 1), ...appended(2, 2), ...read(9, '1;2;'), ...read(9, '2;1;')),
    ],
    ['7 was never appended', history(...read(9, '7;'))],
    [
      'although its append was refused',
      history([1, 'invoke', '1;'], [1, 'fail', '1;'], ...read(9, '1;')),
    ],
    ['was read before it was appended', history(...read(9, '1;'), ...appended(1, 1))],
    [
      'came after one of 1',
      history([1, 'invoke', '1;'], [1, 'info', '1;'], ...read(9, '1;'), ...read(9, '')),
    ],
  ])('reports: %s', (problem, lines) => {
    expect(judgeLists(lines).join('\n')).toContain(problem)
  })
})

test.each<[string, number[], boolean]>([
  ['process.exit(0)', [0], false],
  ['process.exit(8)', [8], false],
  ['process.exit(1)', [0], true],
  ['process.exit(0)', [], true],
  ['process.kill(process.pid)', [8], true],
])(
  'reports a node that ended by %s, unless the code is among %j',
  { tags: 'slow' },
  async (code, expected, fails) => {
    const node = new LocalProcess([process.execPath, '-e', code])
    node.mayExit(...expected)
    await node.ended
    expect(node.failure !== null).toBe(fails)
  },
)

test('reports log lines of unexpected errors', () => {
  const fine = '{"level":30,"msg":"listening"}\n{"level":40,"msg":"the disk is nearly full"}\n'
  expect(judgeLog('n1', fine)).toEqual([])
  for (const bad of [
    '{"level":60,"msg":"an error that nothing handles"}',
    'TypeError: x is not a function',
    '    at Raft.step (file:///dist/raft.js:10:3)',
    '(node:1) UnhandledPromiseRejectionWarning',
  ])
    expect(judgeLog('n1', `${fine}${bad}\n`)).not.toEqual([])
})
