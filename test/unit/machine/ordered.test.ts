import fc from 'fast-check'
import { expect, test } from 'vitest'
import { finish } from '../../../src/base/steps.js'
import type { History } from '../../../src/machine/kv/history.js'
import { spanOf } from '../../../src/machine/kv/history.js'
import { Foremost } from '../../../src/machine/kv/sorting.js'
import { Store } from '../../../src/machine/kv/store.js'

const VALUE = spanOf(new Uint8Array(1))

/** Enough keys for several blocks, in an order that depends on the seed. */
test('keys are visited in order and counted like those of a sorted list', () => {
  const rounds = fc.array(
    fc.record({ first: fc.nat(4_000), keys: fc.nat(1_500), step: fc.constantFrom(1, 3, 7, -1) }),
    { minLength: 1, maxLength: 8 },
  )
  const bound = fc.nat(4_200)
  fc.assert(
    fc.property(rounds, bound, bound, (list, one, other) => {
      const store = new Store()
      const model = new Set<string>()
      for (const [i, { first, keys, step }] of list.entries()) {
        for (let n = 0; n < keys; n++) {
          const key = nameOf((((first + n * step) % 4_001) + 4_001) % 4_001)
          const version = store.get(key)
          // Every other round deletes.
          if (i % 2 === 0) {
            store.put(key, VALUE, '0')
            model.add(key)
          } else if (version !== null) {
            store.delete(version)
            model.delete(key)
          }
        }
        store.commit()
        if (i % 3 === 2 && store.revision > store.compactRevision) {
          store.compact(store.revision)
          while (store.collect(1_000)) {}
        }
      }
      const [low, high] = [nameOf(Math.min(one, other)), nameOf(Math.max(one, other))]
      const sorted = [...model].sort()
      const within = sorted.filter((key) => key >= low && key < high)
      const { ordered } = store
      expect(ordered.count(low, high)).toBe(within.length)
      expect(ordered.count('', null)).toBe(sorted.length)
      expect(visited((visit) => ordered.scan(low, high, visit))).toEqual(within)
      expect(visited((visit) => ordered.scanBack(low, high, visit))).toEqual(within.toReversed())
      expect(visited((visit) => ordered.scanBack('', null, visit))).toEqual(sorted.toReversed())
    }),
    { numRuns: 60 },
  )
})

const nameOf = (i: number): string => String(i).padStart(5, '0')

/** Returns the keys that exist. */
function visited(scan: (visit: (history: History) => boolean) => void): string[] {
  const keys: string[] = []
  scan(({ key, versions }) => {
    if (versions.at(-1)?.deleted === false) keys.push(key)
    return true
  })
  return keys
}

test('the first of many items are those of a stable sort', () => {
  const items = fc.array(fc.nat(50), { maxLength: 100 })
  const most = fc.constantFrom(1, 3, 500, 6_000, Number.POSITIVE_INFINITY)
  fc.assert(
    fc.property(items, fc.constantFrom(1, 100, 300), most, (some, repeated, max) => {
      const all = Array.from({ length: some.length * repeated }, (_, place) => ({
        rank: (some[place % some.length] ?? 0) * ((place % 3) + 1),
        place,
      }))
      const foremost = new Foremost<(typeof all)[number]>((a, b) => a.rank - b.rank, max)
      for (const item of all) foremost.add(item)
      expect(finish(foremost.sorted())).toEqual(
        all.toSorted((a, b) => a.rank - b.rank).slice(0, max),
      )
    }),
    { numRuns: 50 },
  )
})
