/** A row keeps its values: between reads, when it is written back, and across releases of a schema. */
import { randomUUID } from 'node:crypto'
import fc from 'fast-check'
import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { z as z3 } from 'zod/v3'
import { queue, type Schema, table, testTables } from '../../../src/tables/index.js'
import { SharedStore, warnings } from './support.js'

const AT = new Date('2030-01-01T00:00:00.000Z')

describe('the output of a schema', () => {
  const Key = z.object({ name: z.string().trim(), token: z.string().default(randomUUID) })

  it('is stored, for a row and for a job', async () => {
    const store = new SharedStore()
    const db = store.open({ keys: table(Key), jobs: queue(Key) })
    const body = { name: ' ci ', password: 'secret' }
    await db.write(({ keys, jobs }) => [keys.set('k', body), jobs.add(body, { id: 'j' })])
    const [stored, read] = [await store.dump(), await db.read(({ keys }) => keys.get('k'))]
    expect(read).toEqual({ name: 'ci', token: expect.any(String) })
    expect(JSON.parse(stored['keys/k']!)).toEqual({ row: read })
    expect(JSON.parse(stored['jobs/j']!).data).toEqual({ name: 'ci', token: expect.any(String) })
  })

  it('keeps its default if it is an instance of a class', async () => {
    warnings()
    class Own {
      cache = 'not stored'
    }
    const db = testTables({ keys: table(Key.transform((key) => Object.assign(new Own(), key))) })
    await db.write(({ keys }) => keys.set('k', { name: 'ci' }))
    const { token } = (await db.read(({ keys }) => keys.get('k')))!
    expect(await db.read(({ keys }) => keys.raw.get('k'))).toEqual({ name: 'ci', token })
  })

  it('may come from an input that could not be stored', async () => {
    const db = testTables({ sizes: table(z.coerce.number()) })
    await db.write(({ sizes }) => sizes.set('k', 7n))
    expect(await db.read(({ sizes }) => sizes.get('k'))).toBe(7)
  })

  it.each<[string, z.ZodType<unknown, string>, unknown]>([
    ['cannot be stored', z.string().transform(BigInt), 7n],
    ['is no input', z.string().transform(Number), 7],
    ['would change again', z.string().transform((text) => `${text}!`), '7!'],
  ])('gives way to the input, with one warning, if it %s', async (_name, schema, output) => {
    const warned = warnings()
    const db = testTables({ rows: table(schema) })
    for (const key of ['a', 'b', 'a']) await db.write(({ rows }) => rows.set(key, '7'))
    expect(await db.read(({ rows }) => rows.get('a'))).toBe(output)
    expect(warned).toEqual([[expect.stringMatching('rows stores the input'), 'QuorateWarning']])
  })
})

describe('a value that is stored as the input of its schema', () => {
  const split = (text: string) => text.split(',')
  const tags = z.string().transform(split)
  const refusal = (field: string) => ({
    kind: 'Invalid',
    message: expect.stringContaining(`${field} is not read by the schema`),
  })
  class Account {
    readonly #row: object
    constructor(row: object) {
      this.#row = row
    }
    get fieldCount(): number {
      return Object.keys(this.#row).length
    }
  }

  it.each<[string, Schema<unknown>]>([
    ['zod', z.object({ id: z.string().default(randomUUID), items: z.array(z.object({ tags })) })],
    ['zod 3', z3.object({ items: z3.array(z3.object({ tags: z3.string().transform(split) })) })],
    [
      'valibot',
      v.object({ items: v.array(v.object({ tags: v.pipe(v.string(), v.transform(split)) })) }),
    ],
    ['a class', z.object({ items: z.array(z.object({ tags })) }).transform((x) => new Account(x))],
  ])('is rejected by set, update and add with a field that %s strips', async (_name, schema) => {
    warnings()
    const store = new SharedStore()
    const db = store.open({ rows: table(schema), jobs: queue(schema) })
    const good = { items: [{ tags: 'a' }] }
    await db.write(({ rows, jobs }) => [rows.set('k', good), jobs.add(good)])
    const before = await store.dump()
    for (const [field, body] of [
      ['value.password', { items: [{ tags: 'b' }], password: 'secret' }],
      ['value.items.isAdmin', { items: [{ tags: 'b' }, { tags: 'c', isAdmin: true }] }],
    ] as const) {
      const expected = refusal(field)
      await expect(db.write(({ rows }) => rows.set('k', body))).rejects.toMatchObject(expected)
      await expect(db.write(({ jobs }) => jobs.add(body))).rejects.toMatchObject(expected)
      const update = db.write(({ rows }) => rows.update('k', body as never))
      await expect(update).rejects.toMatchObject(expected)
    }
    expect(await store.dump()).toEqual(before)
  })

  it('keeps the fields of another release in an update', async () => {
    warnings()
    const store = new SharedStore()
    const newer = { tags: 'a', more: 1, home: { city: 'x', zip: 1 } }
    await store.open({ rows: table() }).write(({ rows }) => rows.set('k', newer))
    const db = store.open({ rows: table(z.object({ tags, home: z.object({ city: z.string() }) })) })
    await db.write(({ rows }) => rows.update('k', { home: { city: 'y' } }))
    const raw = await db.read(({ rows }) => rows.raw.get('k'))
    expect(raw).toEqual({ ...newer, home: { city: 'y', zip: 1 } })
  })

  it.each(['toString', '__proto__'])('is rejected with a field named %s', async (name) => {
    const db = testTables({ rows: table(z.object({ tags })) })
    const write = db.write(({ rows }) => rows.set('k', { tags: 'a', [name]: { isAdmin: true } }))
    await expect(write).rejects.toMatchObject(refusal(`value.${name}`))
  })

  it('is not needed for a job whose schema only coerces a Date', async () => {
    const store = new SharedStore()
    const db = store.open({ jobs: queue(z.object({ at: z.coerce.date() })) })
    const body = { at: AT.toJSON(), password: 'secret' }
    await db.write(({ jobs }) => jobs.add(body))
    const [job] = await db.read(({ jobs }) => jobs.list({ state: 'waiting' }))
    expect(job?.data).toEqual({ at: AT })
    expect(JSON.stringify(await store.dump())).not.toContain('secret')
  })

  const withMeta = z.object({ tags, meta: z.unknown() })
  const meta = { meta: { a: 1, b: { c: 2 } } }
  const plan = z.object({ tags, plan_id: z.string().catch('free') })
  it.each<[string, Schema<unknown>, object]>([
    ['is renamed', plan.transform((x) => ({ plan: x.plan_id })), { plan_id: 'free' }],
    ['a loose object accepts', z.looseObject({ tags }).transform((x) => x.tags), meta],
    ['is passed through', withMeta, meta],
    ['is passed into a class', withMeta.transform((x) => new Account(x)), meta],
    ['is passed into a Map', withMeta.transform((x) => new Map([[randomUUID(), x]])), meta],
    [
      'is checked in part, and renamed',
      withMeta.refine((x) => Object(x.meta).a > 0).transform((x) => ({ data: x.meta })),
      meta,
    ],
    ['is derived', z.object({ tags }).transform((x) => ({ ...x, n: x.tags.length })), { n: 7 }],
    [
      'is one of many in a large row',
      withMeta
        .extend({ list: z.array(z.number()) })
        .refine((x) => Object(x.meta).a0 === 0)
        .transform((x) => ({ data: x.meta, list: x.list })),
      {
        meta: Object.fromEntries(Array.from({ length: 33 }, (_, n) => [`a${n}`, n])),
        list: Array(1_500).fill(0),
      },
    ],
    [
      'is a getter of the class',
      z.object({ tags }).transform((x) => new Account(x)),
      { fieldCount: 1 },
    ],
    ['is null', z.object({ tags }), { old: null }],
    [
      'matters only later',
      z.object({ until: z.number(), tags }).transform((x) => ({ over: Date.now() > x.until })),
      { until: 8e15 },
    ],
    [
      'matters by its presence',
      z.any().transform((x) => ({ tags: split(x.tags), size: Object.keys(x).length })),
      { more: 1 },
    ],
  ])('may have a field that %s', async (_name, schema, fields) => {
    warnings()
    const db = testTables({ rows: table(schema) })
    await db.write(({ rows }) => rows.set('k', { tags: 'a', ...fields }))
    const raw = await db.read(({ rows }) => rows.raw.get('k'))
    expect(Object.keys(Object(raw))).toEqual(expect.arrayContaining(Object.keys(fields)))
  })
})

describe('a schema that would change its output', () => {
  const title = z.string().transform((text) => text.replaceAll('&', '&amp;'))
  const layout = { posts: table(z.object({ title, likes: z.number() })) }
  const REFUSAL = { kind: 'Invalid', key: 'p', message: expect.stringMatching('value.title is as') }

  async function posted() {
    warnings()
    const db = testTables(layout)
    await db.write(({ posts }) => posts.set('p', { title: 'Q&A', likes: 0 }))
    return { db, post: (await db.read(({ posts }) => posts.get('p')))! }
  }

  it('refuses a value that was read, in this call or an earlier one', async () => {
    const { db, post } = await posted()
    const like = db.write(({ posts }) => posts.set('p', { ...post, likes: 1 }))
    await expect(like).rejects.toMatchObject(REFUSAL)
    await expect(db.write(({ posts }) => posts.update('p', post))).rejects.toMatchObject(REFUSAL)
    const own = db.write(async ({ posts }) => {
      posts.set('p', { title: 'R&D', likes: 0 })
      posts.set('p', (await posts.get('p'))!)
    })
    await expect(own).rejects.toMatchObject(REFUSAL)
  })

  it('takes a new value, and an update of other fields', async () => {
    const { db, post } = await posted()
    for (const likes of [1, 2])
      expect(await db.write(({ posts }) => posts.update('p', { likes }))).toEqual({
        ...post,
        likes,
      })
    await db.write(({ posts }) => posts.set('p', { ...post, title: 'R&D' }))
    expect((await db.read(({ posts }) => posts.get('p')))?.title).toBe('R&amp;D')
  })
})

describe('a default that cannot be stored', () => {
  const id = z.string().default(randomUUID)
  it.each<[string, z.ZodType, object]>([
    [
      'value.items.id',
      z.object({ items: z.array(z.object({ id: id.transform((one) => `#${one}`) })) }),
      { items: [{}, {}] },
    ],
    ['value.key', z.object({ id }).transform((row) => ({ key: row.id })), {}],
    ['value.n', z.object({ n: z.bigint().default(() => BigInt(Date.now())) }), {}],
  ])('is named in a warning: %s', async (field, schema, value) => {
    const warned = warnings()
    const db = testTables({ rows: table(schema), jobs: queue(schema) })
    await db.write(({ rows, jobs }) => [rows.set('k', value), jobs.add(value)])
    const named = warned.flatMap(([text]) => /\w+ cannot store [\w.]+/.exec(String(text)) ?? [])
    expect(named).toEqual([`rows cannot store ${field}`, `jobs cannot store ${field}`])
  })
})

describe('a Date', () => {
  it.each([{ at: AT }, {}])(
    'stays in a job through attempts, death and retry: %o',
    async (data) => {
      let draws = 0
      const Data = z.object({ at: z.date().default(() => new Date(++draws)) })
      const db = testTables({ jobs: queue(Data) }, { onError() {} })
      await db.write(({ jobs }) => jobs.add(data, { id: 'j' }))
      const seen = [(await db.read(({ jobs }) => jobs.list({ state: 'waiting' })))[0]?.data]
      db.work('jobs', (one) => Promise.reject(seen.push(one)), { attempts: 2 })
      await db.advance(10_000)
      seen.push((await db.read(({ jobs }) => jobs.dead()))[0]?.data)
      await db.write(({ jobs }) => jobs.retry('j'))
      await db.advance(10_000)
      expect(seen[0]).toEqual({ at: expect.any(Date), ...data })
      expect(seen).toEqual(Array(6).fill(seen[0]))
    },
  )

  it('that is a default is stored once, in the data of its job', async () => {
    const store = new SharedStore()
    const db = store.open({ jobs: queue(z.object({ at: z.date().default(AT) })) })
    await db.write(({ jobs }) => jobs.add({}, { id: 'j' }))
    expect(JSON.parse((await store.dump('jobs/'))['jobs/j']!)).toEqual({
      due: expect.any(String),
      data: { at: AT.toISOString() },
      dates: [['at']],
    })
  })

  it('that the schema coerces is stored in a job as it was given', async () => {
    const store = new SharedStore()
    const db = store.open({ jobs: queue(z.object({ at: z.coerce.date() })) })
    await db.write(({ jobs }) => jobs.add({ at: 5 }, { id: 'j' }))
    expect(JSON.parse((await store.dump('jobs/'))['jobs/j']!).data).toEqual({ at: 5 })
  })

  it('is read from `dated` in an older job, also after it is retried', async () => {
    const store = new SharedStore()
    const db = store.open({ jobs: queue(z.object({ at: z.date().default(() => new Date(0)) })) })
    const job = { data: {}, dated: { at: AT }, dates: [['at']], attempts: 1, error: 'failed' }
    await store.set('jobs~dead/j', JSON.stringify(job))
    expect(await db.read(({ jobs }) => jobs.dead())).toMatchObject([{ data: { at: AT } }])
    await db.write(({ jobs }) => jobs.retry('j'))
    const retried = await db.read(({ jobs }) => jobs.list({ state: 'waiting' }))
    expect(retried).toMatchObject([{ data: { at: AT } }])
  })

  it('comes back wherever it was, and a text stays a text', async () => {
    const db = testTables({ rows: table() })
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        fc.date({ noInvalidDate: true }),
        fc.constant(AT.toISOString()),
        fc.array(tie('value'), { maxLength: 3 }),
        fc.dictionary(fc.constantFrom('a', '0', '', 'a.b', '__proto__'), tie('value')),
      ),
    }))
    const rows = fc.sample(value, { numRuns: 100, seed: 1 })
    await db.write((tx) => rows.map((row, at) => tx.rows.set(`${at + 100}`, row)))
    expect((await db.read((view) => view.rows.list())).map(([, row]) => row)).toEqual(rows)
  })

  it('is stored as its ISO string, with its path', async () => {
    const store = new SharedStore()
    const db = store.open({ users: table(z.object({ at: z.date() })) })
    await db.write(({ users }) => users.set('u', { at: AT }))
    expect(await store.dump('users')).toEqual({
      'users/u': '{"row":{"at":"2030-01-01T00:00:00.000Z"},"dates":[["at"]]}',
    })
    expect(await db.read(({ users }) => users.get('u'))).toEqual({ at: AT })
  })

  it('is the same in the repeat of a write with `once`', async () => {
    const db = testTables({})
    for (const at of [AT, new Date(0)]) expect(await db.write(() => at, { once: 'r' })).toEqual(AT)
  })

  it('is made only of the texts of the row, whatever another tool has listed', async () => {
    const store = new SharedStore()
    const dates = [['n'], ['text'], ['no', 'such'], ['__proto__', 'x'], ['text', 0], null]
    await store.set('rows/k', JSON.stringify({ row: { n: 1, text: 'x' }, dates }))
    const row = await store.open({ rows: table() }).read(({ rows }) => rows.get('k'))
    expect(row).toStrictEqual({ n: 1, text: 'x' })
  })
})

describe('update', () => {
  const Old = z.object({
    name: z.string(),
    nick: z.string().optional(),
    address: z.object({ city: z.string(), floor: z.number().optional() }),
    items: z.array(z.object({ id: z.number() })),
  })
  const ROW = {
    name: 'Ada',
    nick: 'A',
    plan: 'pro',
    since: AT,
    address: { city: 'London', floor: 1, zip: 'N1' },
    items: [1, 2].map((id) => ({ id, note: `item ${id}` })),
  }

  it.each<[string, Partial<z.input<typeof Old>>, object]>([
    ['a field', { name: 'Ada L.' }, { name: 'Ada L.' }],
    ['a removed field', { nick: undefined }, { nick: undefined }],
    ['an object', { address: { city: 'Bath' } }, { address: { city: 'Bath', zip: 'N1' } }],
    ['an array', { items: [{ id: 2 }, { id: 3 }] }, { items: [ROW.items[1], { id: 3 }] }],
    ['a field that the schema strips', { password: 'secret' } as object, {}],
  ])('of %s keeps what a newer release has stored', async (_name, fields, changed) => {
    const store = new SharedStore()
    const [newer, older] = [store.open({ users: table() }), store.open({ users: table(Old) })]
    await newer.write(({ users }) => users.set('u', ROW))
    const returned = await older.write(({ users }) => users.update('u', fields))
    expect(returned).toEqual(Old.parse({ ...ROW, ...fields }))
    expect(await newer.read(({ users }) => users.get('u'))).toEqual({ ...ROW, ...changed })
  })

  it('keeps the expiry, and creates no row', async () => {
    const db = testTables({ rows: table<{ n: number }>() })
    await db.write(({ rows }) => rows.set('k', { n: 1 }, { ttlMs: 60_000 }))
    await db.advance(40_000)
    expect(await db.write(({ rows }) => rows.update('k', { n: 2 }))).toEqual({ n: 2 })
    await db.advance(20_000)
    expect(await db.write(({ rows }) => rows.update('k', { n: 3 }))).toBeUndefined()
    expect(await db.read(({ rows }) => rows.list())).toEqual([])
  })

  it('renews the expiry with `ttlMs`', async () => {
    const db = testTables({ rows: table<object>() })
    await db.write(({ rows }) => rows.set('k', {}, { ttlMs: 60_000 }))
    await db.write(({ rows }) => rows.update('k', {}, { ttlMs: 120_000 }))
    for (const row of [{}, undefined]) {
      await db.advance(90_000)
      expect(await db.read(({ rows }) => rows.get('k'))).toEqual(row)
    }
  })

  it('removes the fields of the variant that a row no longer is', async () => {
    const store = new SharedStore()
    await store.set('pay/p', '{"row":{"by":"card","number":"4","newer":1}}')
    const Payment = z.discriminatedUnion('by', [
      z.object({ by: z.literal('card'), number: z.string() }),
      z.object({ by: z.literal('bank'), iban: z.string() }),
    ])
    const db = store.open({ pay: table(Payment) })
    await db.write(({ pay }) => pay.update('p', { by: 'bank', iban: 'X' }))
    expect(await db.read(({ pay }) => pay.raw.get('p'))).toEqual({
      by: 'bank',
      iban: 'X',
      newer: 1,
    })
  })

  it('loses none of the updates that one function starts together', async () => {
    const db = testTables({ rows: table<Record<string, number>>() })
    await db.write(({ rows }) => rows.set('k', {}))
    await db.write(({ rows }) => Promise.all(['a', 'b'].map((f) => rows.update('k', { [f]: 1 }))))
    expect(await db.read(({ rows }) => rows.get('k'))).toEqual({ a: 1, b: 1 })
  })

  it('fails with table, key and cause', async () => {
    const db = testTables({ users: table(Old), any: table() })
    await db.write(({ users, any }) => [users.set('u', ROW), any.set('k', [1])])
    await expect(db.write(({ users }) => users.update('u', { name: 1 as never }))).rejects.toThrow(
      'users "u": the schema rejects value.name',
    )
    await expect(db.write(({ any }) => any.update('k', {}))).rejects.toThrow('any "k": `update`')
  })

  it('mends a row that the schema rejects, which `raw` can read', async () => {
    const store = new SharedStore()
    await store.set('users/u', '{"row":{"age":"36","plan":"pro"}}')
    const db = store.open({ users: table(z.object({ age: z.number() })) })
    await expect(db.read(({ users }) => users.get('u'))).rejects.toThrow('rejects value.age')
    await db.write(async ({ users }) => {
      for (const [key, row] of await users.raw.list())
        await users.update(key, { age: Number(Object(row).age) })
    })
    expect(await db.read(({ users }) => users.raw.get('u'))).toEqual({ age: 36, plan: 'pro' })
  })
})
