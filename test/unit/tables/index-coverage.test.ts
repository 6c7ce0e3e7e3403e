/** New indexes on fields that the schema reads differently from how old rows store them. */
import { beforeEach, expect, it } from 'vitest'
import { z } from 'zod'
import { ClientError } from '../../../src/client/index.js'
import { TxnRequest } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { indexed, type Tables, table } from '../../../src/tables/index.js'
import { Inspector } from '../../../src/tables/tools/inspector.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, isCommit, SharedStore, settle, stopTime, warnings } from './support.js'

const User = z.object({ mail: z.string().toLowerCase(), plan: z.string().default('free') })
const indexes = { plan: { on: ['plan'] }, mail: { on: ['mail'], unique: true } } as const
const layout = { users: table(User, { indexes }) }
const INCOMPLETE = { kind: 'Invalid', index: 'plan', isStored: true }
const ALLOW = { allowIncomplete: true }

const countFree = (db: Tables<typeof layout>) =>
  db.read(({ users }) => users.by.plan.count({ equals: 'free' }))
const textOf = (request: TxnRequest) => Buffer.from(TxnRequest.encode(request).finish()).toString()

/** Stores 40 current rows, which the scan reads first, and then these. */
async function storeWith(...rows: object[]) {
  const store = new SharedStore()
  const old = store.open({ users: table<object>() })
  await old.write(({ users }) => {
    for (const n of upTo(40)) users.set(`a${n}`, { mail: `a${n}`, plan: 'pro' })
    for (const [n, row] of rows.entries()) users.set(`z${n}`, row)
  })
  return { store, old }
}

let warned: ReturnType<typeof warnings>
beforeEach(() => {
  warned = warnings()
  // No call may depend on a timer, since an application's tests may fake them.
  stopTime()
})

it('fails the queries of every instance until a rewrite completes', async () => {
  const { store } = await storeWith({ mail: 'z' })
  const db = store.open(layout)
  await expect(countFree(db)).rejects.toMatchObject(INCOMPLETE)
  await expect(db.read(({ users }) => users.by.plan.list())).rejects.toThrow("db.rewrite('users')")
  await expect(db.watch(({ users }) => users.by.plan.count()).next()).rejects.toThrow('misses rows')
  expect(await db.read(({ users }) => users.by.mail.keyOf('z'))).toBe('z0')
  expect(await db.indexes()).toMatchObject([{ coverage: 'incomplete' }, { state: 'ready' }])
  await db.close()

  const later = store.open(layout)
  await later.rewrite('users', { dryRun: true })
  const signal = AbortSignal.abort()
  await expect(later.rewrite('users', { signal })).rejects.toBe(signal.reason)
  await expect(countFree(later)).rejects.toMatchObject(INCOMPLETE)
  await store.open(layout).rewrite('users')
  expect(await countFree(later)).toBe(1)
  expect(JSON.stringify(await later.indexes())).not.toContain('coverage')
})

it('serves queries that accept it, instances without a schema, and writes', async () => {
  const { store } = await storeWith({ mail: 'Z' })
  const db = store.open(layout)
  await expect(db.read(({ users }) => users.by.mail.get('Z'))).rejects.toThrow('allowIncomplete')
  await db.write(({ users }) => users.set('new', { mail: 'new' }))
  const found = await db.read(({ users: { by } }) =>
    Promise.all([
      by.plan.count(ALLOW),
      by.plan.list({ equals: 'free', ...ALLOW }),
      by.plan.page({ limit: 1, ...ALLOW }),
      by.mail.get('Z', ALLOW),
      by.mail.keyOf('Z', ALLOW),
    ]),
  )
  expect(found).toMatchObject([41, [['new', {}]], { rows: [['new', {}]] }, { mail: 'z' }, 'z0'])
  const plain = store.open({ users: indexed(table<z.output<typeof User>>(), indexes) })
  expect(await plain.read(({ users }) => users.by.plan.count())).toBe(41)
})

it('serves queries if no row is outdated, and only warns of a later one', async () => {
  const { store, old } = await storeWith({ mail: 7 })
  const db = store.open(layout)
  expect(await countFree(db)).toBe(0)
  expect(warned).toEqual([])
  await old.write(({ users }) => users.set('late', { mail: 'late' }))
  expect(await db.read(({ users }) => Promise.all(['late'].map(users.by.mail.get)))).toHaveLength(1)
  expect(warned).toHaveLength(1)
  expect(await countFree(db)).toBe(0)
})

it('is checked if the schema returns a class instance that has the field', async () => {
  class Account {
    readonly plan: string
    constructor({ plan }: { plan: string }) {
      this.plan = plan
    }
  }
  const { store } = await storeWith({ mail: 'z' })
  const schema = User.transform((row) => new Account(row))
  const db = store.open({ users: table(schema, { indexes }) as never as typeof layout.users })
  await expect(countFree(db)).rejects.toMatchObject(INCOMPLETE)
  expect(await db.read(({ users }) => users.by.mail.keyOf('z'))).toBe('z0')
  await db.rewrite('users')
  expect(await countFree(db)).toBe(1)
})

it.each([
  ['wraps', (mail: string) => new URL(`mailto:${mail}`)],
  ['converts', (mail: string) => mail.length],
])('is complete if a class %s the field at every read', async (_, convert) => {
  class Account {
    readonly mail: unknown
    constructor({ mail }: { mail: string }) {
      this.mail = convert(mail)
    }
  }
  const { store } = await storeWith({ mail: 'z' })
  const schema = User.transform((row) => new Account(row))
  const users = table(schema, { indexes: { mail: indexes.mail } as never })
  const db = store.open({ users: users as never as typeof layout.users })
  expect(await db.read(({ users }) => users.by.mail.keyOf('z'))).toBe('z0')
  expect(await db.verifyIndex('users', 'mail')).not.toHaveProperty('outdated')
})

it('stays incomplete if the rewrite skips a row that it misses, but not for other rows', async () => {
  const { store, old } = await storeWith({ mail: 'A0' }, { mail: 7 })
  const db = store.open(layout)
  await expect(countFree(db)).rejects.toMatchObject(INCOMPLETE)
  expect(await db.rewrite('users')).toMatchObject({ duplicates: 1, rejected: 1 })
  await expect(countFree(db)).rejects.toMatchObject(INCOMPLETE)
  await old.write(({ users }) => users.update('z0', { mail: 'Z' }))
  expect(await db.rewrite('users')).toMatchObject({ duplicates: 0, rejected: 1 })
  expect(await countFree(db)).toBe(1)
})

it('is checked again after a rewrite by a layout that lacks it', async () => {
  const { store, old } = await storeWith({ mail: 'z' })
  const db = store.open(layout)
  await expect(countFree(db)).rejects.toMatchObject(INCOMPLETE)
  await old.rewrite('users')
  await expect(countFree(db)).rejects.toMatchObject(INCOMPLETE)
  await store.open({ users: table(User) }).rewrite('users')
  expect(await countFree(db)).toBe(1)
})

it('is checked by the application after a tool has built it', async () => {
  const { store } = await storeWith({ mail: 'z' })
  const tool = new Inspector(store)
  await tool.addIndexes([{ table: 'users', name: 'plan', on: ['plan'], unique: false }])
  await tool.close()
  await expect(countFree(store.open(layout))).rejects.toMatchObject(INCOMPLETE)
})

it('is not marked if the row is converted before the mark commits', async () => {
  const { store, old } = await storeWith({ mail: 'z' })
  const [held, released] = [deferred(), deferred()]
  store.onRequest = async (execute, request) => {
    if (isCommit(request) && textOf(request).includes('"incomplete"')) held.resolve()
    if (isCommit(request) && textOf(request).includes('"incomplete"')) await released.promise
    return execute()
  }
  const db = store.open(layout)
  await held.promise
  await old.write(({ users }) => users.update('z0', { plan: 'free' }))
  released.resolve()
  await settle()
  expect(await countFree(db)).toBe(1)
})

const DENIED = new ClientError('NotPermitted', 'permission denied')

/** Opens a table whose indexes a tool has built, as a user who may only read. */
async function readerOf(...rows: object[]) {
  const { store, old } = await storeWith(...rows)
  const asWriter = async (change: () => Promise<unknown>) => {
    store.onRequest = (execute) => execute()
    await change()
    store.onRequest = (execute, request) => (isCommit(request) ? Promise.reject(DENIED) : execute())
  }
  const build = async () => {
    const tool = new Inspector(store)
    await tool.addIndexes([
      { table: 'users', name: 'plan', on: ['plan'], unique: false },
      { table: 'users', name: 'mail', on: ['mail'], unique: true },
    ])
    await tool.close()
  }
  await asWriter(build)
  return { store, old, asWriter, build, db: store.open(layout) }
}

it('serves a reader that cannot store the result of its scan', async () => {
  const { store, db } = await readerOf()
  expect(await db.read(({ users }) => users.by.plan.count())).toBe(40)
  expect(store.errors).toEqual([])
})

it('is scanned again by a reader after it is dropped and imported with other rows', async () => {
  const { store, old, asWriter, build, db } = await readerOf()
  expect(await countFree(db)).toBe(0)
  await settle()
  await asWriter(async () => {
    await old.dropIndex('users', 'plan')
    await old.write(({ users }) => users.set('z', { mail: 'z' }))
    await build()
  })
  await expect(countFree(db)).rejects.toMatchObject(INCOMPLETE)
  await asWriter(() => store.open(layout).rewrite('users'))
  expect(await countFree(db)).toBe(1)
})

it('fails only the queries on the incomplete index if a reader cannot mark it', async () => {
  const { old, asWriter, db } = await readerOf({ mail: 'z' })
  const [plan, mail] = await Promise.allSettled([
    countFree(db),
    db.read(({ users }) => users.by.mail.keyOf('z')),
  ])
  expect(plan).toMatchObject({ reason: INCOMPLETE })
  expect(mail).toMatchObject({ value: 'z0' })
  await expect(db.watch(({ users }) => users.by.plan.count()).next()).rejects.toThrow('db.rewrite')
  expect(await db.read(({ users }) => users.by.plan.count(ALLOW))).toBe(40)
  await settle()
  await asWriter(() => old.write(({ users }) => users.update('z0', { plan: 'free' })))
  expect(await countFree(db)).toBe(1)
})
