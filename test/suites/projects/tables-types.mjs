// One program on tables, with the schemas of each library. A line that begins with `!` must not compile.

const SCHEMAS = {
  zod: `import { z } from 'zod'
const User = z.object({
  email: z.string(), team: z.string(), age: z.number(), joined: z.date(), tags: z.array(z.string()),
  plan: z.enum(['free', 'pro']).default('free'), nick: z.string().optional(),
})
const Mail = z.object({ to: z.string(), tries: z.number().default(1) })
const Size = z.object({ bytes: z.union([z.number(), z.string().transform(Number)]) })
const Event = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('paid'), user: z.string(), cents: z.number() }),
  z.object({ kind: z.literal('left'), user: z.string() }),
])
const Doc = z.object({ meta: z.json() })`,
  valibot: `import * as v from 'valibot'
const User = v.object({
  email: v.string(), team: v.string(), age: v.number(), joined: v.date(), tags: v.array(v.string()),
  plan: v.optional(v.picklist(['free', 'pro']), 'free'), nick: v.optional(v.string()),
})
const Mail = v.object({ to: v.string(), tries: v.optional(v.number(), 1) })
const Size = v.object({ bytes: v.union([v.number(), v.pipe(v.string(), v.transform(Number))]) })
const Event = v.variant('kind', [
  v.object({ kind: v.literal('paid'), user: v.string(), cents: v.number() }),
  v.object({ kind: v.literal('left'), user: v.string() }),
])
const Doc = v.object({ meta: v.record(v.string(), v.unknown()) })`,
  arktype: `import { type } from 'arktype'
const User = type({
  email: 'string', team: 'string', age: 'number', joined: 'Date', tags: 'string[]',
  plan: "'free' | 'pro' = 'free'", 'nick?': 'string',
})
const Mail = type({ to: 'string', tries: 'number = 1' })
const Size = type({ bytes: 'number | string.numeric.parse' })
const Event = type({ kind: "'paid'", user: 'string', cents: 'number' }).or({ kind: "'left'", user: 'string' })
const Doc = type({ meta: 'object.json' })`,
}

const PROGRAM = `
import { DuplicateError, indexed, openTables, PermanentError, queue, table, testTables } from 'quorate/tables'
import type { JobState, Tables, Tx, View } from 'quorate/tables'

/** Unlike an annotation, it does not accept \`any\`. */
declare function typeOf<T>(value: T): {
  is<U>(...same: 0 extends 1 & T ? [never] : [T, U] extends [U, T] ? [] : [never]): void
}
type Order = { user: string; cents: number; paid?: Date }

export const layout = {
  users: table(User, {
    indexes: { email: { on: ['email'], unique: true }, team: { on: ['team', 'joined'] }, nick: { on: ['nick'] } },
  }),
  sizes: table(Size),
  events: table(Event, { indexes: { user: { on: ['user'] } } }),
  docs: table(Doc),
  orders: indexed(table<Order, [day: string, n: number]>(), { user: { on: ['user', 'cents'], unique: true } }),
  visits: table<number>(),
  mail: queue(Mail),
}
type App = typeof layout
! table(User, { indexes: { email: { on: ['emial'] } } })
! table(User, { indexes: { tags: { on: ['tags'] } } })
! table(User, { indexes: { email: { on: 'email' } } })
! table(User, { indexes: { none: { on: [] } } })
! table(User, { indexes: { email: { on: ['email'], uniqe: true } } })
! indexed(table<Order>(), { user: { on: ['users'] } })
! testTables({ users: User })

export const db = openTables({ dataDir: 'data' }, layout)
const tested: Tables<App> = testTables(layout)
const ada = { email: 'ada@example.org', team: 'red', age: 36, joined: new Date(), tags: [] }
export const find = ({ users }: View<App>, email: string) => users.by.email.get(email)

export const isTaken = (error: unknown) => error instanceof DuplicateError && error.index === 'email'

export async function rows(tx: Tx<App>) {
  const { users, sizes, events, docs, orders, visits } = tx
  users.set('ada', ada, { ttlMs: 1_000 })
  const user = await users.get('ada')
  ! user.email
  if (user === undefined) return
  typeOf(user.plan).is<'free' | 'pro'>()
  typeOf(user.joined).is<Date>()
  typeOf(user.nick).is<string | undefined>()
  users.set('ada', { ...user, age: user.age + 1 })
  ! users.set('ada', { email: 'ada@example.org' })
  ! users.set('ada', { ...ada, plan: 'gold' })
  ! users.set('ada', { ...ada, joined: '2030-01-01' })
  ! users.set('ada', { ...ada, nickname: 'a' })
  ! users.set(1, ada)
  ! users.set('ada', users.get('bob'))
  ! users.set('ada', ada, { ttl: 1_000 })

  typeOf((await users.update('ada', { plan: 'pro', joined: new Date() }))?.age).is<number | undefined>()
  await users.update('ada', { nick: undefined })
  ! await users.update('ada', { age: '37' })
  ! await users.update('ada', { nickname: 'a' })
  ! await visits.update('home', 1)

  sizes.set('a', { bytes: '12' })
  typeOf((await sizes.get('a'))?.bytes).is<number | undefined>()
  events.set('a', { kind: 'paid', user: 'ada', cents: 1 })
  ! events.set('a', { kind: 'paid', user: 'ada' })
  docs.set('a', { meta: { a: [1, { b: null }] } })
  orders.set(['monday', 1], { user: 'ada', cents: 1, paid: new Date() })
  ! orders.get(['monday'])
  ! orders.get([1, 'monday'])
  typeOf(await users.raw.get('ada')).is<unknown>()
  await find(tx, 'ada@example.org')
}

export async function lists({ users, events, orders, visits }: View<App>) {
  typeOf(await orders.list({ gte: ['monday'], lt: ['tuesday', 5] })).is<[[string, number], Order][]>()
  typeOf(await visits.count({ prefix: '/' })).is<number>()
  ! await orders.list({ gte: [5] })
  ! await visits.list({ from: 'a' })
  ! visits.set('home', 1)

  typeOf((await users.by.email.get('a'))?.plan).is<'free' | 'pro' | undefined>()
  typeOf(await orders.by.user.keyOf(['ada', 1])).is<[string, number] | undefined>()
  typeOf((await users.by.team.list({ prefix: ['red'], gte: ['red', new Date()] }))[0]?.[1].age ?? 0).is<number>()
  typeOf((await users.by.team.page({ limit: 20 })).next).is<string | undefined>()
  await users.by.nick.count({ prefix: 'a' })
  await events.by.user.list({ prefix: ['ada'] })
  ! users.by.name
  ! visits.by.user
  ! await users.by.email.get(1)
  ! await users.by.team.get(['red', new Date()])
  ! await orders.by.user.get(['ada'])
  ! await users.by.team.list({ prefix: [new Date()] })
  ! await users.by.team.list({ gte: ['red', '2030-01-01'] })

  for await (const [key, order] of db.each('orders')) typeOf([key[1], order.cents]).is<number[]>()
  typeOf(await db.clear('users', { prefix: 'test' })).is<number>()
  await db.dropIndex('users', 'former')
  ! db.each('mail')
  ! await db.clear('user')
}

export async function jobs() {
  typeOf(await db.write(({ mail }) => mail.add({ to: 'ada' }, { at: new Date() }))).is<string>()
  ! await db.write(({ mail }) => mail.add({ to: 1 }))
  ! await db.write(({ mail }) => mail.add({ to: 'ada' }, { at: Date.now() }))
  ! await db.read(({ mail }) => mail.add({ to: 'ada' }))
  await testTables({ later: queue<{ at: Date }>() }).write(({ later }) => later.add({ at: new Date() }))
  ! testTables({ sets: table<{ all: Set<string> }>() }).write(({ sets }) => sets.set('a', { all: new Set() }))

  db.work('mail', async (mail, job) => {
    typeOf(mail.tries).is<number>()
    if (job.attempt > mail.tries) throw new PermanentError('no mailbox', { cause: job.signal.reason })
    await job.finish(({ visits }) => visits.set(mail.to, 1))
  }, { timeoutMs: 1_000, backoffMs: (attempt) => attempt * 1_000, jitter: 0.5, deadTtlMs: 1_000 })
  ! db.work('users', () => {})
  ! db.work('mail', (mail) => mail.from)
  ! db.work('mail', () => {}, { backoffMs: async () => 1_000 })

  typeOf(await db.read(({ mail }) => mail.counts())).is<Record<JobState, number>>()
  const page = await db.read(({ mail }) => mail.list({ state: 'dead', limit: 10 }))
  await db.read(({ mail }) => mail.list({ state: 'dead', after: page.at(-1) }))
  ! await db.read(({ mail }) => mail.list({ state: 'failed' }))

  const cron = tested.cron('digest', '@daily', (plannedAt, job) => {
    typeOf(plannedAt).is<Date>()
    return job.finish(({ mail }) => mail.add({ to: 'ada' }))
  }, { timezone: 'Europe/Paris', attempts: 1 })
  await cron.close()
  ! db.cron('@daily', () => {})
  ! db.cron('digest', '@daily', () => {}, { timeZone: 'Europe/Paris' })
  ! db.cron('digest', '@daily', () => {}, { concurrency: 2 })
}
`.replace(/^ *! (.*)/gm, '// @ts-expect-error\n$1')

export const PROGRAMS = Object.fromEntries(
  Object.entries(SCHEMAS).map(([library, schemas]) => [`with-${library}`, schemas + PROGRAM]),
)
