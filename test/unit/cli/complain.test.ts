import { expect, it, vi } from 'vitest'
import { complain, exitCodeOf, lineOf } from '../../../src/cli/errors.js'
import { ClientError } from '../../../src/client/errors.js'

it('names the program once, in one line', () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  try {
    complain('quorate: the join token has expired\n  make another')
    complain('no such key')
    expect(write.mock.calls.map(([text]) => text)).toEqual([
      'quorate: the join token has expired make another\n',
      'quorate: no such key\n',
    ])
  } finally {
    write.mockRestore()
  }
})

it.each([
  ['no endpoint answers (127.0.0.1:2399: connection refused)', /start one with quorate dev/],
  ['no endpoint answers (10.0.0.1:2379: connection refused)', /start its nodes/],
  ['no endpoint answers (https://127.0.0.1:1: it does not speak TLS)', /use http:/],
  ['the cluster has not formed yet: waiting for n3', /needs all initial members$/],
  ['too few endpoints: 2 replicas have to agree', /; list all replicas in --endpoints$/],
  ['(too few were asked); name their keys with --cluster-file', /--cluster-file$/],
  ['waiting to join: n2: connection refused', /; quorate status shows what the node needs/],
  ['the data directory of n1 is a copy: n1 runs elsewhere', /; quorate status shows/],
  ['the node is starting', /try again/],
  ['no node answers: 127.0.0.1:2380: unknown method', /peer port/],
  [
    'the deadline passed before 2 replicas agreed (127.0.0.1:1: connection refused)',
    /how many replicas respond/,
  ],
])('%s: names the next step', (message, next) => {
  expect(lineOf(new ClientError('Unavailable', message))).toMatch(next)
})

it('says what to check if the port serves other methods', () => {
  const answer = new ClientError('NotPermitted', 'unknown method', 12)
  expect(lineOf(answer)).toMatch(/^unknown method; check --endpoints: /)
  expect(exitCodeOf(answer)).toBe(2)
})

it.each([
  ['InvalidRequest', 'etcdserver: authentication failed, invalid user ID or password', 3],
  ['InvalidRequest', 'etcdserver: user name is empty', 3],
  ['NotPermitted', 'etcdserver: permission denied', 7],
] as const)(
  'ends with the same code for all that the caller may not do: %s, %s',
  (kind, message, code) => {
    expect(exitCodeOf(new ClientError(kind, message, code))).toBe(6)
  },
)

it.each([
  ['Unavailable', 3, /whether a majority/],
  ['Indeterminate', 4, /outcome unknown/],
] as const)('%s after a rejection for lack of a leader exits with %i', (kind, code, next) => {
  const error = new ClientError(kind, 'Deadline exceeded; before that: etcdserver: no leader', 4)
  expect(exitCodeOf(error)).toBe(code)
  expect(lineOf(error)).toMatch(next)
})
