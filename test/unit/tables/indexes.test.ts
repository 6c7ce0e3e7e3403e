/** Declaring and querying indexes, and what writes do to them. */
import fc from 'fast-check'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import {
  DuplicateError,
  indexed,
  queue,
  TablesError,
  type Tx,
  table,
  testTables,
} from '../../../src/tables/index.js'
import { nextTurn } from '../../../src/tables/store/waiting.js'
import { upTo } from '../../support/tables-contract.js'
import { SharedStore, settle, stopTime } from './support.js'

const User = z.object({ email: z.string().nullish(), team: z.string(), at: z.date() })
const layout = {
  users: table(User, {
    indexes: { email: { on: ['email'], unique: true }, team: { on: ['team', 'at'] } },
  }),
  any: indexed(table<unknown, number>(), { v: { on: ['v'] } }),
}
type Change = (tx: Tx<typeof layout>) => unknown

const user = (email: string | null, team = 'red', at = 0) => ({ email, team, at: new Date(at) })
const keysOf = <K>(rows: [K, unknown][]): K[] => rows.map(([key]) => key)

async function withUsers() {
  const db = testTables(layout)
  await db.write(({ users }) => {
    users.set('ada', user('ada@x', 'red', 3))
    users.set('bob', user('bob@x', 'red', 1))
    users.set('cy', user(null, 'red', 1))
    users.set('di', user(null, 'reddish', 2))
  })
  return db
}

describe('a query', () => {
  it('finds a row and its key by a unique value', async () => {
    const db = await withUsers()
    const found = await db.read(({ users: { by } }) =>
      Promise.all([by.email.get('bob@x'), by.email.keyOf(['ada@x']), by.email.get('bob')]),
    )
    expect(found).toEqual([user('bob@x', 'red', 1), 'ada', undefined])
    expect(await db.read(({ users }) => users.by.email.count())).toBe(2)
  })

  it.each<[Parameters<Tx<typeof layout>['users']['by']['team']['list']>[0], string[]]>([
    [{ prefix: ['red'] }, ['bob', 'cy', 'ada']],
    [{ prefix: 'red', reverse: true }, ['di', 'ada', 'cy', 'bob']],
    [{ prefix: ['red', new Date(1)] }, ['bob', 'cy']],
    [{ gt: ['red', new Date(1)], lte: 'red' }, ['ada']],
    [{ gte: ['red', new Date(2)], lt: ['reddish', new Date(2)] }, ['ada']],
  ])('lists and counts %j', async (options = {}, keys) => {
    const db = await withUsers()
    const { reverse: _, ...range } = options
    expect(keysOf(await db.read(({ users }) => users.by.team.list(options)))).toEqual(keys)
    expect(await db.read(({ users }) => users.by.team.count(range))).toBe(keys.length)
  })

  it.each([false, true])(
    'goes on after a page whose rows are deleted, reverse: %s',
    async (reverse) => {
      const db = await withUsers()
      const page = (after?: string) =>
        db.read(({ users }) => users.by.team.page({ limit: 2, reverse, after }))
      const first = await page()
      await db.write(({ users }) => keysOf(first.rows).map(users.delete))
      const second = await page(first.next)
      const all = ['bob', 'cy', 'ada', 'di']
      expect(keysOf([...first.rows, ...second.rows])).toEqual(reverse ? all.reverse() : all)
      expect([first.next, second.next]).toEqual([expect.stringMatching(/^[\w-]+$/), undefined])
    },
  )

  it('orders numbers, texts, booleans and dates by their values', async () => {
    const sample = <T>(arbitrary: fc.Arbitrary<T>) => fc.sample(arbitrary, { numRuns: 30, seed: 1 })
    const texts = fc.string({ unit: fc.constantFrom(...'\0 !#$%&aé'), maxLength: 3 })
    const dates = fc.date({ min: new Date('0000'), max: new Date('9999'), noInvalidDate: true })
    const numbers = fc.oneof(fc.double({ noNaN: true, noDefaultInfinity: true }), fc.integer())
    for (const values of [sample(numbers), sample(texts), [true, false], sample(dates)]) {
      const db = testTables(layout)
      await db.write(({ any }) => values.map((v, key) => any.set(key, { v })))
      const sorted = [...values.keys()].sort(
        (a, b) => Number(values[a]! > values[b]!) - Number(values[a]! < values[b]!),
      )
      expect(keysOf(await db.read(({ any }) => any.by.v.list()))).toEqual(sorted)
    }
  })

  it('sees the writes of its function and of its group', async () => {
    const db = await withUsers()
    const [, seen] = await Promise.all([
      db.write(({ users }) => users.delete('cy')),
      db.write(async ({ users }) => {
        await users.update('bob', { team: 'blue' })
        users.set('eve', user('eve@x', 'red', 2))
        const red = { prefix: ['red'] } as const
        const before = [keysOf(await users.by.team.list(red)), await users.by.team.count(red)]
        users.delete('eve')
        return [...before, await users.by.email.get('eve@x')]
      }),
    ])
    expect(seen).toEqual([['eve', 'ada'], 2, undefined])
  })

  it('is followed by a live query', async () => {
    const db = await withUsers()
    const live = db.watch(({ users }) => users.by.team.list({ prefix: ['blue'] }))
    expect((await live.next()).value).toEqual([])
    for (const fields of [{ team: 'blue' }, { email: 'new@x' }]) {
      const row = await db.write(({ users }) => users.update('ada', fields))
      expect((await live.next()).value).toEqual([['ada', row]])
    }
    await db.close()
  })

  it.each<[string, Change]>([
    ['enters', ({ users }) => users.set('eve', user(null))],
    ['leaves', ({ users }) => users.update('ada', { team: 'blue' })],
  ])('makes its write run again if a row %s its range', async (name, change) => {
    const store = new SharedStore()
    const [db, other] = [store.open(layout), store.open(layout)]
    await db.write(({ users }) => users.set('ada', user('ada@x')))
    await Promise.all([db.read((v) => v.any.by.v.count()), db.read((v) => v.users.by.team.count())])
    await settle()
    store.commitHooks.push((execute) => other.write(change).then(execute))
    await db.write(async ({ users, any }) => any.set(0, await users.by.team.count({ gt: 'blue' })))
    expect(await db.read(({ any }) => any.get(0))).toBe(name === 'enters' ? 2 : 0)
  })
})

describe('a unique index', () => {
  it('fails a duplicate with table, key, index and the other row', async () => {
    const db = await withUsers()
    await expect(
      db.write(({ users }) => users.update('cy', { email: 'ada@x' })),
    ).rejects.toMatchObject({
      kind: 'Duplicate',
      table: 'users',
      key: 'cy',
      index: 'email',
      otherKey: 'ada',
      mayHaveEffect: false,
      message: 'users "cy": the index email is unique, and the row "ada" has the same email',
    })
    expect((await db.read(({ users }) => users.get('cy')))?.email).toBeNull()
  })

  it('fails one within a function, and the second within a group', async () => {
    const db = await withUsers()
    const both = db.write(({ users }) => ['a', 'b'].map((key) => users.set(key, user('new@x'))))
    for (const type of [DuplicateError, TablesError])
      await expect(both).rejects.toBeInstanceOf(type)
    await expect(both).rejects.toMatchObject({ kind: 'Duplicate', key: 'b' })
    const each = ['a', 'b'].map((key) => db.write(({ users }) => users.set(key, user('new@x'))))
    expect((await Promise.allSettled(each)).map(({ status }) => status)).toEqual([
      'fulfilled',
      'rejected',
    ])
  })

  it.each([1, 200])(
    'fails a write of %i rows if another instance takes a value first',
    async (length) => {
      const store = new SharedStore()
      const [db, other] = [store.open(layout), store.open({ users: table() })]
      await db.read(({ any }) => any.by.v.count())
      await settle()
      store.commitHooks.push((execute) =>
        other.write(({ users }) => users.set('other', { email: '0' })).then(execute),
      )
      const write = db.write(({ users }) =>
        upTo(length).map((n) => users.set(`${n}`, user(`${n}`))),
      )
      await expect(write).rejects.toMatchObject({ kind: 'Duplicate', key: '0' })
    },
  )

  it('goes by what a read returns, also if another field is stored as its input', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    onTestFinished(() => warn.mockRestore())
    const Row = z.object({
      email: z.string().toLowerCase(),
      token: z.number().default(Math.random),
      tags: z.string().transform((text) => text.split(',')),
      cents: z
        .number()
        .transform((price) => 100 * price)
        .optional(),
    })
    const indexes = { email: { on: ['email'], unique: true }, cents: { on: ['cents'] } } as const
    const db = testTables({ rows: table(Row, { indexes }) })
    const set = (key: string, email: string, more = {}) =>
      db.write(({ rows }) => rows.set(key, { email, tags: 'a,b', ...more }))
    await set('a', 'Ada@x')
    await expect(set('b', 'ADA@x')).rejects.toMatchObject({ kind: 'Duplicate' })
    const get = () => db.read(({ rows }) => rows.by.email.get('ada@x'))
    expect(await get()).toEqual({ email: 'ada@x', tags: ['a', 'b'], token: (await get())?.token })
    await expect(set('c', 'c@x', { cents: 2 })).rejects.toThrow(
      'rows "c": the index cents cannot have value.cents, which the schema changes at each read',
    )
  })

  it('lets rows swap their values, and take that of a deleted row', async () => {
    const db = await withUsers()
    await db.write(async ({ users }) => {
      await users.update('ada', { email: 'bob@x' })
      await users.update('bob', { email: 'ada@x' })
    })
    await db.write(({ users }) => [users.set('eve', user('bob@x')), users.delete('ada')])
    expect(keysOf(await db.read(({ users }) => users.by.email.list()))).toEqual(['bob', 'eve'])
  })
})

describe('a row whose time is over', () => {
  it.each<[string, Change, unknown]>([
    ['frees its unique value', ({ users }) => users.set('bob', user('ada@x')), undefined],
    ['is not listed', ({ users }) => users.by.team.list(), []],
    ['is not counted', ({ users }) => users.by.team.count(), 0],
  ])('%s, and its entries go with it', async (_name, change, result) => {
    let now = Date.now()
    const store = new SharedStore()
    const db = store.open(layout, () => now)
    await db.write(({ users }) => users.set('ada', user('ada@x'), { ttlMs: 30_000 }))
    await settle()
    now += 30_000
    expect(await db.write(change)).toEqual(result)
    expect(Object.keys(await store.dump('users')).filter((key) => key.endsWith('ada'))).toEqual([])
  })

  it('leaves no entry if a slower clock changes it during its deletion', async () => {
    const store = new SharedStore()
    let aheadMs = 0
    const [slow, fast] = [
      store.open(layout),
      store.open({ users: table() }, () => Date.now() + aheadMs),
    ]
    await slow.write(({ users }) => users.set('ada', user('ada@x'), { ttlMs: 30_000 }))
    await slow.read(({ any }) => any.by.v.count())
    await fast.indexes()
    await settle()
    store.commitHooks.push((execute) =>
      slow.write(({ users }) => users.update('ada', { email: 'new@x' })).then(execute),
    )
    aheadMs = 40_000
    expect(await fast.read(({ users }) => users.get('ada'))).toBeUndefined()
    expect(await store.dump('users~by~email/')).toEqual({})
  })
})

describe('bad input', () => {
  it.each<[Change, string]>([
    [
      ({ any }) => any.set(1, { v: [1] }),
      'any 1: the index v cannot have value.v, which is not a string',
    ],
    [
      ({ any }) => any.set(1, { v: 'x'.repeat(2_048) }),
      'any 1: the index v cannot have value.v: the',
    ],
    [({ any }) => any.set(1, { v: new Date(8e15) }), 'which is a Date outside the years 0 to 9999'],
    [({ users }) => users.by.email.get(undefined as never), 'cannot look for undefined'],
    [
      ({ users }) => users.by.team.list({ gt: ['a', new Date('')] }),
      'cannot look for Invalid Date',
    ],
    [
      ({ any }) => any.by.v.count({ prefix: [1, 2] as never }),
      'is on v, and cannot look for [ 1, 2 ]',
    ],
    [({ users }) => users.by.team.list({ after: 'ada' }), 'takes as `after` only the `next`'],
    [({ users }) => users.by.team.page({ limit: 0 }), 'limit must be an integer of at least 1'],
    [({ any }) => Object(any.by.v).get(1), 'any: the index v is not unique'],
  ])('fails its call: $1', async (bad, message) => {
    const db = testTables(layout)
    await db.read(({ any }) => any.by.v.count())
    await Promise.all([
      expect(db.write(bad)).rejects.toThrow(message),
      db.write(({ any }) => any.set(2, { v: 2 })),
    ])
    expect(await db.read(({ any }) => any.by.v.list())).toEqual([[2, { v: 2 }]])
  })

  it.each<[unknown, string]>([
    [{ a: ['email'] }, 'rows: the index a needs `on`'],
    [{ a: { on: 'email' } }, 'needs `on`'],
    [{ a: { on: ['x', 'x'] } }, 'different fields'],
    [{ a: { on: ['x'], uniq: true } }, 'has only `on` and `unique`'],
    [{ a: { on: ['address.city'] } }, 'only top-level fields'],
    [{ 'a/b': { on: ['x'] } }, 'needs a name'],
    [['email'], 'expected indexes like'],
    [Object.fromEntries(upTo(17).map((n) => [n, { on: ['x'] }])), 'at most 16'],
  ])('in a layout is refused: %j', (indexes, message) => {
    expect(() => testTables({ rows: indexed(table(), indexes as never) })).toThrow(message)
  })

  it('is a `set` after the function has returned, which would miss its entries', async () => {
    const db = new SharedStore().open(layout)
    await db.read(({ users }) => users.by.email.count())
    let late: Promise<unknown> = Promise.resolve()
    await db.write(({ users }) => {
      users.set('ada', user('ada@x'))
      late = nextTurn()
        .then(() => users.set('eve', user('ada@x')))
        .catch((error) => error.message)
    })
    expect(await late).toMatch('the transaction has ended')
  })

  it('is an index of a queue, or a misspelt option', () => {
    const jobs = indexed(queue() as never, { a: { on: ['x'] } })
    expect(() => testTables({ jobs })).toThrow('a queue has no indexes')
    // @ts-expect-error
    const users = table(User, { indexes: { email: { on: ['email'], uniqe: true } } })
    expect(() => testTables({ users })).toThrow('has only `on` and `unique`')
    expect(() => table(User, { indices: {} } as never)).toThrow('the only option')
  })
})

it('is filled and dropped while the timers of a test stand still', async () => {
  stopTime()
  expect(await testTables(layout).indexes()).toHaveLength(3)
  const db = await withUsers()
  expect(await db.dropIndex('users', 'team')).toBe(true)
  expect(await db.read(({ users }) => users.by.team.count())).toBe(4)
})

it('expires rows that have the most indexes', async () => {
  const indexes = Object.fromEntries(upTo(16).map((n) => [n, { on: ['v'] } as const]))
  const db = testTables({ rows: indexed(table(), indexes) })
  await db.write(({ rows }) => upTo(20).map((v) => rows.set(`${v}`, { v }, { ttlMs: 60_000 })))
  await db.advance(60_000)
  expect(await db.verifyIndex('rows', '15')).toMatchObject({ rows: 0, stale: [] })
})

it('a unique value stays taken while one of several old duplicates has it', async () => {
  const store = new SharedStore()
  await store
    .open({ users: table() })
    .write(({ users }) => ['a', 'b', 'c'].map((key) => users.set(key, user('x'))))
  const write = store.open(layout).write(({ users }) => {
    for (const key of ['a', 'b']) users.delete(key)
    users.set('d', user('x'))
  })
  await expect(write).rejects.toMatchObject({ kind: 'Duplicate', otherKey: 'c' })
})
