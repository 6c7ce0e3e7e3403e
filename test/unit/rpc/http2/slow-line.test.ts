/** Large answers over slow lines, whose clients measure the line by the answers to their PINGs. */
import { expect, test } from 'vitest'
import { type Asked, GoPeer } from './go-peer.js'

const many = (count: number, asked: Asked): Asked[] => Array.from({ length: count }, () => asked)
const SMALL = { workMs: 900, bytes: 300 }
const LARGE = { workMs: 5, bytes: 10_000_000 }

test.each<[string, Asked[]]>([
  ['of a new connection', [LARGE, LARGE]],
  ['after five slow small ones', [...many(5, SMALL), LARGE, LARGE]],
  ['after thirty slow small ones', [...many(30, SMALL), LARGE, LARGE]],
  ['that take long to prepare', many(20, { workMs: 900, bytes: 500_000 })],
  ['of growing size', many(20, SMALL).flatMap((one, i) => [one, { workMs: 5, bytes: 5e4 * i }])],
  [
    'among those of middle size',
    [500_000, 10_000, 500_000, 500_000].map((bytes) => ({ workMs: 900, bytes })),
  ],
])('a large answer takes no longer when answers to PINGs wait: %s', { tags: 'slow' }, (_, work) => {
  for (const roundTripMs of [2, 50, 200]) {
    const line = { roundTripMs, bytesPerMs: 12_500 }
    const waiting = new GoPeer(line, work, true)
    const prompt = new GoPeer(line, work, false)
    waiting.run()
    prompt.run()
    expect(waiting.took.length).toBe(work.length)
    for (const [i, ms] of waiting.took.entries())
      expect(ms).toBeLessThan((prompt.took[i] ?? 0) + roundTripMs)
  }
})

test('with small answers, nearly every PING is answered together with a response', () => {
  const line = { roundTripMs: 1, bytesPerMs: 12_500 }
  const peer = new GoPeer(line, many(1_000, { workMs: 10, bytes: 300 }), true)
  peer.run()
  expect(peer.writes).toBeLessThan(1_030)
})
