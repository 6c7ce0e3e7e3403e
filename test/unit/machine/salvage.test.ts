import { expect, test } from 'vitest'
import { chance, nextInt, type RandomState, seededRandom } from '../../../src/base/random.js'
import { finish } from '../../../src/base/steps.js'
import { SalvagedStore } from '../../../src/machine/backup/salvage.js'
import { intervalWith } from '../../../src/machine/kv/intervals.js'
import { KvMachine } from '../../../src/machine/kv/kv-machine.js'
import { KV_LIMITS } from '../../../src/machine/kv/limits.js'
import { SMALL_PAGES } from '../../../src/sim/limits.js'
import { b, compare, op, speak, t } from './helpers.js'

/** Some are longer than a page. */
const KEYS = Array.from({ length: 60 }, (_, i) => `k${i}`.padEnd(i % 20 === 0 ? 300 : 0, '-'))

/** Sends the same commands to all machines. Comparisons hold on the first one. */
function write(machines: readonly KvMachine[], random: RandomState, count: number): void {
  const talks = machines.map(speak)
  for (let i = 0; i < count; i++) {
    const [key, other] = [KEYS[nextInt(random, 0, 59)]!, KEYS[nextInt(random, 0, 59)]!]
    const value = `${nextInt(random, 0, 1e6)}`.repeat(nextInt(random, 0, 30))
    const [kind, { revision }] = [nextInt(random, 0, 19), machines[0]!]
    const [now] = talks[0]!.query({ key }).kvs
    const condition =
      kind === 4
        ? compare({ key, target: 3, targetUnion: { $case: 'value', value: now?.value ?? b('') } })
        : compare({
            key,
            target: 2,
            targetUnion: { $case: 'modRevision', value: now?.modRevision ?? 0 },
          })
    for (const talk of talks) {
      if (kind === 0) talk.compact(revision - 5)
      else if (kind <= 3) talk.del({ key })
      else if (kind <= 6)
        talk.txn({ compare: [condition], success: [op.put({ key: other, value })] })
      else if (kind === 7) talk.put({ key, ignoreValue: true })
      else talk.put({ key, value })
    }
  }
}

function salvaged(seed: number, unreadableShare: number) {
  const random = seededRandom(seed)
  const whole = new KvMachine({ ...KV_LIMITS, ...SMALL_PAGES })
  write([whole], random, 150)
  const { pages, chunks } = whole.checkpointPages(new Set())
  const copies = (all: Iterable<Uint8Array>) => Array.from(all, (one) => one.slice())
  const content = Buffer.concat(copies({ [Symbol.iterator]: () => pages.content }))
  const table = copies(chunks)
  const file = { index: 1, digest: '', bytes: content.length }
  pages.end(file)
  for (let at = 0; at < content.length; at += 200)
    if (chance(random, unreadableShare)) content[at]! ^= 1
  const store = new SalvagedStore()
  const readNow = (_: unknown, at: number, length: number) => content.subarray(at, at + length)
  finish(store.restorePages(table, { files: [file], readNow, read() {}, damaged() {}, close() {} }))
  write([whole, store], random, 30)
  const saved = new Map([...store.saved().versions()].map((one) => [one.key, t(one.value)]))
  const truth = (key: string) =>
    speak(whole)
      .query({ key })
      .kvs.map(({ value }) => t(value))[0]
  return { whole, store, saved, truth, ...store.losses() }
}

test('an intact checkpoint gives every key, and the same revision', () => {
  const { whole, store, saved, truth, lost, uncertain } = salvaged(1, 0)
  expect(KEYS.map((key) => saved.get(key))).toEqual(KEYS.map(truth))
  expect([lost, uncertain, store.revision]).toEqual([[], [], whole.revision])
})

test('every key is either saved with its value, or named', { tags: 'slow' }, () => {
  const counts = { right: 0, lost: 0, uncertain: 0 }
  for (let seed = 1; seed <= 60; seed++) {
    const { saved, savedKeys, truth, lost, uncertain } = salvaged(
      seed,
      [0.01, 0.05, 0.3][seed % 3]!,
    )
    expect(saved.size).toBe(savedKeys)
    for (const key of KEYS) {
      if (intervalWith(uncertain, key) !== null) counts.uncertain++
      else if (lost.some(({ first, last }) => first <= key && key <= last)) {
        counts.lost++
        expect(saved.has(key)).toBe(false)
      } else {
        counts.right++
        expect(saved.get(key), `seed ${seed}, ${key}`).toBe(truth(key))
      }
    }
  }
  expect(Math.min(counts.lost, counts.uncertain)).toBeGreaterThan(100)
  expect(counts.right).toBeGreaterThan(counts.lost + counts.uncertain)
})
