import { expect, it } from 'vitest'
import { timeAheadProblems, wrongClockProblems } from '../../../src/node/status/clock-problems.js'

/** As n1 sees them. */
function problemsOf(offsets: readonly number[], errorMs: number) {
  const clocks = offsets.map(
    (ms, i) => [`n${i + 1}`, { ms, errorMs: i === 0 ? 0 : errorMs }] as const,
  )
  return wrongClockProblems(new Map(clocks), 1).map(({ member, cause }) => `${member}: ${cause}`)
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

it.each([
  ['all clocks were set back by two hours', 7_200_000, [0, 0, 0, 0], ['120 min']],
  ['a faulty peer reports a later time', 30_000, [0, 0, 0, 60_000], ['30 s']],
  ['a faulty peer reports an earlier time', 30_000, [0, 0, 0, -60_000], ['30 s']],
  ['the lead is within the bounds', 1_000, [0, 0, 0, 0], []],
  ['only its own clock is slow', 60_000, [0, 60_000, 60_000, 60_000], []],
  ['its readings of the peers predate a step forward', 0, [0, -60_000, -60_000, -60_000], []],
  ['no peer reports its time', 60_000, [0], []],
])('a replica judges the agreed time when %s', (_, aheadMs, offsets, expected) => {
  const clocks = offsets.map((ms) => ({ ms, errorMs: 0 }))
  const durations = timeAheadProblems(aheadMs, clocks, 1).map(
    ({ cause }) => /\d+ \w+/.exec(cause)?.[0],
  )
  expect(durations).toEqual(expected)
})
