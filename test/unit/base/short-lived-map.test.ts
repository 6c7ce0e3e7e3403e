import { expect, test } from 'vitest'
import { nextInt, seededRandom } from '../../../src/base/random.js'
import { ShortLivedMap } from '../../../src/base/short-lived-map.js'

test('it has the entries of a Map in the same order, also after it was empty', {
  tags: 'slow',
}, () => {
  const random = seededRandom(1)
  const map = new ShortLivedMap<object>()
  const model = new Map<number, object>()
  for (let step = 0; step < 3_000; step++) {
    const key = nextInt(random, 0, 100) * 2 ** (16 * nextInt(random, 0, 2))
    const value = { step }
    const deleted = step % 1_000 === 999 ? [...model.keys()] : step % 5 === 0 ? [key] : []
    for (const one of [map, model]) {
      one.set(key, value)
      for (const gone of deleted) one.delete(gone)
    }
    // Compared as text: a deep comparison in each step takes ten seconds in all.
    const [ours, theirs] = [map, model].map((one) =>
      JSON.stringify([one.size, one.get(key), [...one]]),
    )
    expect(ours).toBe(theirs)
  }
})

test('an iteration leaves out what is added or deleted meanwhile', () => {
  const map = new ShortLivedMap([1, 2, 3].map((key) => [key, { key }] as const))
  const seen: number[] = []
  for (const { key } of map.values()) {
    seen.push(key)
    if (key !== 1) continue
    map.delete(2)
    map.set(4, { key: 4 })
  }
  expect(seen).toEqual([1, 3])
})
