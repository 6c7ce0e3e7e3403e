import { describe, expect, it } from 'vitest'
import { checkLinearizable, type HistoryEvent, multiVersion } from '../../../src/check/index.js'

type Fields = Omit<HistoryEvent, 'process' | 'type' | 'f'>
const one = (f: string, asked: Fields, answered: Fields): HistoryEvent[] => [
  { process: 0, type: 'invoke', f, ...asked },
  { process: 0, type: 'ok', f, ...answered },
]
const verdict = (...events: HistoryEvent[][]) =>
  checkLinearizable(events.flat(), multiVersion()).verdict
const put = (revision: number, value = '1') =>
  one('put', { key: 'a', value }, { more: { revision } })

describe('answers of a multi-version store', () => {
  it('a deleted key has mod_revision 0, as in etcd', () => {
    const gone = one('delete', { key: 'a' }, { more: { revision: 3, deleted: 1 } })
    const read = one('get', { key: 'a' }, { value: null, more: { revision: 3, mod: 0 } })
    expect(verdict(put(2), gone, read)).toBe('ok')
  })

  it('a transaction reads what it wrote', () => {
    const success = [
      ['put', 'a', '1'],
      ['get', 'a'],
    ]
    const txn = (read: { value: string; mod: number } | null) =>
      one(
        'txn',
        { value: { compare: [], success, failure: [] } },
        { value: { succeeded: true, results: [null, read] }, more: { revision: 2 } },
      )
    expect(verdict(txn({ value: '1', mod: 2 }))).toBe('ok')
    expect(verdict(txn(null))).toBe('violation')
  })

  it('a transaction with results of the branch that did not run is a violation', () => {
    const value = { compare: [['mod', 'a', '=', 2]], success: [], failure: [['get', 'b']] }
    const txn = (results: null[]) =>
      one('txn', { value }, { value: { succeeded: true, results }, more: { revision: 2 } })
    expect(verdict(put(2), txn([]))).toBe('ok')
    expect(verdict(put(2), txn([null]))).toBe('violation')
  })

  it('values are compared as they are, not as JSON', () => {
    const value = { compare: [['value', 'a', '<', 'a b']], success: [['put', 'b', '1']] }
    const txn = one('txn', { value }, { value: { succeeded: true }, more: { revision: 3 } })
    expect(verdict(put(2, 'a'), txn)).toBe('ok')
  })

  it('a range without an end contains all keys from its start, in the order of their bytes', () => {
    const keys = ['a', 'z', '\uff21', '\u{1f600}']
    const puts = keys.map((key, i) => one('put', { key, value: 1 }, { more: { revision: i + 2 } }))
    const range = (end: string, shown: string[]) =>
      one(
        'range',
        { key: 'b', more: { end } },
        { value: shown.map((key) => [key, 1]), more: { revision: 5 } },
      )
    for (const end of ['', '\0']) {
      expect(verdict(...puts, range(end, keys.slice(1)))).toBe('ok')
      expect(verdict(...puts, range(end, []))).toBe('violation')
    }
    expect(verdict(...puts, range('\u{1f600}', ['z', '\uff21']))).toBe('ok')
  })

  it('rejects revisions that are not numbers instead of ignoring them', () => {
    const old = one('get', { key: 'a', more: { at: '2' } }, { value: '2', more: { revision: 3 } })
    expect(() => verdict(put(2), put(3, '2'), old)).toThrow('expected at to be a number')
  })
})
