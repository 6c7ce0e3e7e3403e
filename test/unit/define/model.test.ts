import { setImmediate } from 'node:timers/promises'
import fc from 'fast-check'
import { expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { defineMachine, type KeyRange, stateMap } from '../../../src/define/index.js'
import { definedPartsOf } from '../../../src/machine/defined.js'
import { Hasher } from '../../../src/machine/hash.js'
import { hosted } from './hosted.js'

type Write = { map: 'a' | 'b'; key: string; value?: unknown }
type Ending = 'returns' | 'rejects' | 'crashes' | 'stores a Set' | 'returns NaN'

const store = defineMachine({
  name: 'store',
  state: { a: stateMap<unknown>(), b: stateMap<unknown>() },
  commands: {
    write(state, writes: Write[], ending: Ending) {
      const existed = writes.map(({ map, key, value }) => {
        if (value === undefined) return state[map].delete(key)
        const had = state[map].has(key)
        state[map].set(key, value)
        return had
      })
      if (ending === 'rejects') throw new Error('no')
      if (ending === 'crashes') JSON.parse('{')
      if (ending === 'stores a Set') state.a.set('set', new Set())
      return ending === 'returns NaN' ? Number.NaN : existed
    },
  },
  queries: { list: (state, map: 'a' | 'b', range: KeyRange) => state[map].entries(range) },
})

type Model = Record<'a' | 'b', Map<string, unknown>>
const sorted = (map: Map<string, unknown>) => [...map].sort(([x], [y]) => (x < y ? -1 : 1))

function selected(map: Map<string, unknown>, { prefix = '', start, limit, reverse }: KeyRange) {
  const isFromStart = (key: string) =>
    start === undefined || (reverse ? key <= start : key >= start)
  const matching = sorted(map).filter(([key]) => key.startsWith(prefix) && isFromStart(key))
  return (reverse ? matching.reverse() : matching).slice(0, limit)
}

const key = fc.oneof(
  fc.integer({ min: 0, max: 150 }).map(String),
  fc.constantFrom('', '\n', '\t', '"', '\ud800', '\uffff', '😀', '__proto__'),
)
const value = fc.oneof(
  fc.jsonValue({ maxDepth: 2, stringUnit: 'binary' }).map((one) => JSON.parse(JSON.stringify(one))),
  fc.date({ noInvalidDate: true }).map((at) => ({ list: [at, at.toJSON()] })),
  // Several of these fill a chunk.
  fc.constant('x'.repeat(12_000)),
)
const map = fc.constantFrom('a' as const, 'b' as const)
const writes = fc.array(
  fc.record({ map, key, value: fc.option(value, { nil: undefined, freq: 3 }) }),
  {
    maxLength: 60,
    size: 'max',
  },
)
const ending = fc.oneof(
  fc.constant<Ending>('returns'),
  fc.constantFrom<Ending>('rejects', 'crashes', 'stores a Set', 'returns NaN'),
)
const range = fc.record(
  { prefix: key, start: key, limit: fc.nat(40), reverse: fc.boolean() },
  { requiredKeys: [] },
)
const step = fc.record({
  writes,
  ending,
  map,
  range,
  next: fc.constantFrom('none', 'open', 'restore'),
})

it('random commands, failures, snapshots and restores agree with plain maps', async () => {
  const run = fc.asyncProperty(fc.array(step, { maxLength: 16, size: 'max' }), async (steps) => {
    const { machine, client } = hosted(store, SILENT)
    let model: Model = { a: new Map(), b: new Map() }
    const open: { chunks: Iterable<Uint8Array>; model: Model; hash: string }[] = []
    for (const { writes, ending, map, range, next } of steps) {
      const changed = { a: new Map(model.a), b: new Map(model.b) }
      const existed = writes.map(({ map, key, value }) => {
        const had = changed[map].delete(key)
        if (value !== undefined) changed[map].set(key, value)
        return had
      })
      const result = await client.write(writes, ending).catch((error) => error.reason)
      expect(result).toEqual(
        { returns: existed, rejects: 'rejected' }[ending as string] ?? 'failed',
      )
      if (ending === 'returns') model = changed

      const saved = next === 'restore' ? open.shift() : undefined
      if (next === 'open') open.push({ chunks: machine.snapshot(), model, hash: machine.hash() })
      if (saved !== undefined) {
        machine.restore(saved.chunks)
        model = saved.model
        expect(machine.hash()).toBe(saved.hash)
      }
      expect(machine.state[map].entries(range)).toEqual(selected(model[map], range))
      expect(await client.list(map, range)).toEqual(selected(model[map], range))
      expect(machine.state[map].size).toBe(model[map].size)
    }

    // The hash and the bytes of a snapshot depend only on the contents.
    const twin = hosted(store, SILENT)
    for (const map of ['b', 'a'] as const) {
      expect([...machine.state[map]]).toEqual(sorted(model[map]))
      for (const [key, value] of model[map])
        await twin.client.write([{ map, key, value }], 'returns')
    }
    expect(twin.machine.hash()).toBe(machine.hash())
    expect(definedPartsOf(twin.machine)?.heapBytes()).toBe(definedPartsOf(machine)?.heapBytes())
    expect([...twin.machine.snapshot()].join('|')).toBe([...machine.snapshot()].join('|'))
    await twin.client.write([{ map: 'a', key: 'other', value: 1 }], 'returns')
    expect(twin.machine.hash()).not.toBe(machine.hash())
  })
  await fc.assert(run, { numRuns: process.env.QUORATE_TESTS === 'all' ? 500 : 15 })
})

type Access = Write & { read?: 'get' | 'size' | 'entries' | 'loop' }

it('a command reads its own writes, whether they are held back or in the trees', async () => {
  const mixer = defineMachine({
    name: 'store',
    state: { a: stateMap<unknown>(), b: stateMap<unknown>() },
    commands: {
      run(state, accesses: Access[], fails: boolean) {
        seen = accesses.map(({ map, key, value, read }) => {
          const one = state[map]
          if (read === undefined) return value === undefined ? one.delete(key) : one.set(key, value)
          if (read === 'get') return [one.has(key), one.get(key)]
          return read === 'size' ? one.size : read === 'loop' ? [...one] : one.entries()
        })
        if (fails) throw new Error('no')
      },
    },
  })
  let seen: unknown[] = []
  // Few keys, so that accesses meet. The long values lie on both sides of the hash buffer's size.
  const common = { map, key: fc.constantFrom('', 'k', 'l', 'é') }
  const long = fc.integer({ min: 5_440, max: 5_470 }).map((length) => '€'.repeat(length))
  const access = fc.oneof(
    {
      weight: 30,
      arbitrary: fc.record({
        ...common,
        value: fc.option(fc.oneof(fc.nat(3), fc.string(), long), { nil: undefined, freq: 3 }),
      }),
    },
    { weight: 15, arbitrary: fc.record({ ...common, read: fc.constant('get' as const) }) },
    {
      weight: 2,
      arbitrary: fc.record({ ...common, read: fc.constantFrom('size', 'entries', 'loop') }),
    },
  )
  const accesses = fc.oneof(
    ...[4, 60].map((maxLength) => fc.array<Access>(access, { maxLength, size: 'max' })),
  )
  const commands = fc.array(fc.tuple(accesses, fc.boolean()), { minLength: 4, maxLength: 10 })
  const paths = new Set<string>()
  const run = fc.asyncProperty(commands, async (commands) => {
    const { machine, client } = hosted(mixer, SILENT)
    let model: Model = { a: new Map(), b: new Map() }
    const watched = { a: [] as unknown, b: [] as unknown }
    for (const map of ['a', 'b'] as const)
      void (async () => {
        for await (const entries of machine.watch((state) => state[map].entries()))
          watched[map] = entries
      })()
    for (const [accesses, fails] of commands) {
      const [chunks, bytes] = [machine.snapshot(), [...machine.snapshot()].join()]
      const changed = { a: new Map(model.a), b: new Map(model.b) }
      const expected = accesses.map(({ map, key, value, read }) => {
        const one = changed[map]
        if (read === undefined)
          return value === undefined ? one.delete(key) : void one.set(key, value)
        if (read === 'get') return [one.has(key), one.get(key)]
        return read === 'size' ? one.size : sorted(one)
      })
      await client.run(accesses, fails).catch(() => {})
      expect(seen).toEqual(expected)
      if (!fails) model = changed
      for (let turn = 0; turn < 3; turn++) await setImmediate()
      expect(watched).toEqual({ a: sorted(model.a), b: sorted(model.b) })
      expect([...chunks].join()).toBe(bytes)
      expect(machine.hash()).toBe(hashOf(model))
      const lists = accesses.some(({ read = 'get' }) => read !== 'get')
      const writes = accesses.filter(({ read }) => read === undefined).length
      if (writes > 0) paths.add(`${lists ? 'listed' : writes > 16 ? 'many' : 'held'} ${fails}`)
    }
  })
  await fc.assert(run, { numRuns: process.env.QUORATE_TESTS === 'all' ? 2_000 : 60 })
  expect(paths.size).toBe(6)
})

/** The hash of these maps, computed from scratch, for values without dates. */
function hashOf(model: Model): string {
  let [sumA, sumB] = [0, 0]
  for (const [name, map] of Object.entries(model))
    for (const [key, value] of map) {
      const bytes = Buffer.from([name, JSON.stringify(key), JSON.stringify(value)].join('\n'))
      const { a, b } = new Hasher().begin(0).bytes(bytes).finish()
      ;[sumA, sumB] = [(sumA + a) | 0, (sumB + b) | 0]
    }
  return new Hasher().begin(0).pair(sumA, sumB).finish().hex()
}

it('arbitrary bytes never throw, and change nothing unless the command succeeds', () => {
  const valid = store.operation(
    'write',
    [{ map: 'a', key: 'k', value: new Date(0) }],
    'returns',
  ).bytes
  const json = fc.json({ maxDepth: 3 })
  const bytes = fc.oneof(
    fc.uint8Array(),
    fc
      .tuple(fc.nat(valid.length - 1), fc.nat(255))
      .map(([at, byte]) => Uint8Array.from(valid).with(at, byte)),
    fc
      .tuple(fc.constantFrom('write', 'list', 'constructor', '__proto__'), json, fc.option(json))
      .map(([name, args, dates]) =>
        Buffer.from(`1 ${name}\n${args}${dates === null ? '' : `\t${dates}`}`),
      ),
  )
  const { machine } = hosted(store, SILENT)
  const run = fc.property(bytes, (command) => {
    const hash = machine.hash()
    expect(String(machine.query(command))).toMatch(/^(ok|invalid|unknown|failed)\b/)
    const result = String(machine.apply(command, { index: 1, time: 1 }))
    expect(result).toMatch(/^(ok|invalid|unknown|failed)\b/)
    if (!result.startsWith('ok')) expect(machine.hash()).toBe(hash)
  })
  fc.assert(run, { numRuns: process.env.QUORATE_TESTS === 'all' ? 50_000 : 500 })
})
