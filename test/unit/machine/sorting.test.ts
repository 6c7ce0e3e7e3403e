import fc from 'fast-check'
import { expect, test } from 'vitest'
import { finish } from '../../../src/base/steps.js'
import { TopK } from '../../../src/machine/kv/sorting.js'

test('the first of many items are those of a stable sort', () => {
  const items = fc.array(fc.nat(50), { maxLength: 100 })
  const most = fc.constantFrom(1, 3, 500, 6_000, Number.POSITIVE_INFINITY)
  fc.assert(
    fc.property(items, fc.constantFrom(1, 100, 300), most, (some, repeated, max) => {
      const all = Array.from({ length: some.length * repeated }, (_, place) => ({
        rank: (some[place % some.length] ?? 0) * ((place % 3) + 1),
        place,
      }))
      const foremost = new TopK<(typeof all)[number]>((a, b) => a.rank - b.rank, max)
      for (const item of all) foremost.add(item)
      expect(finish(foremost.sorted())).toEqual(
        all.toSorted((a, b) => a.rank - b.rank).slice(0, max),
      )
    }),
    { numRuns: 50 },
  )
})
