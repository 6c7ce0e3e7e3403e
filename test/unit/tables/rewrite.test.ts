import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { table } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { SharedStore, settle, warnings } from './support.js'

const User = z.object({ email: z.string().toLowerCase(), plan: z.string().default('free') })
const layout = {
  users: table(User, {
    indexes: { email: { on: ['email'], unique: true }, plan: { on: ['plan'] } },
  }),
}
const MANY = Object.fromEntries(upTo(100).map((n) => [`u${n}`, { email: `${n}` }]))
const MIXED = {
  a: { email: 'a', plan: 'pro' },
  b: { email: 'A' },
  c: { email: 7 },
  d: { email: 'D', newer: new Date(0) },
  e: { email: 'e', plan: 'x'.repeat(3_000) },
  ...MANY,
}

async function storeWith(rows: object, ttlMs?: number) {
  const warned = warnings()
  const store = new SharedStore()
  const old = store.open({ users: table() })
  await old.write(({ users }) =>
    Object.entries(rows).map(([key, row]) => users.set(key, row, { ttlMs })),
  )
  const stored = async () => Object.fromEntries(await old.read(({ users }) => users.list()))
  return { store, old, stored, warned }
}

describe('rewrite', () => {
  const FOUND = {
    ...{ rows: 105, rejected: 2, duplicates: 1 },
    first: {
      rejected: [
        { key: 'c', message: expect.stringContaining('value.email') },
        { key: 'e', message: expect.stringContaining('the index plan') },
      ],
      duplicates: [{ key: 'b', otherKey: 'a', index: 'email' }],
    },
  }

  it('stores rows as they are read, with their expiry, and lists those that it cannot write', {
    tags: 'slow',
  }, async () => {
    const { store, stored } = await storeWith(MIXED, 1e9)
    const [timers, db, progress] = [
      await store.dump('~expiry/'),
      store.open(layout),
      [] as number[],
    ]
    const report = await db.rewrite('users', { onProgress: ({ rows }) => progress.push(rows) })
    expect(report).toMatchObject({ ...FOUND, changed: 101 })
    expect(report.first.changed).toHaveLength(100)
    expect([progress.length > 1, progress.at(-1)]).toEqual([true, 105])
    expect(await stored()).toMatchObject({ ...MIXED, d: { ...MIXED.d, email: 'd', plan: 'free' } })
    expect(await store.dump('~expiry/')).toEqual(timers)
    const free = { equals: 'free', allowIncomplete: true }
    expect(await db.read(({ users }) => users.by.plan.count(free))).toBe(101)
    expect(await db.rewrite('users')).toMatchObject({ ...FOUND, changed: 0 })
  })

  it('finds the same in a dry run, which adds no index until the instance needs one', async () => {
    const { store } = await storeWith(MIXED)
    const [before, db] = [await store.dump(), store.open(layout)]
    expect(await db.rewrite('users', { dryRun: true })).toMatchObject({ ...FOUND, changed: 102 })
    await db.read(({ users }) => users.raw.get('c'))
    await settle()
    expect(await store.dump()).toEqual(before)
    expect(await db.indexes()).toEqual([])
    expect(await db.read(({ users }) => users.by.email.keyOf('a', { allowIncomplete: true }))).toBe(
      'a',
    )
  })

  it('changes each row once, also twice at once, and loses no write between its read and its commit', async () => {
    const { store, old, stored } = await storeWith(MANY)
    const change = (row: { email: string; v?: 2 }) =>
      row.v ? undefined : { ...row, v: 2, email: `${row.email}!` }
    store.commitHooks.push(async (execute) => {
      await old.write(({ users }) => [users.delete('u0'), users.set('u1', { email: 'new' })])
      return execute()
    })
    const run = () => store.open({ users: table(User) }).rewrite('users', { change })
    const [a, b] = await Promise.all([run(), run()])
    const rows = await stored()
    expect([rows.u0, rows.u2]).toEqual([undefined, { email: '2!', v: 2, plan: 'free' }])
    expect(Object(rows.u1).email).toMatch('new')
    expect(a.changed + b.changed).toBeLessThanOrEqual(101)
  })

  it.each(['a', 'b', 'c'])(
    'keeps a concurrent write to the single row %s of a batch',
    async (key) => {
      const { store, old, stored } = await storeWith({ a: MANY.u0, b: MANY.u1, c: MANY.u2 })
      store.commitHooks.push(async (execute) => {
        await old.write(({ users }) => users.set(key, { email: 'new' }))
        return execute()
      })
      await store.open({ users: table(User) }).rewrite('users')
      expect((await stored())[key]).toEqual({ email: 'new', plan: 'free' })
    },
  )

  it.each([true, false])('counts the rows that lose each field (dryRun: %s)', async (dryRun) => {
    const { old } = await storeWith({
      a: { fax: { n: 1 }, items: [{ x: 1 }, { x: 2 }] },
      b: { fax: 1, items: [] },
      c: { items: [] },
    })
    const { first } = await old.rewrite('users', { dryRun, change: () => ({ items: [] }) })
    expect(first.removed).toEqual([
      { field: 'fax', rows: 2 },
      { field: 'items.x', rows: 1 },
    ])
  })

  it.each<[unknown, RegExp]>([
    [{ change: ({ email }: never) => ({ email: `${email}!` }) }, /leave its own result unchanged/],
    [{ change: ({ email }: never) => ({ mail: email }) }, /leave its own result unchanged/],
    [{ change: async () => {} }, /synchronous/],
    [{ change: () => null }, /a row or undefined, not null/],
    [{ change: (row: object) => void Object.assign(row, { n: 1 }) }, /must return it/],
    [{ dryrun: true }, /"dryrun" is not a valid option/],
    [{ dryRun: 'yes' }, /dryRun must have the type boolean/],
    [() => {}, /expected options/],
  ])('refuses %o, and writes nothing', async (options, message) => {
    const { old, stored } = await storeWith(MANY)
    await expect(old.rewrite('users', options as never)).rejects.toMatchObject({
      kind: 'Invalid',
      message: expect.stringMatching(message),
    })
    expect(await stored()).toEqual(MANY)
  })

  it('goes on after a row for which `change` throws, and with rows that grow beyond one commit', async () => {
    const { old } = await storeWith({ a: null, b: {}, c: {}, d: {} })
    const report = await old.rewrite('users', {
      change: (row) => (row.pad ? row : { pad: 'x'.repeat(600_000) }),
    })
    expect(report.first).toMatchObject({ changed: ['b', 'c', 'd'], rejected: [{ key: 'a' }] })
  })

  it.each<[z.ZodType, unknown, unknown]>([
    [z.coerce.number(), '7', 7],
    [z.array(User), [{ email: 'A', newer: 1 }], [{ email: 'a', plan: 'free', newer: 1 }]],
    [z.string().transform((text) => `${text}!`), 'a', 'a'],
  ])('takes a row that is no object (%#)', async (schema, before, after) => {
    const { store, stored } = await storeWith({ k: before })
    expect((await store.open({ users: table(schema) }).rewrite('users')).rejected).toBe(0)
    expect(await stored()).toEqual({ k: after })
  })

  it('ends with its signal', async () => {
    const { old } = await storeWith(MANY)
    const stop = new AbortController()
    await expect(
      old.rewrite('users', { signal: stop.signal, onProgress: () => stop.abort('enough') }),
    ).rejects.toBe('enough')
  })
})

describe('a row whose indexed field reads otherwise than it is stored', () => {
  const WARNED = [
    [expect.stringMatching(/index plan of users .* db.rewrite\('users'\)/), 'QuorateWarning'],
  ]

  it('is reported for a new index without any read, and by verifyIndex until a rewrite', async () => {
    const right = upTo(40).map((n) => [`u${n}`, { email: `${n}`, plan: 'pro' }])
    const { store, old, warned } = await storeWith({
      ...Object.fromEntries(right),
      z: { email: 'z' },
    })
    const db = store.open(layout)
    await expect.poll(() => warned).toEqual(WARNED)
    expect((await db.verifyIndex('users', 'plan')).outdated).toEqual(['z'])
    expect(await old.verifyIndex('users', 'plan')).not.toHaveProperty('outdated')
    await db.rewrite('users')
    expect(await db.verifyIndex('users', 'plan')).not.toHaveProperty('outdated')
  })

  it('is reported by a read if an old instance writes it later', async () => {
    const { store, old, warned } = await storeWith({})
    const db = store.open(layout)
    await db.write(({ users }) => users.set('new', { email: 'New' }))
    await db.read(({ users }) => users.by.plan.list())
    await old.write(({ users }) => users.set('old', { email: 'old' }))
    expect(warned).toEqual([])
    await db.read(({ users }) => users.get('old'))
    expect(warned).toEqual(WARNED)
  })
})
