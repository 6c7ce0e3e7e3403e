/** Indexes that are added, dropped and verified beside other instances and tools. */
import { describe, expect, it } from 'vitest'
import { ClientError, op } from '../../../src/client/index.js'
import { TxnRequest } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS } from '../../../src/machine/kv/errors.js'
import { mayBypassNoSpace, storesValues } from '../../../src/machine/kv/reserve.js'
import { indexed, type Tables, table } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, isCommit, pass, SharedStore, settle, stopTime } from './support.js'

type Row = { v?: number; note?: string }
const plain = { rows: table<Row, number>() }
const ordinary = { rows: indexed(plain.rows, { v: { on: ['v'] } }) }
const unique = { rows: indexed(plain.rows, { v: { on: ['v'], unique: true } }) }
const RIGHT = { missing: [], stale: [], unindexable: [], duplicates: [] }
const ROW_1 = 'rows/$0000000000000001'

const keysOf = async (db: Tables<typeof ordinary>) =>
  (await db.read(({ rows }) => rows.by.v.list())).map(([key]) => key)

/** Returns a store with so many rows, and an instance whose layout has no index. */
async function filled(length: number) {
  const store = new SharedStore()
  const old = store.open(plain)
  await old.write(({ rows }) => upTo(length).map((v) => rows.set(v, { v })))
  await settle()
  return { store, old }
}

/** Whether it puts entries and the progress. */
function fills(request: TxnRequest): boolean {
  const text = Buffer.from(TxnRequest.encode(request).finish()).toString()
  return isCommit(request) && text.includes('{"from":') && text.includes('~by~')
}

/** Holds the next commit that fills. Resolves with the function that lets it go on. */
function holdFilling(store: SharedStore): Promise<() => void> {
  const [held, released] = [deferred<() => void>(), deferred()]
  store.onRequest = (execute, request) => {
    if (!fills(request)) return execute()
    store.onRequest = (next) => next()
    held.resolve(released.resolve)
    return released.promise.then(execute)
  }
  return held.promise
}

describe('a new index', () => {
  it('is stored as empty keys, and raises the format', async () => {
    const store = new SharedStore()
    const db = store.open({ rows: indexed(table(), { i: { on: ['a', 'b', 'c'], unique: true } }) })
    await db.write(({ rows }) => rows.set('k', { a: 'x y', b: -1.5, c: true }))
    expect(await store.dump()).toMatchObject({
      'rows~by~i/x%20y#$4007ffffffffffff#$true#k': '',
      '~format': '2',
      '~indexes/all':
        '{"indexes":[{"table":"rows","name":"i","on":["a","b","c"],"unique":true,"state":"ready"}]}',
    })
  })

  it('is filled beside the writes of a layout that lacks it', async () => {
    const { store, old } = await filled(40)
    const held = holdFilling(store)
    const db = store.open(ordinary)
    const release = await held
    await old.write(async ({ rows }) => {
      await rows.update(0, { note: 'the same value' })
      rows.set(1, { v: 100 })
      rows.delete(2)
      rows.set(3, {})
    })
    release()
    expect(await keysOf(db)).toEqual([0, ...upTo(40).slice(4), 1])
    expect(await old.verifyIndex('rows', 'v')).toEqual({ rows: 39, ...RIGHT })
  })

  it('gets a plain `set` of an instance that has not heard of it', async () => {
    const { store, old } = await filled(1)
    const db = store.open(ordinary)
    await keysOf(db)
    await old.write(({ rows }) => rows.set(1, { v: -1 }))
    expect(await keysOf(db)).toEqual([1, 0])
  })

  it('is finished by any instance when the first has ended', async () => {
    stopTime()
    const { store, old } = await filled(40)
    const held = holdFilling(store)
    const db = store.open(ordinary)
    const release = await held
    await db.close()
    release()
    await settle()
    expect(await old.indexes()).toMatchObject([{ name: 'v', state: 'filling' }])
    await pass(2_000)
    expect(await old.verifyIndex('rows', 'v')).toEqual({ rows: 40, ...RIGHT })
  })

  it('lets a query and a new unique value wait within their time, and no other write', async () => {
    const { store } = await filled(40)
    store.onRequest = (execute, request) =>
      fills(request) ? Promise.reject(new ClientError('NoLeader', 'no leader')) : execute()
    const db = store.open(unique)
    const late = { kind: 'Unavailable', message: expect.stringMatching('v of rows is not filled') }
    const query = db.read(({ rows }) => rows.by.v.get(1).catch(() => 'caught'), { timeoutMs: 500 })
    await expect(query).rejects.toMatchObject(late)
    const duplicate = db.write(({ rows }) => rows.set(50, { v: 39 })).catch(({ kind }) => kind)
    await db.write(({ rows }) => rows.update(39, { note: 'goes on' }))
    store.onRequest = (execute) => execute()
    expect(await duplicate).toBe('Duplicate')
  })

  it('reports the duplicates and bad values that it finds, and stops no other work', async () => {
    const { store, old } = await filled(3)
    await old.write(({ rows }) => [rows.set(3, { v: 1 }), rows.set(4, { v: [] as never })])
    const db = store.open(unique)
    expect(await db.read(({ rows }) => rows.by.v.keyOf(2))).toBe(2)
    expect(store.errors).toMatchObject([
      { kind: 'Invalid', key: 4 },
      { kind: 'Duplicate', message: 'rows 3: the index v is unique, and the row 1 has the same v' },
    ])
    expect(await db.verifyIndex('rows', 'v')).toMatchObject({
      duplicates: [[1, 3]],
      unindexable: [4],
    })
    await expect(db.read(({ rows }) => rows.by.v.get(1))).rejects.toMatchObject({
      kind: 'Duplicate',
    })
    await expect(old.write(({ rows }) => rows.set(5, { v: 1 }))).rejects.toThrow('is unique')
    for (const key of [3, 4]) await db.write(({ rows }) => rows.update(key, { note: 'goes on' }))
    await db.write(({ rows }) => rows.delete(1))
    expect(await db.read(({ rows }) => rows.by.v.keyOf(1))).toBe(3)
  })

  it('fails only the calls that rely on it if the store has another of that name', async () => {
    const { store } = await filled(2)
    const first = store.open(ordinary)
    await keysOf(first)
    const db = store.open(unique)
    const clash = 'rows: the index v is declared unique on ["v"], and the store has it on ["v"]'
    await expect(db.read(({ rows }) => rows.by.v.count())).rejects.toThrow(clash)
    await expect(db.write(({ rows }) => rows.set(2, { v: 1 }))).rejects.toThrow(clash)
    await db.write(({ rows }) => rows.delete(0))
    expect(await keysOf(first)).toEqual([1])
    expect(store.errors).toMatchObject([{ message: expect.stringContaining(clash) }])
    await first.close()
    await db.dropIndex('rows', 'v')
    expect(await db.read(({ rows }) => rows.by.v.keyOf(1))).toBe(1)
  })
})

it('drops an index with all its keys, and only when it is told to', { tags: 'slow' }, async () => {
  const { store, old } = await filled(2_100)
  const db = store.open(ordinary)
  await keysOf(db)
  await db.write(({ rows }) => rows.delete(0))
  await db.close()
  expect(await store.open(plain).indexes()).toMatchObject([{ name: 'v', state: 'ready' }])
  expect([await old.dropIndex('rows', 'v'), await old.dropIndex('rows', 'v')]).toEqual([
    true,
    false,
  ])
  await old.write(({ rows }) => rows.set(0, { v: 0 }))
  expect([await store.dump('rows~by'), await store.dump('~indexes/rows')]).toEqual([{}, {}])
  await expect(old.verifyIndex('rows', 'v')).rejects.toThrow('the index v is not in the store')
})

it('finds and repairs what another tool has written', async () => {
  const { store, old } = await filled(40)
  const db = store.open(ordinary)
  await keysOf(db)
  await store.set(ROW_1, '{"row":{"v":100}}')
  await store.set('rows/$0000000000000015', undefined)
  const others = upTo(40).filter((key) => key !== 1 && key !== 15)
  expect(await keysOf(db)).toEqual(others)
  const found = { ...RIGHT, rows: 39, missing: [1], stale: [1, 15] }
  expect(await old.verifyIndex('rows', 'v')).toEqual(found)
  expect(await old.verifyIndex('rows', 'v', { repair: true })).toEqual(found)
  expect(await old.verifyIndex('rows', 'v')).toEqual({ rows: 39, ...RIGHT })
  expect(await keysOf(db)).toEqual([...others, 1])
})

describe('a full store', () => {
  const FULL = new ClientError('Overloaded', KV_ERRORS.noSpace.message)
  const fill = (store: SharedStore, takesValues: boolean) => {
    store.onRequest = (execute, request) => {
      const fits =
        mayBypassNoSpace({ type: 'Txn', request }) && (takesValues || !storesValues(request))
      return !isCommit(request) || fits ? execute() : Promise.reject(FULL)
    }
  }

  it('deletes and expires rows with their entries, also when its reserve takes no values', async () => {
    let now = Date.now()
    const store = new SharedStore()
    const db = store.open(unique, () => now)
    await db.write(({ rows }) => upTo(200).map((v) => rows.set(v, { v }, { ttlMs: 30_000 })))
    fill(store, false)
    await expect(db.write(({ rows }) => rows.update(0, { v: -1 }))).rejects.toThrow('space')
    expect(await db.clear('rows', { lt: 150 })).toBe(150)
    now += 30_000
    expect(await db.read(({ rows }) => rows.by.v.count())).toBe(0)
    expect(await store.dump('rows~by~v/')).toEqual({})
  })

  it('fills no index from its reserve, tells its queries so, and drops it', async () => {
    const { store, old } = await filled(3)
    fill(store, true)
    const db = store.open(ordinary)
    await expect(keysOf(db)).rejects.toMatchObject({
      kind: 'Refused',
      message: expect.stringMatching('cannot be filled'),
    })
    await db.close()
    expect([await old.dropIndex('rows', 'v'), await old.indexes()]).toEqual([true, []])
  })
})

describe('an older store', () => {
  it('with a fence record and fenced receipts keeps its index', async () => {
    const { store } = await filled(3)
    await keysOf(store.open(ordinary))
    const [looked, until] = ['2020-01-01T00:00:00.000Z', '2020-01-01T00:12:00.000Z']
    await store.set('~indexes/fence', JSON.stringify({ looked, until }))
    await store.set('~writers/1', 'fenced')
    const catalog = async () => {
      const { responses } = await store.txn().success(op.get('/tables/~indexes/all')).commit()
      return Object(responses[0]?.response?.value).kvs
    }
    const before = await catalog()
    const db = store.open(ordinary)
    await db.write(({ rows }) => rows.set(1, { v: 5 }))
    expect(await keysOf(db)).toEqual([0, 2, 1])
    expect(await catalog()).toEqual(before)
    expect(store.errors).toEqual([])
  })

  it('with an unfinished rebuild has a correct index at the first query', async () => {
    const { store } = await filled(3)
    const first = store.open(ordinary)
    await keysOf(first)
    const indexes = (await first.indexes()).map((index) => ({ ...index, state: 'mending' }))
    await first.close()
    await store.set(ROW_1, '{"row":{"v":5}}')
    await store.set('~indexes/all', JSON.stringify({ indexes }))
    const db = store.open(ordinary)
    expect(await keysOf(db)).toEqual([0, 2, 1])
    expect(await db.verifyIndex('rows', 'v')).toEqual({ rows: 3, ...RIGHT })
  })
})

it('recreates a dropped index within a minute in an idle instance that declares it', async () => {
  stopTime()
  const { store, old } = await filled(3)
  await keysOf(store.open(ordinary))
  await old.dropIndex('rows', 'v')
  expect(await old.indexes()).toEqual([])
  await pass(61_000, 1_000)
  expect(await old.indexes()).toMatchObject([{ name: 'v', state: 'ready' }])
})
