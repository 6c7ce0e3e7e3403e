import { expect, it } from 'vitest'
import { checkLinearizable, multiRegister, readHistory } from '../../../src/check/index.js'
import { hasOnlyTransactions } from '../../../src/check/models/transactions.js'
import { counterexampleRows } from '../../../src/check/report.js'

const history = (...transactions: [asked: string, answered: string][]) =>
  readHistory(
    transactions
      .map(
        ([asked, answered], process) =>
          `{:process ${process} :type :invoke :f :txn :value ${asked}}\n` +
          `{:process ${process} :type :ok :f :txn :value ${answered}}`,
      )
      .join('\n'),
  )

const write = '[[:write :x 1] [:write :y 1]]'

it('recognises transactions by their values', () => {
  const events = history([write, write])
  expect(hasOnlyTransactions(events)).toBe(true)
  expect(hasOnlyTransactions(events.map((event) => ({ ...event, value: [['x', 1]] })))).toBe(false)
})

it('finds a transaction that read half of another', () => {
  const events = history(
    [write, write],
    ['[[:w :y 2] [:w :x 2]]', '[[:w :y 2] [:w :x 2]]'],
    ['[[:r :x nil] [:r :y nil]]', '[[:r :x 2] [:r :y 1]]'],
  )
  const { verdict, counterexample } = checkLinearizable(events, multiRegister())
  expect(verdict).toBe('violation')
  expect(counterexampleRows(counterexample!).flat()).toContain('it read :y = 1, but found :y = 2')
})

it('a transaction reads its own writes', () => {
  const asked = '[[:r :x nil] [:w :x 1] [:r :x nil]]'
  const read = (value: string) => `[[:r :x nil] [:w :x 1] [:r :x ${value}]]`
  const verdictOf = (value: string) =>
    checkLinearizable(history([asked, read(value)]), multiRegister()).verdict
  expect([verdictOf('1'), verdictOf('nil')]).toEqual(['ok', 'violation'])
})

it.each([
  [
    '[[:append :x 1]]',
    '[[:append :x 1]]',
    /^multi-register supports lists of .*, not txn .*append/,
  ],
  ['[[:r :x nil]]', 'nil', /^process 0: nil is not a valid result of/],
  ['[[:r :x nil]]', '[[:r :y 1]]', /^process 0: .* is not a valid result of/],
])('rejects %s with the answer %s', (asked, answered, message) => {
  expect(() => checkLinearizable(history([asked, answered]), multiRegister())).toThrow(message)
})
