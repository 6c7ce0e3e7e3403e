/** A comparison of the revisions of a range searches the changes instead of the keys, if those are fewer. */
import fc from 'fast-check'
import { expect, it, vi } from 'vitest'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { Store } from '../../../src/machine/kv/store.js'
import { runTxn } from '../../../src/machine/kv/txn.js'
import { b, compare, txn } from './helpers.js'

const KEYS = 30
const keyOf = (n: number) => String(n).padStart(4, '0')
const spanOf = (text: string) => ({ bytes: b(text), from: 0, to: text.length })

function filled(length: number) {
  const store = new Store(undefined, { ...KV_LIMITS, stepKeys: 2, pageBytes: 512 })
  const mods = new Map<string, number>()
  const write = (changes: Iterable<readonly [n: number, isPut: boolean]>) => {
    for (const [n, isPut] of new Map(changes)) {
      const key = keyOf(n)
      if (isPut) {
        store.put(spanOf(key), spanOf('v'), '0')
        mods.set(key, store.revision + 1)
      } else if (mods.delete(key)) store.delete(key)
    }
    store.commit()
  }
  write(Array.from({ length }, (_, n) => [n, true]))
  return { store, mods, write }
}

/** Runs it as a query, between whose steps the store may change. */
function isOlder(store: Store, key: string, rangeEnd: string, value: number, between = () => {}) {
  const { revision } = store
  const one = compare({
    key,
    rangeEnd,
    target: 2,
    result: 2,
    targetUnion: { $case: 'modRevision', value },
  })
  store.pin(revision)
  for (const steps = runTxn(store, txn({ compare: [one] }), revision); ; between()) {
    const step = steps.next()
    if (step.done !== true) continue
    store.unpin(revision)
    return Object(step.value).succeeded
  }
}

it('has the result of comparing each key, also with deletions and compactions before and during it', {
  tags: 'slow',
}, () => {
  const round = fc.record({
    changes: fc.array(fc.tuple(fc.nat(KEYS), fc.boolean()), { maxLength: 3 }),
    compactsBehind: fc.option(fc.nat(8), { freq: 2 }),
    collects: fc.nat(40),
    from: fc.nat(KEYS),
    to: fc.option(fc.nat(KEYS + 1)),
  })
  const property = fc.property(
    fc.array(round, { minLength: 10, maxLength: 20 }),
    fc.boolean(),
    (rounds, isBusy) => {
      const { store, mods, write } = filled(KEYS)
      let turn = 0
      const change = () => {
        const { changes, compactsBehind, collects } = rounds[turn++ % rounds.length]!
        write(changes)
        const revision = store.revision - (compactsBehind ?? store.revision)
        if (revision > Math.max(0, store.compactRevision)) store.compact(revision)
        store.collect(collects)
      }
      for (const { from, to } of rounds) {
        change()
        const [low, high] = [keyOf(from), to === null ? '\0' : keyOf(to)]
        for (let behind = -1; behind < 7; behind++) {
          const value = store.revision - behind
          const inRange = [...mods].filter(([key]) => key >= low && (to === null || key < high))
          const expected = Math.max(0, ...inRange.map(([, mod]) => mod)) < value
          expect(isOlder(store, low, high, value, isBusy ? change : undefined)).toBe(expected)
        }
      }
    },
  )
  fc.assert(property, { seed: 1, numRuns: 100 })
})

it('passes no unchanged key', () => {
  const { store, write } = filled(500)
  write([[499, true]])
  const scan = vi.spyOn(store.versions, 'scan')
  const results = [499, 500].map((end) => isOlder(store, keyOf(0), keyOf(end), store.revision))
  expect([results, scan.mock.calls.length]).toEqual([[true, false], 0])
})
