import { expect, it } from 'vitest'
import { fitToWidth, wrapText } from '../../../src/cli/format/narrow.js'

const gridOf = (...lines: string[]) => {
  const [head, ...rows] = lines.map((line) => line.split('|'))
  return { head: head!, rows }
}
const statusAt = (host: string) =>
  gridOf(
    'name|endpoint|role|term|applied|trails leader by|blocks|faults|state hash|version',
    `n1|${host}:2379|pre-candidate|2|7|2|n2,n3|-|0123456789abcdef|0.6.0`,
    `n2|${host}:2389|leader|3|9|0|-|-|fedcba9876543210|0.6.0`,
    `-|${host}:2399|no answer: connection refused|||||||`,
  )

it('a table that fits stays as it is', () => {
  expect(fitToWidth(statusAt('h'), 130)).toEqual({ ...statusAt('h'), lines: [] })
})

it('columns that do not fit become lines', () => {
  expect(fitToWidth(statusAt('h'), 80)).toEqual({
    ...gridOf(
      'name|endpoint|role|term|applied|lag|state hash',
      'n1|h:2379|pre-candidate|2|7|2|01234567',
      'n2|h:2389|leader|3|9|0|fedcba98',
      '-|h:2399|no status||||',
    ),
    lines: ['h:2399: no answer: connection refused', 'n1 blocks: n2,n3', 'n1, n2 version: 0.6.0'],
  })
})

it('long addresses give way to the state', () => {
  const host = 'quorate-0.quorate-peers.production.svc'
  const { head, lines } = fitToWidth(statusAt(host), 80)
  expect(head).toEqual(['name', 'role', 'term', 'applied', 'lag', 'state hash'])
  expect(lines).toContain(`n2 endpoint: ${host}:2389`)
})

it.each([
  ['  next:  run `quorate init` on one node', '  next:  run\n  `quorate init` on\n  one node'],
  ['run `quorate member replace n2`', 'run `quorate member\n  replace n2`'],
  ['see docs/something-is-wrong.md now', 'see\n  docs/something-is-wrong.md\n  now'],
])('wraps %j between words', (text, lines) => {
  expect(wrapText(text, 20)).toBe(lines)
})
