import { describe, expect, it } from 'vitest'
import { spanOf } from '../../../src/base/bytes.js'
import { Counts } from '../../../src/machine/kv/counts.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { Store } from '../../../src/machine/kv/store.js'
import { walk } from '../../../src/machine/kv/walk.js'
import { b } from './helpers.js'

/** A store whose keys came in no order, and those keys in order. */
function filled(count: number, lengthOf: (i: number) => number, pageBytes = KV_LIMITS.pageBytes) {
  const store = new Store(new Counts(), { ...KV_LIMITS, pageBytes })
  const keys = Array.from({ length: count }, (_, i) =>
    (Math.imul(i, 0x9e37_79b1) >>> 0).toString(16).padEnd(lengthOf(i), '.'),
  )
  for (const key of keys) store.put(spanOf(b(key)), spanOf(b('v'.repeat(30))), '0')
  store.commit()
  return { store, keys: keys.sort() }
}

function remove(store: Store, keys: readonly string[]) {
  for (const key of keys) store.delete(key)
  store.commit()
}

function compact(store: Store) {
  store.compact(store.revision)
  while (store.collect(256));
}

function read(store: Store, revision: number, isBackwards = false) {
  const keys: string[] = []
  const all = { key: '', end: null }
  const steps = [...walk(store, all, revision, ({ key }) => keys.push(key) > 0, isBackwards)].length
  return { keys, steps }
}

describe.each([30, 150, 1_000, 9_000])('with keys of %i bytes', (length) => {
  const count = Math.ceil(500_000 / (length + 100))

  it('foresees the memory that deleting all keys takes', () => {
    const { store, keys } = filled(count, () => length)
    const foreseen = store.space.emptyingBytes
    remove(store, keys)
    expect(store.space.pages!.memoryBytes / foreseen).toBeGreaterThan(0.8)
    expect(store.space.pages!.memoryBytes / foreseen).toBeLessThan(1.05)
  })

  it('knows the deletions that a compaction keeps, which the next one frees', () => {
    const { store, keys } = filled(count, () => length)
    remove(store, keys)
    compact(store)
    expect(store.space.keptDeletionBytes / store.versions.bytesHeld).toBeCloseTo(1, 1)
    expect(store.space.needsWrite).toBe(true)
    store.put(spanOf(b('a')), spanOf(new Uint8Array(2 ** 20)), '0')
    store.commit()
    expect(store.space.needsWrite).toBe(false)
    compact(store)
    expect([store.space.keptDeletionBytes, store.versions.size]).toEqual([0, 1])
  })
})

it.each([256, 1_024, 8_192])(
  'packing pages of %i bytes changes no key and no count',
  (pageBytes) => {
    const { store, keys } = filled(1_500, (i) => (i % 97 === 0 ? 700 : 9 + (i % 40)), pageBytes)
    const left = keys.filter((_, i) => i % 7 === 0)
    const check = () => {
      expect(read(store, store.revision).keys).toEqual(left)
      expect(keys.filter((key) => store.get(key) !== null)).toEqual(left)
      expect(left.map((high) => store.versions.count({ low: '', high }))).toEqual([...left.keys()])
    }
    remove(
      store,
      keys.filter((_, i) => i % 7 !== 0),
    )
    check()
    expect(read(store, 2).keys).toEqual(keys)
    compact(store)
    check()
  },
)

it.each([false, true])('a range skips deleted keys (backwards: %s)', (isBackwards) => {
  const { store, keys } = filled(2_000, () => 10)
  const left = keys.filter((_, i) => i % 500 === 250)
  remove(
    store,
    keys.filter((key) => !left.includes(key)),
  )
  const { revision } = store
  // The reader still sees these.
  remove(store, [left[0]!, left[2]!])
  const found = read(store, revision, isBackwards)
  expect(found.keys).toEqual(isBackwards ? left.toReversed() : left)
  expect(found.steps).toBeLessThan(12)
})
