import fc from 'fast-check'
import { expect, it } from 'vitest'
import { SILENT } from '../../../src/base/log.js'
import { defineMachine, type KeyRange, stateMap } from '../../../src/define/index.js'
import { definedPartsOf } from '../../../src/machine/defined.js'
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
