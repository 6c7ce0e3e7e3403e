import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { folderOf, pathOf, tableAndKeyOf } from '../../../src/tables/format/paths.js'
import { type Key, queue, type Tx, table, testTables } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { SharedStore } from './support.js'

const layout = {
  any: table<unknown, Key>(),
  users: table(z.object({ name: z.string(), plan: z.string().default('free') })),
  slow: table(z.string().refine(async () => true)),
  mail: queue<string>(),
}
type Change = (tx: Tx<typeof layout>) => unknown

describe('keys', () => {
  const units = [...'\0\n !"#$%&/-.0u~é\uffff😀']
  const text = fc.string({ unit: fc.constantFrom(...units), maxLength: 4 })

  it('come back as they were, and stay in their table', () => {
    const odd = fc.string({ unit: fc.constantFrom(...units, '\ud800', '\udc00', '%25') })
    const part = fc.oneof(odd, fc.maxSafeInteger())
    const property = fc.property(fc.oneof(part, fc.array(part, { minLength: 1 })), (key) => {
      expect(tableAndKeyOf(pathOf('t', key)).key).toEqual(key)
      expect(folderOf(pathOf('t', key))).toBe('t')
    })
    fc.assert(property, { numRuns: 500 })
  })

  it('are ordered part by part', () => {
    const key = fc.tuple(fc.oneof(text, fc.constant('')), fc.maxSafeInteger())
    const property = fc.property(key, key, (a, b) => {
      const order = Buffer.from(a[0]).compare(Buffer.from(b[0])) || a[1] - b[1]
      expect(pathOf('t', a) < pathOf('t', b)).toBe(order < 0)
    })
    fc.assert(property, { numRuns: 1_000 })
  })

  it('match a text by its beginning, and a tuple by whole parts', async () => {
    const db = testTables(layout)
    const keys = [['a'], ['a', 1], ['a', 'x'], ['a b', 1], ['aé', 1], ['b', 1]]
    await db.write(({ any }) => keys.map((key) => any.set(key, 0)))
    const under = async (prefix: Key) =>
      (await db.read(({ any }) => any.list({ prefix }))).map(([key]) => key)
    expect(await under(['a'])).toEqual(keys.slice(0, 3))
    expect(await under('a')).toEqual(keys.slice(0, 5))
    expect(await under([])).toEqual(keys)
  })
})

it('lists and counts what a sorted map would, with the writes of the store, the group and the function', {
  tags: 'slow',
}, () => {
  const writes = fc.array(fc.tuple(fc.nat(8), fc.option(fc.nat(), { freq: 2 })))
  const bounds = { gt: fc.nat(3), gte: fc.nat(3), lt: fc.nat(12), lte: fc.nat(12) }
  const page = fc.record(
    { ...bounds, after: fc.nat(8), limit: fc.nat(4), reverse: fc.boolean() },
    { requiredKeys: [] },
  )
  return fc.assert(
    fc.asyncProperty(writes, writes, writes, page, async (stored, earlier, own, options) => {
      const { after, limit, reverse, ...range } = options
      const { gt = -1, gte = 0, lt = 9, lte = 8 } = range
      const db = testTables(layout)
      const write = (some: typeof own) =>
        db.write(({ any }) => {
          for (const [key, row] of some) row === null ? any.delete(key) : any.set(key, row)
          return Promise.all([any.list(options), any.count(range)])
        })
      await write(stored)
      const [, [listed, count]] = await Promise.all([write(earlier), write(own)])
      const sign = reverse ? -1 : 1
      const all = [...new Map([...stored, ...earlier, ...own])].filter(
        ([key, row]) => row !== null && key > gt && key >= gte && key < lt && key <= lte,
      )
      expect(count).toBe(all.length)
      const expected = all
        .filter(([key]) => after === undefined || sign * (key - after) > 0)
        .sort(([a], [b]) => sign * (a - b))
      expect(listed).toEqual(expected.slice(0, limit))
      await db.close()
    }),
  )
})

describe('bad input fails its call alone', () => {
  const circle: unknown[] = []
  circle.push(circle)
  const set =
    (row: unknown): Change =>
    (tx) =>
      tx.any.set('k', row)
  const poll: Change = async ({ any }) => {
    while (!(await any.get('k')));
  }
  it.each<[Change, RegExp]>([
    [set({ a: [Number.NaN] }), /^any "k": JSON cannot represent value.a.0, which is NaN$/],
    [set({ at: new Date('') }), /value.at, which is an invalid Date/],
    [(tx) => tx.mail.add(new Map() as never), /^mail: .* an instance of Map/],
    [set(new Map()), /instance of Map/],
    [set(1n), /a bigint/],
    [set([undefined]), /value.0, which is undefined/],
    [set(undefined), /value, which is undefined/],
    [set({ toJSON: () => 1 }), /a function/],
    [set(circle), /circular/],
    [set('é'.repeat(600_000)), /^any "k": the value has 1200002 bytes/],
    [(tx) => tx.any.set(1.5, 0), /^any: a key must be .* not 1.5/],
    [(tx) => tx.any.get([]), /a key must be/],
    [(tx) => tx.any.get('k'.repeat(3_000)), /the key has 3000 bytes/],
    [(tx) => tx.any.set('k', 0, { ttlMs: Number.NaN }), /ttlMs must be above 0/],
    [(tx) => tx.any.list({ limit: -1 }), /limit must be an integer/],
    [(tx) => tx.mail.add('', { at: new Date('') }), /valid Date/],
    [(tx) => tx.users.set('u', JSON.parse('{}')), /^users "u": the schema rejects value.name/],
    [(tx) => tx.slow.set('s', ''), /must be synchronous/],
    [(tx) => upTo(10_001).map((n) => tx.any.set(n, 0)), /^any 0: .* 10001 keys, and the limit/],
    [(tx) => tx.any.count({ lt: 1.5 }), /^any: a key must be/],
    [(tx) => upTo(2).map((n) => tx.any.set(n, 'x'.repeat(800_000))), /limit is 1400000/],
    [(tx) => new Promise(() => tx.any.set('k', 0)), /^any "k": the function hangs/],
    [(tx) => void tx.any.get('k').then(() => tx.any.set('k', 0)), /returned with a pending read/],
    [poll, /^any "k": the function reads more than 10000 times/],
  ])('$1', async (bad, message) => {
    const db = testTables(layout)
    await Promise.all([
      db.write(({ any }) => any.set('a', 1)),
      expect(db.write(bad)).rejects.toThrow(message),
      db.write(({ any }) => any.set('b', 2)),
    ])
    expect(Object.fromEntries(await db.read(({ any }) => any.list()))).toEqual({ a: 1, b: 2 })
  })
})

it('rejects what the types forbid', async () => {
  const db = testTables({ ...layout, maps: table<{ all: Map<1, 1> }>() })
  // @ts-expect-error
  await expect(db.read(({ any }) => any.set('k', 0))).rejects.toThrow('a read cannot write')
  // @ts-expect-error
  await expect(db.write(({ maps }) => maps.set('k', { all: new Map() }))).rejects.toThrow('Map')
  // @ts-expect-error
  await expect(db.write(({ users }) => users.set('k', {}))).rejects.toThrow('schema')
  // @ts-expect-error
  expect(() => db.work('users', () => {})).toThrow('expected a queue')
})

it('rejects a name or prefix that could overlap another, and a table after its transaction', async () => {
  expect(() => testTables({ 'a/b': table() })).toThrow('a name must have')
  expect(() => testTables(layout, { prefix: '/shop' })).toThrow('must end with a slash')
  const escaped = await testTables(layout).write(({ any }) => any)
  expect(() => escaped.set('k', 0)).toThrow('the transaction has ended')
})

it('runs each function twice in a test, and commits it once', async () => {
  const db = testTables(layout)
  let runs = 0
  await db.write(({ any }) => any.set(++runs, 0))
  expect(await db.read(({ any }) => any.list())).toEqual([[2, 0]])
})

describe('the stored format', () => {
  it('is version 1', async () => {
    const store = new SharedStore()
    const db = store.open(layout, () => Date.UTC(2030, 0))
    await db.write(({ any }) => any.set('deleted', 0))
    const change: Change = ({ any, mail }) => {
      any.delete('deleted')
      any.set(['a b', 42, -1], { n: 1 })
      any.set(['held'], true, { ttlMs: 1_000 })
      return mail.add('hello', { id: 'm1' })
    }
    await db.write(change, { once: 'r1' })
    const stored = Object.entries(await store.dump()).map((entry) => entry.join(' ').trim())
    expect(stored).toEqual([
      'any/a%20b#$0000000000000042#$-9999999999999999 {"row":{"n":1}}',
      'any/held! {"expires":"2030-01-01T00:00:01.000Z","row":true}',
      'any~deleted',
      'mail/m1 {"due":"2030-01-01T00:00:00.000Z","data":"hello"}',
      'mail~due/2030-01-01T00:00:00.000Z/mail/m1',
      '~compact',
      '~expiry/2030-01-01T00:00:01.000Z/any/held!',
      '~expiry/2030-01-02T00:00:00.000Z/~once/r1',
      '~format 1',
      '~once/r1 {"expires":"2030-01-02T00:00:00.000Z","row":{"result":"m1"}}',
      expect.stringMatching(/^~writers\/\d+ 2 committed$/),
    ])
  })

  it('is refused in a later version', async () => {
    const store = new SharedStore()
    await store.set('~format', '3')
    const db = store.open(layout)
    await expect(db.read(({ any }) => any.get(1))).rejects.toThrow('have format 3')
    await expect(db.write(({ any }) => any.set(1, 1))).rejects.toThrow('have format 3')
  })

  it('upgrades old rows, and names those that another tool has spoiled', async () => {
    const store = new SharedStore()
    await store.set('users/old', '{"row":{"name":"Ada"}}')
    await store.set('users/bad', 'text')
    await store.set('any/a b', '{"row":1}')
    const db = store.open(layout)
    expect(await db.read(({ users }) => users.get('old'))).toEqual({ name: 'Ada', plan: 'free' })
    const error = { kind: 'Invalid', table: 'users', key: 'bad' }
    await expect(db.read(({ users }) => users.list())).rejects.toMatchObject(error)
    await expect(db.read(({ any }) => any.list())).rejects.toThrow('unescaped')
    await db.write(({ users }) => users.delete('bad'))
    expect(await db.read(({ users }) => users.list())).toHaveLength(1)
    expect(await store.dump('~compact')).toEqual({})
  })
})

it('gives a function its tables as a plain object does', async () => {
  const db = testTables(layout)
  await db.write(async (tx) => {
    const { any, ...others } = tx
    expect(Object.keys(others)).toEqual(['users', 'slow', 'mail'])
    expect([any === tx.any, 'mail' in tx, 'other' in tx]).toEqual([true, true, false])
    others.users.set('a', { name: 'Ada' })
  })
  expect(await db.read(({ users }) => users.count())).toBe(1)
})
