import { getEventListeners } from 'node:events'
import { setImmediate } from 'node:timers/promises'
import fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { defineMachine, type ReadonlyStateMap, stateMap } from '../../../src/define/index.js'
import { definedPartsOf } from '../../../src/machine/defined.js'
import { hosted } from './hosted.js'

const shop = defineMachine({
  name: 'shop',
  state: { items: stateMap<number>(), others: stateMap<number>() },
  commands: {
    set(state, map: 'items' | 'others', keys: string[], value: number, fails: boolean = false) {
      for (const key of keys) state[map].set(key, value)
      if (fails) throw new Error('undone')
    },
    remove: ({ items }, key: string) => items.delete(key),
  },
  advance: ({ items, context }) => void (context.time > 0 && items.delete('tea')),
})

/** Lets the watches run, however slow the machine is: each turn runs at least one. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 5; turn++) await setImmediate()
}

function collected<T>(results: AsyncIterable<T>) {
  const seen: T[] = []
  const ended = (async () => {
    for await (const result of results) seen.push(result)
  })()
  return { seen, ended }
}

it('yields the first result, and then each different one', async () => {
  const { machine, client } = hosted(shop)
  const { seen } = collected(machine.watch(({ items }) => ({ left: items.get('tea') })))
  const steps = [
    () => client.set('items', ['tea'], 1),
    () => client.set('items', ['tea', 'coffee'], 1),
    () => client.set('items', ['tea'], 2, true).catch(() => {}),
    () => client.set('items', ['tea'], 3),
    () => machine.advance?.({ index: 2, time: 1 }),
  ]
  for (const step of steps) await settle().then(step)
  await settle()
  expect(seen.map(({ left }) => left)).toEqual([undefined, 1, 3, undefined])
})

it.each([1, 16, 17, 40])('sees a command of %i writes as a whole', async (length) => {
  const { machine, client } = hosted(shop)
  const { seen } = collected(machine.watch(({ items }) => items.size))
  await settle()
  await client.set(
    'items',
    Array.from({ length }, (_, at) => String(at)),
    1,
  )
  await settle()
  expect(seen).toEqual([0, length])
})

it('follows a restore that fills or empties a map', async () => {
  const [{ machine }, other] = [hosted(shop), hosted(shop)]
  const empty = [...machine.snapshot()]
  await other.client.set('items', ['tea'], 1)
  const { seen } = collected(machine.watch(({ items }) => items.has('tea')))
  for (const chunks of [other.machine.snapshot(), empty])
    await settle().then(() => machine.restore(chunks))
  await settle()
  expect(seen).toEqual([false, true, false])
})

it('reads again only for the maps that it has used, and for a waiting consumer', async () => {
  const { machine, client } = hosted(shop)
  const { items, others } = machine.state
  const read = vi.fn(() => items.get('tea') && others.get('tea'))
  const results = machine.watch(read)
  await results.next()
  const next = results.next()
  await client.set('others', ['tea'], 1).then(settle)
  expect(read).toHaveBeenCalledTimes(1)
  await client.set('items', ['tea'], 1)
  expect((await next).value).toBe(1)
  for (const value of [2, 3, 4]) await client.set('others', ['tea'], value).then(settle)
  expect((await results.next()).value).toBe(4)
  expect(read).toHaveBeenCalledTimes(3)
})

type Read = (items: ReadonlyStateMap<number>) => unknown
const numbers = (length: number) => Array.from({ length }, (_, at) => String(at))

it.each<[string, Read, string[]]>([
  ['a key', (items) => items.get('b/2'), ['b/2']],
  ['a missing key', (items) => items.has('b/3'), ['b/3']],
  ['a prefix', (items) => items.keys({ prefix: 'b/' }), ['b/1', 'b/2', 'b/3', 'b/4']],
  ['a start', (items) => items.keys({ start: 'b/4' }), ['b/4', 'b0', 'c']],
  ['a page', (items) => items.keys({ start: 'b/2', limit: 2 }), ['b/2', 'b/3', 'b/4']],
  ['the last key', (items) => items.keys({ prefix: 'b/', reverse: true, limit: 1 }), ['b/4']],
  ['the size', (items) => items.size, ['b/3', 'b0']],
])('a watch of %s reruns only for the writes that can change it', async (_, read, expected) => {
  const keys = ['a', 'b/1', 'b/2', 'b/3', 'b/4', 'b0', 'c']
  const causes: string[] = []
  for (const key of keys) {
    const { machine, client } = hosted(shop)
    await client.set('items', ['a', 'b/1', 'b/2', 'b/4', 'c'], 1)
    const counted = vi.fn(() => read(machine.state.items))
    collected(machine.watch(counted))
    await settle()
    await client.set('others', keys, 2).then(settle)
    await client.set('items', [key], 2).then(settle)
    if (counted.mock.calls.length > 1) causes.push(key)
  }
  expect(causes).toEqual(expected)
})

it('misses no change, whatever it reads', { tags: ['slow'] }, () => {
  const key = fc.string({ unit: fc.constantFrom('\0', ' ', 'a', 'b', '\uffff'), maxLength: 2 })
  const range = fc.record(
    { prefix: key, start: key, limit: fc.nat(3), reverse: fc.boolean() },
    { requiredKeys: [] },
  )
  const anyRead = fc.oneof(
    {
      weight: 6,
      arbitrary: range.map(
        (one): Read =>
          (items) =>
            items.entries(one),
      ),
    },
    key.map(
      (one): Read =>
        (items) =>
          items.get(one),
    ),
    fc.constantFrom<Read>(
      (items) => items.size,
      (items) => [...items],
    ),
  )
  const writes = fc.array(fc.tuple(key, fc.nat(3)), { minLength: 20, maxLength: 30 })
  const property = fc.asyncProperty(fc.array(anyRead), writes, async (reads, all) => {
    const { machine, client } = hosted(shop)
    const watches = reads.map((read) => collected(machine.watch(({ items }) => read(items))))
    for (const [one, value] of all) {
      await (value === 0 ? client.remove(one) : client.set('items', [one], value))
      for (const _ of reads) await settle()
      expect(watches.map(({ seen }) => seen.at(-1))).toEqual(
        reads.map((read) => read(machine.state.items)),
      )
    }
  })
  return fc.assert(property, { seed: 1, numRuns: 60 })
})

it('misses no change beyond the limits of its reads, and of the changed keys', async () => {
  const { machine, client } = hosted(shop)
  const { seen } = collected(
    machine.watch(
      ({ items, others }) =>
        numbers(1_100)
          .map((key) => items.get(key))
          .at(-1) ?? others.size,
    ),
  )
  await settle()
  await client.set('others', ['tea'], 1).then(settle)
  await client.set('items', ['1099'], 2).then(settle)
  await client.set('items', [...numbers(33_000).map((key) => `x${key}`), '1099'], 3).then(settle)
  expect(seen).toEqual([0, 1, 2, 3])
})

it('is not misled by a consumer that changes its result', async () => {
  const { machine, client } = hosted(shop)
  const results = machine.watch(({ items }) => items.keys())
  ;(await results.next()).value?.push('tea')
  await client.set('items', ['tea'], 1)
  expect((await results.next()).value).toEqual(['tea'])
})

it.each(['abort', 'return', 'close'])(
  'ends a pending wait on %s, and leaves no listener',
  async (how) => {
    const { machine } = hosted(shop)
    const stop = new AbortController()
    const results = machine.watch(() => 1, { signal: stop.signal })
    const { seen, ended } = collected(results)
    await settle()
    if (how === 'abort') stop.abort()
    else if (how === 'return') await results.return()
    else definedPartsOf(machine)?.watches.close()
    await ended
    expect([seen, getEventListeners(stop.signal, 'abort')]).toEqual([[1], []])
  },
)

it('yields nothing with an aborted signal, or while it is paused', async () => {
  const { machine, client } = hosted(shop)
  expect((await machine.watch(() => 1, { signal: AbortSignal.abort() }).next()).done).toBe(true)
  definedPartsOf(machine)?.watches.setPaused(true)
  const { seen } = collected(machine.watch(({ items }) => items.get('tea')))
  for (const value of [1, 2]) await client.set('items', ['tea'], value).then(settle)
  definedPartsOf(machine)?.watches.setPaused(false)
  await settle()
  expect(seen).toEqual([2])
})

it.each<[string, (state: ReturnType<typeof shop.create>['state']) => unknown]>([
  ['JSON', () => JSON.parse('{')],
  ['only a command can change', ({ items }) => Object(items).set('tea', 1)],
  ['must be synchronous', async () => 1],
  ['could not be cloned', ({ items }) => items],
])('throws "%s" from its own loop only', async (message, read) => {
  const { machine } = hosted(shop)
  const [failing, other] = [
    machine.watch(read).next(),
    machine.watch(({ items }) => items.size).next(),
  ]
  await expect(failing).rejects.toThrow(message)
  expect((await other).value).toBe(0)
})

it('runs 1,000 watches in slices, and starves none while commands continue', async () => {
  let now = 0
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now)
  onTestFinished(() => clock.mockRestore())
  const { machine, client } = hosted(shop)
  const counts = Array<number>(1_000).fill(0)
  for (const at of counts.keys())
    void (async () => {
      for await (const _ of machine.watch(({ items }) => items.get('tea'))) {
        now += 0.25
        counts[at]!++
      }
    })()
  for (let turn = 0; turn < 400; turn++) {
    const began = now
    await client.set('items', ['tea'], turn)
    await setImmediate()
    expect(now - began).toBeLessThan(5)
  }
  definedPartsOf(machine)?.watches.close()
  expect(Math.min(...counts)).toBeGreaterThanOrEqual(3)
})
