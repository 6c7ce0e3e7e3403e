/** Work that takes several commits or requests: the rows at which one ends and the next begins. */
import { describe, expect, it } from 'vitest'
import { EXPIRIES_MAX } from '../../../src/tables/engine/expiry.js'
import { indexed, table } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { pass, SharedStore, stopTime } from './support.js'

type Row = { v: number | string }
const plain = { rows: table<Row, string>() }
const ordinary = { rows: indexed(plain.rows, { v: { on: ['v'] } }) }
const unique = { rows: indexed(plain.rows, { v: { on: ['v'], unique: true } }) }
const RIGHT = { missing: [], stale: [], unindexable: [], duplicates: [] }

const short = (n: number) => String(n).padStart(4, '0')
/** With such keys, a commit is full before its batch of rows has ended. */
const long = (n: number) => short(n).padEnd(2_000, 'x')

/** Returns a store with a row for each value, and an instance whose layout has no index. */
async function filled(values: readonly Row['v'][], keyOf = short, options = {}) {
  const store = new SharedStore()
  const db = store.open(plain)
  await Promise.all(
    upTo(Math.ceil(values.length / 100)).map((nth) =>
      db.write(({ rows }) => {
        for (const [at, v] of values.slice(100 * nth, 100 * nth + 100).entries())
          rows.set(keyOf(100 * nth + at), { v }, options)
      }),
    ),
  )
  return { store, db }
}

/** Adds the index, and returns the number of its entries. */
async function addIndex(store: SharedStore, layout: typeof ordinary | typeof unique = ordinary) {
  const db = store.open(layout)
  const count = await db.read(({ rows }) => rows.by.v.count(), { timeoutMs: 120_000 })
  await db.close()
  return count
}

describe('an index', () => {
  it.each([15, 16, 17])(
    'gets all of %i rows, about as many as the first batch has',
    async (count) => {
      expect(await addIndex((await filled(upTo(count))).store)).toBe(count)
    },
  )

  it('gets the row that did not fit into a commit', { tags: 'slow' }, async () => {
    expect(await addIndex((await filled(upTo(400), long)).store)).toBe(400)
  })

  it('of several batches of entries has its last duplicate reported, and is dropped whole', async () => {
    const { store, db } = await filled([...upTo(65), 64])
    await addIndex(store, unique)
    expect(store.errors).toMatchObject([{ kind: 'Duplicate', key: '0065', otherKey: '0064' }])
    await db.dropIndex('rows', 'v')
    expect(await store.dump('rows~by')).toEqual({})
  })

  it('is verified across batches, up to 100 findings of a kind', async () => {
    const { store, db } = await filled(Array(102).fill('same'))
    await addIndex(store, unique)
    const { duplicates } = await db.verifyIndex('rows', 'v')
    expect(duplicates).toEqual(upTo(100).map((n) => [short(n), short(n + 1)]))
  })

  it('is repaired if it has several batches of stale entries, and lacks none', async () => {
    const { store, db } = await filled(upTo(40))
    await addIndex(store)
    for (const n of upTo(40)) await store.set(`rows/${short(n)}`, undefined)
    const { stale } = await db.verifyIndex('rows', 'v', { repair: true })
    expect(stale).toEqual(upTo(40).map(short))
    expect(await db.verifyIndex('rows', 'v')).toEqual({ rows: 0, ...RIGHT })
  })
})

it('clears rows whose entries make a batch too large for a commit', { tags: 'slow' }, async () => {
  const { store, db } = await filled(upTo(400), long)
  await addIndex(store)
  expect(await db.clear('rows')).toBe(400)
  expect([await store.dump('rows/'), await store.dump('rows~by~v/')]).toEqual([{}, {}])
})

it.each([
  ['rows', EXPIRIES_MAX + 1, short],
  ['bytes', 100, long],
])('expires more %s than fit into a commit, without a read of them', async (_, count, keyOf) => {
  stopTime()
  const { store } = await filled(upTo(count), keyOf, { ttlMs: 1_000 })
  await pass(1_500, 100)
  expect(Object.keys(await store.dump('rows/'))).toHaveLength(0)
})

it('lists one row more than a request has, in both directions', { tags: 'slow' }, async () => {
  const { db } = await filled(upTo(5_002))
  for (const reverse of [false, true]) {
    const listed = await db.read(({ rows }) => rows.list({ limit: 5_001, reverse }))
    expect([listed.length, listed.at(-1)?.[0]]).toEqual([5_001, reverse ? '0001' : '5000'])
  }
})

it('fills a page with further rows for those that its transaction has deleted', async () => {
  const { db } = await filled(upTo(4))
  const page = await db.write(({ rows }) => {
    rows.delete('0000')
    return rows.list({ limit: 2 })
  })
  expect(page.map(([key]) => key)).toEqual(['0001', '0002'])
})

it.each([
  ['a key', (bytes: number) => ['é'.padEnd(bytes - 1, 'x'), ''] as const],
  ['an indexed value with its separator', (bytes: number) => ['k', 'x'.repeat(bytes - 1)] as const],
])('%s may have 2,048 bytes, and no more', async (_, rowOf) => {
  const { store, db } = await filled([])
  await addIndex(store)
  const set = ([key, v]: readonly [string, string]) => db.write(({ rows }) => rows.set(key, { v }))
  await set(rowOf(2_048))
  await expect(set(rowOf(2_049))).rejects.toMatchObject({ kind: 'TooLarge' })
})

it.each([1, 600])(
  'counts %i rows without deleting the expired ones of another table',
  async (length) => {
    stopTime()
    let now = Date.now()
    const store = new SharedStore()
    const db = store.open({ ...plain, sessions: table<number, number>() }, () => now)
    await db.write(({ rows, sessions }) => {
      for (const n of upTo(EXPIRIES_MAX + 1)) sessions.set(n, n, { ttlMs: 1_000 })
      for (const n of upTo(length)) rows.set(short(n), { v: n })
      rows.set('expiring', { v: 0 }, { ttlMs: 2_000 })
    })
    await pass(0)
    now += 2_000
    const { commits } = store
    expect(await db.read(({ rows }) => rows.count({ lt: 'e' }))).toBe(length)
    expect(store.commits).toBe(commits)
    expect(await db.read(({ rows }) => rows.count())).toBe(length)
  },
)
