/**
 * The types of tables. Nothing here runs: `npm run check` compiles it, and fails on a wrong type and on an
 * expected error that does not come. test/suites/projects/tables.mjs adds other schema libraries and compilers.
 */
import { expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import type { EtcdClient } from '../../../src/client/index.js'
import type { EmbeddedNode, StateMachine } from '../../../src/index.js'
import {
  type DataOf,
  type DeadJob,
  DuplicateError,
  type ErrorKind,
  indexed,
  isQuorateError,
  type JobState,
  type Key,
  type KeyOf,
  type ListedCron,
  type OpenedTables,
  openTables,
  type Queue,
  type QueueName,
  queue,
  type RowOf,
  type SimulationReport,
  simulateTables,
  type Table,
  type TableName,
  type Tables,
  TablesError,
  type TestTables,
  type Tx,
  table,
  testTables,
  type View,
  type Worker,
} from '../../../src/tables/index.js'

const User = z.object({
  email: z.string(),
  team: z.string(),
  joined: z.date(),
  tags: z.array(z.string()),
  plan: z.enum(['free', 'pro']).default('free'),
  nick: z.string().optional(),
})
type User = z.output<typeof User>
type Order = { user: string; cents: number }
type OrderKey = [day: string, n: number]

const layout = {
  users: table(User, {
    indexes: { email: { on: ['email'], unique: true }, team: { on: ['team', 'joined'] } },
  }),
  orders: indexed(table<Order, OrderKey>(), { user: { on: ['user', 'cents'], unique: true } }),
  sizes: table(z.object({ bytes: z.union([z.number(), z.string().transform(Number)]) })),
  visits: table<number>(),
  mail: queue(z.object({ to: z.string(), tries: z.number().default(1) })),
}
type App = typeof layout

declare const db: Tables<App>
declare const node: EmbeddedNode
declare const client: EtcdClient
declare const error: unknown
declare const tx: Tx<App>
declare const view: View<App>
const ada = { email: 'ada@example.org', team: 'red', joined: new Date(), tags: [] }

test('a layout names its tables and queues, and their types', () => {
  expectTypeOf<TableName<App>>().toEqualTypeOf<'users' | 'orders' | 'sizes' | 'visits'>()
  expectTypeOf<QueueName<App>>().toEqualTypeOf<'mail'>()
  expectTypeOf<RowOf<App['users']>>().toEqualTypeOf<User>()
  expectTypeOf<KeyOf<App['users']>>().toEqualTypeOf<string>()
  expectTypeOf<KeyOf<App['orders']>>().toEqualTypeOf<OrderKey>()
  expectTypeOf<DataOf<App['mail']>>().toEqualTypeOf<{ to: string; tries: number }>()
  const untyped = table()
  expectTypeOf<RowOf<typeof untyped>>().toBeUnknown()
  // @ts-expect-error: a schema is no table
  testTables({ users: User })
  // @ts-expect-error: a table is not in the layout
  tx.user
})

test('each way to open has its own methods', () => {
  expectTypeOf(openTables({ dataDir: 'data' }, layout)).toEqualTypeOf<OpenedTables<App>>()
  expectTypeOf(openTables({ endpoints: ['a:1'] }, layout)).toEqualTypeOf<OpenedTables<App>>()
  expectTypeOf(openTables(node, layout)).toEqualTypeOf<Tables<App>>()
  expectTypeOf(openTables(client, layout)).toEqualTypeOf<Tables<App>>()
  expectTypeOf(testTables(layout)).toEqualTypeOf<TestTables<App>>()
  expectTypeOf(testTables(layout)).toExtend<Tables<App>>()
  // @ts-expect-error: only a test moves the time
  db.advance(1)
  // @ts-expect-error: tables need the key-value store
  openTables({ dataDir: 'data', machine: {} as StateMachine }, layout)
})

test('a row may be missing, and is written whole or in part', async () => {
  expectTypeOf(await tx.users.get('ada')).toEqualTypeOf<User | undefined>()
  expectTypeOf(await tx.users.update('ada', { nick: undefined })).toEqualTypeOf<User | undefined>()
  expectTypeOf(await tx.users.raw.get('ada')).toBeUnknown()
  tx.users.set('ada', ada, { ttlMs: 1 })
  // @ts-expect-error: a field is missing
  tx.users.set('ada', { email: 'ada@example.org' })
  // @ts-expect-error: a field is unknown
  tx.users.set('ada', { ...ada, nickname: 'a' })
  // @ts-expect-error: the row is not awaited
  tx.users.set('ada', tx.users.get('bob'))
  // @ts-expect-error: a required field cannot be removed
  await tx.users.update('ada', { email: undefined })
  await tx.users.update('ada', { email: 'ada@example.org', mail: undefined })
  await tx.users.update('ada', { mail: undefined })
  // @ts-expect-error: an unknown field can only be removed
  await tx.users.update('ada', { email: 'ada@example.org', mail: 'ada@example.org' })
  // @ts-expect-error: a required field cannot be removed
  await tx.users.update('ada', { email: undefined, mail: undefined })
  // @ts-expect-error: a number has no fields
  await tx.visits.update('home', 1)
})

test('what JSON would change is refused', () => {
  const odd = {} as Tx<{
    dates: Table<{ at: Date }>
    sets: Table<Set<string>>
    big: Table<bigint>
    later: Queue<{ at: Date }>
  }>
  odd.dates.set('a', { at: new Date() })
  // The compiler prints this type when a field is missing.
  expectTypeOf(odd.dates.set).parameter(1).toEqualTypeOf<{ at: Date }>()
  // @ts-expect-error: a Set
  odd.sets.set('a', new Set())
  // @ts-expect-error: a bigint
  odd.big.set('a', 1n)
  odd.later.add({ at: new Date() })
})

test('keys and bounds have the type of the table', async () => {
  const listed = await view.orders.list({ gte: ['monday'], lt: ['tuesday', 5], after: ['a', 1] })
  expectTypeOf(listed).toEqualTypeOf<[OrderKey, Order][]>()
  for await (const one of db.each('orders')) expectTypeOf(one).toEqualTypeOf<[OrderKey, Order]>()
  for await (const [, row] of db.each('orders', { raw: true })) expectTypeOf(row).toBeUnknown()
  // @ts-expect-error: the keys are strings
  await view.users.get(1)
  // @ts-expect-error: a part is missing
  await view.orders.get(['monday'])
  // @ts-expect-error: the first part is a string
  await view.orders.list({ gte: [5] })
  // @ts-expect-error: a Date is no key
  table<Order, Date>()
  // @ts-expect-error: a queue has no rows
  await db.clear('mail')
})

test('a schema takes its input, and gives its output', async () => {
  tx.sizes.set('a', { bytes: '12' })
  expectTypeOf(await tx.sizes.get('a')).toEqualTypeOf<{ bytes: number } | undefined>()
  // @ts-expect-error: neither its input nor its output
  tx.sizes.set('a', { bytes: true })
  // @ts-expect-error: not among the plans
  tx.users.set('ada', { ...ada, plan: 'gold' })
  // @ts-expect-error: the schema gives another type
  table<number>(z.string())
})

test('an index has the fields of the row, and only a unique one has get', async () => {
  const { email, team } = view.users.by
  expectTypeOf(await email.get('a')).toEqualTypeOf<User | undefined>()
  expectTypeOf(await view.orders.by.user.keyOf(['ada', 1])).toEqualTypeOf<OrderKey | undefined>()
  expectTypeOf(await team.page({ gte: ['red', new Date()], limit: 1 })).toEqualTypeOf<{
    rows: [string, User][]
    next: string | undefined
  }>()
  expectTypeOf(team).not.toHaveProperty('get')
  expectTypeOf(view.visits).not.toHaveProperty('by')
  // @ts-expect-error: no such field
  table(User, { indexes: { email: { on: ['emial'] } } })
  // @ts-expect-error: an array cannot be indexed
  table(User, { indexes: { tags: { on: ['tags'] } } })
  // @ts-expect-error: an index needs a field
  table(User, { indexes: { none: { on: [] } } })
  // @ts-expect-error: a misspelt option would leave the index without its rule
  table(User, { indexes: { email: { on: ['email'], uniqe: true } } })
  // @ts-expect-error: a value is missing
  await view.orders.by.user.get(['ada'])
  // @ts-expect-error: the second field is a Date
  await team.list({ gte: ['red', '2030-01-01'] })
  // @ts-expect-error: a page needs a limit
  await team.page({})
})

test('a queue takes the input of its schema, and a worker gets the output', async () => {
  expectTypeOf(tx.mail.add({ to: 'ada' }, { at: new Date() })).toEqualTypeOf<string>()
  expectTypeOf(await view.mail.counts()).toEqualTypeOf<Readonly<Record<JobState, number>>>()
  expectTypeOf(await view.mail.dead()).toEqualTypeOf<DeadJob[]>()
  db.work('mail', (mail, job) => {
    expectTypeOf(mail).toEqualTypeOf<{ to: string; tries: number }>()
    return job.finish((changes) => expectTypeOf(changes).toEqualTypeOf<Tx<App>>())
  })
  // @ts-expect-error: the address is a string
  tx.mail.add({ to: 1 })
  // @ts-expect-error: the time is a Date
  tx.mail.add({ to: 'ada' }, { at: Date.now() })
  // @ts-expect-error: a table has no jobs
  db.work('users', () => {})
  // @ts-expect-error: no such state
  await view.mail.list({ state: 'failed' })
})

test('a cron gets its planned time and a job', async () => {
  const cron = db.cron('digest', '@daily', (plannedAt, job) => {
    expectTypeOf(plannedAt).toEqualTypeOf<Date>()
    return job.finish((changes) => expectTypeOf(changes).toEqualTypeOf<Tx<App>>())
  })
  expectTypeOf(cron).toEqualTypeOf<Worker>()
  expectTypeOf(await db.crons()).toEqualTypeOf<ListedCron[]>()
  // @ts-expect-error: the name is missing
  db.cron('@daily', () => {})
  // @ts-expect-error: one run at a time
  db.cron('digest', '@daily', () => {}, { concurrency: 2 })
})

test('a call resolves with what its function returns', async () => {
  expectTypeOf(await db.write(() => 'done')).toEqualTypeOf<string>()
  expectTypeOf(await db.read(({ visits }) => visits.get('/'))).toEqualTypeOf<number | undefined>()
  for await (const rows of db.watch(({ visits }) => visits.list(), { share: 'all' }))
    expectTypeOf(rows).toEqualTypeOf<[string, number][]>()
  // @ts-expect-error: a live query waits through outages
  db.watch(() => 1, { timeoutMs: 1 })
  // @ts-expect-error: a write is never stale
  await db.write(() => 1, { consistency: 'stale' })
})

test('a read and a live query cannot change anything', async () => {
  expectTypeOf<keyof typeof view.users>().toEqualTypeOf<'get' | 'list' | 'count' | 'raw' | 'by'>()
  expectTypeOf<keyof typeof view.mail>().toEqualTypeOf<'has' | 'counts' | 'list' | 'dead'>()
  expectTypeOf(tx).toExtend<View<App>>()
  const change = ({ visits }: Tx<App>) => visits.delete('home')
  // @ts-expect-error: it needs a transaction
  await db.read(change)
  // @ts-expect-error: it needs a transaction
  db.watch(change)
})

test('an error is narrowed by its class or by isQuorateError', () => {
  if (isQuorateError(error)) expectTypeOf(error.kind).toEqualTypeOf<ErrorKind>()
  if (error instanceof DuplicateError) expectTypeOf(error.otherKey).toEqualTypeOf<Key>()
})

test('the kinds of a TablesError include Duplicate', () => {
  if (error instanceof TablesError) expectTypeOf(error.kind === 'Duplicate').toBeBoolean()
  expectTypeOf<DuplicateError>().toExtend<TablesError>()
  expectTypeOf<DuplicateError['kind']>().toEqualTypeOf<'Duplicate'>()
})

test('a simulation passes on the service, the outside and both layouts', async () => {
  const next = { ...layout, notes: table<string>() }
  const report = await simulateTables(layout, {
    outside: () => ({ sent: new Set<string>() }),
    instance(db, { outside }) {
      expectTypeOf(db).toEqualTypeOf<Tables<App>>()
      return { send: (to: string) => outside.sent.add(to).size }
    },
    deploy: { layout: next, instance: () => ({ send: (_: string) => 0 }) },
    client: (service) =>
      expectTypeOf(service.send).toEqualTypeOf<(to: string) => Promise<number>>(),
    async always({ notes }, { sent }) {
      expectTypeOf(await notes.get('a')).toEqualTypeOf<string | undefined>()
      expectTypeOf(notes).not.toHaveProperty('set')
      expectTypeOf(sent).toEqualTypeOf<Set<string>>()
    },
    atEnd: (db) => expectTypeOf(db).toEqualTypeOf<Tables<typeof next>>(),
  })
  expectTypeOf(report).toEqualTypeOf<SimulationReport>()
  const instance = () => ({ send: (to: string) => to })
  // @ts-expect-error: no such method
  await simulateTables(layout, { instance, client: (service) => service.sell() })
  // @ts-expect-error: the next version lacks a method
  await simulateTables(layout, { instance, deploy: { instance: () => ({}) } })
  // @ts-expect-error: no such fault
  await simulateTables(layout, { instance, faults: { kill: false } })
})
