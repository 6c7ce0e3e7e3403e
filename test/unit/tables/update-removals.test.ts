/** Which stored fields `update` and `rewrite` remove, over generated schemas with fallbacks and renames. */
import { isDeepStrictEqual } from 'node:util'
import fc from 'fast-check'
import { beforeEach, expect, it } from 'vitest'
import { z } from 'zod'
import { type Schema, TablesError, table } from '../../../src/tables/index.js'
import { SharedStore, warnings } from './support.js'

type Row = Record<string, unknown>

const RUNS = process.env.QUORATE_TESTS === 'all' ? 5_000 : 200
const one = fc.constantFrom
/** The fields that reads return, and those that they omit. Few values make coincidences likely. */
const [NAMES, OTHERS, VALUES] = [['a', 'b', 'c'], ['p', 'q', 'r'], one('x', 'y', 'z')]
const VARIANTS: Record<string, string> = { left: 'l', right: 'm' }

const SOURCES = {
  own: (own: unknown) => own,
  fallback: (own: unknown, other: unknown) => own ?? other,
  preferred: (own: unknown, other: unknown) => other ?? own,
  converted: (own: unknown, other: unknown) => own ?? (other && (other === 'x' ? 'y' : 'x')),
  constant: (own: unknown, other: unknown) => own ?? (other && 'x'),
}
const TYPES = {
  required: z.string(),
  optional: z.string().optional(),
  defaulted: z.string().default('x'),
  caught: z.enum(['x', 'y']).catch('x'),
}
const keysOf = <T extends object>(all: T) => one(...(Object.keys(all) as (keyof T)[]))
const rowsOf = (names: string[], value: fc.Arbitrary<unknown>) =>
  fc.record(Object.fromEntries(names.map((name) => [name, value])), { requiredKeys: [] })

const FIELD = fc.record({ source: keysOf(SOURCES), other: one(...OTHERS), type: keysOf(TYPES) })
const CASES = fc.record({
  fields: fc.tuple(FIELD, FIELD, FIELD),
  /** `exclusive` rejects a row that has both names of a field. */
  shape: one('plain', 'union', 'exclusive'),
  isNested: fc.boolean(),
  stored: rowsOf([...NAMES, ...OTHERS, ...Object.values(VARIANTS)], VALUES),
  given: rowsOf(NAMES, one('x', 'y', undefined)),
  removed: fc.subarray(OTHERS, { maxLength: 1 }),
  kinds: fc.tuple(keysOf(VARIANTS), keysOf(VARIANTS)),
})
type Case = typeof CASES extends fc.Arbitrary<infer T> ? T : never

function schemaOf({ fields, shape }: Case): z.ZodType {
  const named = fields.map((field, at) => ({ ...field, name: NAMES[at]! }))
  const object = z.object(Object.fromEntries(named.map(({ name, type }) => [name, TYPES[type]])))
  const variant = (kind: string) =>
    object.extend({ kind: z.literal(kind), [VARIANTS[kind]!]: z.string().optional() })
  const convert = (row: Row) => {
    const [{ name, other }] = named as [(typeof named)[0]]
    if (shape === 'exclusive' && row[name] !== undefined && row[other] !== undefined) return null
    const read = named.map(({ name, source, other }) => [
      name,
      SOURCES[source](row[name], row[other]),
    ])
    return { ...row, ...Object.fromEntries(read) }
  }
  return z.preprocess(
    convert,
    shape === 'union' ? z.union([variant('left'), variant('right')]) : object,
  )
}

async function open(drawn: Case) {
  const inner = schemaOf(drawn)
  const stored: Row = { ...drawn.stored, kind: drawn.kinds[0] }
  const read = (row: Row) => inner.safeParse(row).data as Row | undefined
  fc.pre(read(stored) !== undefined)
  const wrap = (row: Row): Row => (drawn.isNested ? { inner: row } : row)
  const store = new SharedStore()
  await store.set('rows/k', JSON.stringify({ row: wrap(stored) }))
  const db = store.open({
    rows: table((drawn.isNested ? z.object({ inner }) : inner) as Schema<Row>),
  })
  const raw = async (): Promise<Row> => {
    const row = Object(await db.read(({ rows }) => rows.raw.get('k')))
    return drawn.isNested ? row.inner : row
  }
  const update = (fields: Row) => db.write(({ rows }) => rows.update('k', fields))
  return { stored, read, wrap, db, raw, update, [Symbol.asyncDispose]: () => db.close() }
}

const holds = (law: (drawn: Case) => Promise<void>) =>
  fc.assert(fc.asyncProperty(CASES, law), { numRuns: RUNS })

beforeEach(() => void warnings())

it('an update removes an unnamed field only if it is rejected, or of the variant that the row leaves', {
  tags: 'slow',
}, async () => {
  const seen = { kept: 0, overrides: 0 }
  await holds(async (drawn) => {
    await using opened = await open(drawn)
    const { stored, read, wrap, raw, update } = opened
    const [from, to] = drawn.kinds
    const fields: Row = {
      // An object is replaced as a whole, so an application passes it as it has read it.
      ...(drawn.isNested && read(stored)),
      ...drawn.given,
      ...(drawn.shape === 'union' && { kind: to }),
      ...Object.fromEntries(drawn.removed.map((name) => [name, undefined])),
    }
    for (;;) {
      const error = await update(wrap(fields)).then(
        () => null,
        (error: unknown) => error,
      )
      if (error === null) break
      expect(error).toBeInstanceOf(TablesError)
      expect(error).toMatchObject({ kind: 'Invalid' })
      expect(await raw()).toEqual(stored)
      const [, name] = /(\w+)(?: would override|: update that field, or)/.exec(String(error)) ?? []
      if (name === undefined) {
        expect(String(error)).toContain('the schema rejects')
        return
      }
      // Follow the advice of the error.
      expect(Object.keys(fields)).not.toContain(name)
      fields[name] = undefined
      seen.overrides++
    }
    const after = await raw()
    for (const [name, value] of Object.entries(stored)) {
      if (name in fields) continue
      const isLeft = drawn.shape === 'union' && from !== to && name === VARIANTS[from]
      if (isLeft || (!(name in after) && read({ ...after, [name]: value }) === undefined)) continue
      expect(after, name).toHaveProperty(name)
      // A stored value gives way only if the row would read differently with it.
      const isBlocked = !isDeepStrictEqual(read({ ...after, [name]: value }), read(after))
      if (!NAMES.includes(name) || !isBlocked) expect(after[name], name).toBe(value)
      seen.kept++
    }
    for (const name of NAMES.filter((name) => !(name in fields)))
      expect(read(after)?.[name], name).toBe(read(stored)?.[name])
    for (const [name, value] of Object.entries(drawn.given)) {
      const { type } = drawn.fields[NAMES.indexOf(name)]!
      expect(read(after)?.[name], name).toBe(TYPES[type].parse(value))
    }
  })
  expect(Math.min(seen.kept, seen.overrides)).toBeGreaterThan(0)
})

it('an update that removes one old name keeps a value that another name hides', async () => {
  const store = new SharedStore()
  const stored = { mail: 'a@example.com', name: 'Ann', nickname: 'Annie' }
  await store.open({ rows: table() }).write(({ rows }) => rows.set('k', stored))
  const schema = z.preprocess(
    (row: Row) => ({ email: row.email ?? row.mail, name: row.nickname ?? row.name }),
    z.object({ email: z.string(), name: z.string() }),
  )
  const db = store.open({ rows: table(schema) })
  await db.write(({ rows }) => rows.update('k', { mail: undefined }))
  expect(await db.read(({ rows }) => rows.raw.get('k'))).toEqual({
    email: 'a@example.com',
    name: 'Ann',
    nickname: 'Annie',
  })
})

it.for([
  [{ email: 'a@example.com' }, { note: 'new' }],
  [{ mail: 'a@example.com' }, { mail: undefined }],
])('an update of %j keeps a number that a higher one hides', async ([address, fields]) => {
  const store = new SharedStore()
  const prices = { price: 10, override: 20 }
  await store.open({ rows: table() }).write(({ rows }) => rows.set('k', { ...address, ...prices }))
  const schema = z.preprocess(
    (row: Row) => ({ ...row, email: row.email ?? row.mail, price: row.override ?? row.price }),
    z.object({ email: z.string(), price: z.number(), note: z.string().optional() }),
  )
  const db = store.open({ rows: table(schema) })
  await db.write(({ rows }) => rows.update('k', fields))
  expect(await db.read(({ rows }) => rows.raw.get('k'))).toMatchObject(prices)
})

it.for([
  ['raises a minimum', { mail: 'a', quota: 10 }, { email: 'a', quota: 100 }],
  ['converts to the defaults', { mail: '', quota: 100 }, { email: '', quota: 100 }],
] as const)('an update stores an upgrade that %s', async ([, stored, upgraded]) => {
  const store = new SharedStore()
  await store.open({ rows: table() }).write(({ rows }) => rows.set('k', { v: 1, ...stored }))
  const schema = z.preprocess(
    (row: Row) =>
      row.v === 1
        ? { ...row, v: 2, email: String(row.mail), quota: Math.max(Number(row.quota), 100) }
        : row,
    z.object({
      v: z.literal(2),
      email: z.string().default(''),
      quota: z.number(),
      n: z.number().optional(),
    }),
  )
  const db = store.open({ rows: table(schema) })
  await db.write(({ rows }) => rows.update('k', { n: 1 }))
  expect(await db.read(({ rows }) => rows.raw.get('k'))).toMatchObject({ v: 2, ...upgraded })
})

it('an update of a large row with many converted fields stays within the work budget', async () => {
  const store = new SharedStore()
  const each = (value: unknown) =>
    Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`p${at}`, value]))
  const stored = { v: 2, ...each(500), samples: Array(1_000).fill(1) }
  await store.open({ rows: table() }).write(({ rows }) => rows.set('k', stored))
  const inEuros = (row: Row) => Object.keys(each(0)).map((name) => [name, Number(row[name]) / 100])
  const schema = z.preprocess(
    (row: Row) => (row.v === 2 ? { ...row, v: 1, ...Object.fromEntries(inEuros(row)) } : row),
    z.object({ v: z.literal(1), ...each(z.number()), samples: z.array(z.number()) }),
  )
  const db = store.open({ rows: table(schema) })
  expect(await db.write(({ rows }) => rows.update('k', { p0: 7 }))).toMatchObject({ p0: 7, p1: 5 })
})

it('an update without fields changes none', { tags: 'slow' }, () =>
  holds(async (drawn) => {
    await using opened = await open(drawn)
    await opened.update({})
    expect(await opened.raw()).toEqual(opened.stored)
  }),
)

it(
  'a rewrite keeps each omitted field that does not change how the row reads',
  { tags: 'slow' },
  () =>
    holds(async (drawn) => {
      await using opened = await open(drawn)
      const { stored, read, db, raw } = opened
      expect(await db.rewrite('rows')).toMatchObject({ rejected: 0 })
      const after = await raw()
      expect(read(after)).toEqual(read(stored))
      for (const [name, value] of Object.entries(stored))
        if (read(stored)?.[name] === undefined && after[name] !== value)
          expect(isDeepStrictEqual(read({ ...after, [name]: value }), read(after)), name).toBe(
            false,
          )
    }),
)

it('an update without fields sets the expiry, and keeps the dates', async () => {
  const store = new SharedStore()
  const row = { plan: 'enterprise', at: new Date(0) }
  await store.open({ rows: table() }).write(({ rows }) => rows.set('k', row))
  const db = store.open({ rows: table(z.object({ plan: z.literal('free').catch('free') })) })
  expect(await db.write(({ rows }) => rows.update('k', {}, { ttlMs: 60_000 }))).toEqual({
    plan: 'free',
  })
  expect(await db.read(({ rows }) => rows.raw.get('k'))).toEqual(row)
  expect(Object.keys(await store.dump('~expiry/'))).toHaveLength(1)
})
