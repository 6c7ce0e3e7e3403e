import { expect, it } from 'vitest'
import { CatchUpEstimator } from '../../../src/node/status/readiness.js'

function left(...samples: readonly (readonly [at: number, entries: number, bytes?: number])[]) {
  const catchUp = new CatchUpEstimator()
  for (const [at, entries, bytes = null] of samples)
    catchUp.note(at, { entries, snapshotBytes: bytes })
  return catchUp.msLeft
}

it('the time left follows from how many entries were applied lately', () => {
  expect(left([0, 9_000], [100, 0], [1_000, 8_000], [2_000, 6_000])).toBe(4_000)
  expect(left([0, 9_000])).toBe(null)
  expect(left([0, 9_000], [1_000, 9_500])).toBe(null)
  expect(left([0, 300], [1_000, 99])).toBe(null)
})

it('while a snapshot is received, the time left is that of its bytes', () => {
  expect(left([0, 9_000, 500], [1_000, 9_100, 400])).toBe(4_000)
  expect(left([0, 9_000, 500], [1_000, 9_000, 400], [2_000, 9_000])).toBe(null)
})
