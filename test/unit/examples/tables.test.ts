import { testTables } from 'quorate/tables'
import { describe, expect, it } from 'vitest'
import * as accounts from '../../../examples/accounts/accounts.js'
import * as cron from '../../../examples/cron/cron.js'
import * as ordered from '../../../examples/ordered-jobs/ordered-jobs.js'
import * as priorities from '../../../examples/priorities/priorities.js'
import * as paced from '../../../examples/rate-limit/paced-jobs.js'
import * as limit from '../../../examples/rate-limit/rate-limit.js'
import { buy, Declined, hold, layout } from '../../../examples/seats/seats.js'
import { upTo } from '../../support/tables-contract.js'

const HOUR = 3_600_000

it('seats: a hold expires, and a sale stays and is mailed', async () => {
  const db = testTables(layout)
  const sent: unknown[] = []
  db.work('mail', (mail) => sent.push(mail))
  await db.write((tx) => hold(tx, 'A1', 'ada'))
  await expect(db.write((tx) => hold(tx, 'A1', 'bob'))).rejects.toThrow(Declined)
  await db.advance(600_000)
  await expect(db.write((tx) => buy(tx, 'A1', 'ada'))).rejects.toThrow(Declined)
  await db.write((tx) => hold(tx, 'A1', 'bob'))
  const text = await db.write((tx) => buy(tx, 'A1', 'bob'))
  await db.advance(HOUR)
  await expect(db.write((tx) => hold(tx, 'A1', 'ada'))).rejects.toThrow(Declined)
  expect(sent).toEqual([{ to: 'bob', text }])
})

it('cron: three instances make one report an hour, by the last pattern', async () => {
  const db = testTables(cron.layout)
  await db.advance(1.5 * HOUR - (db.now() % HOUR))
  const hour = Math.floor(db.now() / HOUR)
  const report = (plannedAt: Date) => `hour ${plannedAt.getTime() / HOUR - hour}`
  for (const pattern of ['@yearly', '@hourly', '@hourly']) cron.runCron(db, pattern, report)
  await db.advance(3 * HOUR)
  const made = await db.read(({ reports }) => reports.list())
  expect(made.map(([, text]) => text)).toEqual(['hour 1', 'hour 2', 'hour 3'])
})

it('rate limit: admits a burst, then one call for each refill, and forgets idle callers', async () => {
  const db = testTables(limit.layout)
  const admit = () => limit.admit(db, 'ada', { burst: 3, refillMs: HOUR })
  const admitted = async () =>
    (await Promise.all(Array.from({ length: 10 }, admit))).filter((waitMs) => waitMs === 0).length
  expect(await admitted()).toBe(3)
  await db.advance(HOUR)
  expect(await admitted()).toBe(1)
  await db.advance(4 * HOUR)
  expect(await db.read(({ buckets }) => buckets.list())).toEqual([])
})

it('paced jobs: several workers together keep to the rate', async () => {
  const db = testTables(paced.layout)
  const from = db.now()
  const sentAfterMs: number[] = []
  for (const _ of [1, 2]) paced.workPaced(db, 20, () => sentAfterMs.push(db.now() - from))
  await db.write(({ messages }) => [...'abcde'].map((text) => messages.add(text)))
  await db.advance(0)
  expect(sentAfterMs.map((ms, nth) => ms >= 50 * nth)).toEqual(Array(5).fill(true))
})

it('ordered jobs: an event that fails holds up its own key, and no other', async () => {
  const db = testTables(ordered.layout, { onError: () => {} })
  const handled: string[] = []
  let failures = 2
  for (const _ of [1, 2])
    ordered.workInOrder(db, (key, event) => {
      if (key + event === 'a2' && failures-- > 0) throw new Error('not yet')
      handled.push(key + event)
    })
  const enqueue = ([key = '', event = '']: string) =>
    db.write((tx) => ordered.enqueue(tx, key, event))
  await Promise.all(['a1', 'b1', 'a2', 'b2', 'a3', 'b3'].map(enqueue))
  await db.advance(0)
  await enqueue('a4')
  await db.advance(HOUR)
  expect(handled.filter((one) => one !== 'a1')).toEqual(['b1', 'b2', 'b3', 'a2', 'a3', 'a4'])
  expect(handled.filter((one) => one[0] === 'a')).toEqual(['a1', 'a2', 'a3', 'a4'])
  expect(await db.read(({ events }) => events.count())).toBe(0)
})

it('priorities: a higher one goes first, unless a lower one has waited for long', async () => {
  const db = testTables(priorities.layout)
  const add = (text: string, priority: 'urgent' | 'high' | 'normal') =>
    db.write((tx) => priorities.addMail(tx, text, priority, db.now()))
  await add('old', 'normal')
  await db.advance(2 * HOUR)
  for (const priority of ['normal', 'high', 'urgent'] as const) await add(priority, priority)
  const sent: string[] = []
  db.work('mail', (text) => sent.push(text))
  await db.advance(0)
  expect(sent).toEqual(['urgent', 'old', 'high', 'normal'])
})

describe('accounts', () => {
  const user = (name: string, team = 'red') => ({ email: `${name}@example.org`, name, team })

  it('keep addresses unique, and mail only those who have signed up', async () => {
    const db = testTables(accounts.layout)
    const sent: string[] = []
    accounts.start(db, (to, text) => sent.push(`${to}: ${text.slice(0, 9)}`))
    const signUp = (name: string) => db.write((tx) => accounts.signUp(tx, user(name)))
    const id = await signUp('ada')
    await expect(signUp('ada')).rejects.toMatchObject({ kind: 'Duplicate' })
    await db.write((tx) => accounts.edit(tx, id, { email: 'countess@example.org' }))
    const find = (name: string) => db.read((view) => accounts.findUser(view, user(name).email))
    expect([await find('ada'), await find('countess')]).toMatchObject([
      undefined,
      { name: 'ada', joined: expect.any(Date) },
    ])
    await db.advance(24 * HOUR)
    expect(sent).toEqual(['ada@example.org: Welcome, ', 'team@example.org: Digest of'])
  })

  it('show a team in pages, the newest first, and live', async () => {
    const db = testTables(accounts.layout)
    const member = (n: number) => ({ ...user(`u${n}`), joined: new Date(n) })
    const [oldest = ''] = await db.write((tx) =>
      upTo(22).map((n) => accounts.signUp(tx, member(n))),
    )
    const first = await db.read((view) => accounts.teamPage(view, 'red'))
    const second = await db.read((view) => accounts.teamPage(view, 'red', first.next))
    expect(second.rows.map(([, { name }]) => name)).toEqual(['u1', 'u0'])
    expect([first.rows.length, first.total, second.next]).toEqual([20, 22, undefined])
    const blue = accounts.watchTeam(db, 'blue')
    expect((await blue.next()).value?.total).toBe(0)
    await db.write((tx) => accounts.edit(tx, oldest, { team: 'blue' }))
    expect((await blue.next()).value?.total).toBe(1)
  })

  it('log a user out of hundreds of sessions at once', { tags: 'slow' }, async () => {
    const db = testTables(accounts.layout)
    await db.write((tx) => upTo(201).map((n) => accounts.logIn(tx, n === 0 ? 'bob' : 'ada')))
    await db.write((tx) => accounts.logOutEverywhere(tx, 'ada'))
    expect(await db.read(({ sessions }) => sessions.list())).toMatchObject([
      [expect.any(String), { user: 'bob' }],
    ])
  })
})
