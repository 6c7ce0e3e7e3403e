import { expect, it } from 'vitest'
import { wrongClocks } from '../../../src/node/status/clock-problems.js'

/** As n1 sees them. */
function problemsOf(offsets: readonly number[], errorMs: number) {
  const clocks = offsets.map(
    (ms, i) => [`n${i + 1}`, { ms, errorMs: i === 0 ? 0 : errorMs }] as const,
  )
  return wrongClocks(new Map(clocks), 1).map(({ member, cause }) => `${member}: ${cause}`)
}

it.each([
  ['within the bound', [0, 250, -250, 100], 0, []],
  ['of a peer', [0, 0, 2_000, 0], 5, ['n3: it is 2.0 s ahead of those of 3 other replicas']],
  ['of its own', [0, 60_000, 60_000], 5, ['n1: it is 60.0 s behind those of 2 other replicas']],
  ['that only one peer contradicts', [0, 60_000], 5, []],
  ['behind slow links', [0, 1_500, -1_500, 1_500], 2_000, []],
])('a replica judges a clock %s', (_, offsets, errorMs, expected) => {
  expect(problemsOf(offsets, errorMs)).toEqual(expected)
})
