import { once } from 'node:events'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import {
  type CronOptions,
  type Job,
  PermanentError,
  type Tables,
  table,
  testTables,
} from '../../../src/tables/index.js'
import { deferred, pass, SharedStore, stopTime } from './support.js'

const layout = { runs: table<number>() }
type Db = Tables<typeof layout>
const [MINUTE, HOUR] = [60_000, 3_600_000]
const HOURLY = '0 * * * *'

function storeAt(time: string): SharedStore {
  stopTime()
  vi.setSystemTime(new Date(time))
  return new SharedStore()
}

function testTablesAt(time: string) {
  const errors: Error[] = []
  stopTime()
  vi.setSystemTime(new Date(time))
  return { db: testTables(layout, { onError: (error) => errors.push(error) }), errors }
}

/** Adds the planned time of each attempt to `ran`, as hours and minutes in UTC. */
function record(
  db: Db,
  pattern: string,
  ran: string[],
  handler: (job: Job<typeof layout>) => unknown = () => {},
  options: CronOptions = {},
) {
  const run = (plannedAt: Date, job: Job<typeof layout>) => {
    ran.push(plannedAt.toISOString().slice(11, 16))
    return handler(job)
  }
  return db.cron('c', pattern, run, options)
}

/** Jumps to a time of the same day, and lets the instances notice. */
async function jumpTo(time: string): Promise<void> {
  await pass(1_000, 500)
  vi.setSystemTime(new Date(`${new Date().toISOString().slice(0, 11)}${time}Z`))
  await pass(MINUTE)
  await pass(2_000, 500)
}

describe('a cron', () => {
  it('runs once for each planned time among instances whose clocks differ', async () => {
    const store = storeAt('2030-01-01T07:30Z')
    const ran: string[] = []
    for (const aheadMs of [0, 3_000, -3_000]) {
      const db = store.open(layout, () => Date.now() + aheadMs)
      record(db, HOURLY, ran)
    }
    for (const time of ['08:00', '09:00', '10:00']) await jumpTo(time)
    expect([ran, store.errors]).toEqual([['08:00', '09:00', '10:00'], []])
  })

  it('gives each planned time an id, and commits its `finish`', async () => {
    const { db } = testTablesAt('2030-01-01T07:30Z')
    db.cron('c', HOURLY, (_at, { id, finish }) => finish(({ runs }) => runs.set(id, 1)))
    await db.advance(2 * HOUR)
    expect(await db.read(({ runs }) => runs.list())).toEqual([
      ['c@2030-01-01T08:00:00.000Z', 1],
      ['c@2030-01-01T09:00:00.000Z', 1],
    ])
  })

  it('makes up the last of the runs that it has missed', async () => {
    const store = storeAt('2030-01-01T07:30Z')
    const ran: string[] = []
    await record(store.open(layout), HOURLY, ran).close()
    await jumpTo('11:30')
    record(store.open(layout), HOURLY, ran)
    await jumpTo('11:40')
    await jumpTo('12:00')
    expect(ran).toEqual(['11:00', '12:00'])
  })

  it('starts no run beside a long one, and then makes up one', async () => {
    const { db } = testTablesAt('2030-01-01T07:30Z')
    const [ran, done] = [[] as string[], deferred()]
    for (const _ of [1, 2]) record(db, HOURLY, ran, () => done.promise, { claimMs: 24 * HOUR })
    for (const time of ['08:00', '09:00', '10:00']) await jumpTo(time)
    expect([ran, await db.crons()]).toMatchObject([['08:00'], [{ isRunning: true }]])
    done.resolve()
    await db.advance(HOUR)
    expect(ran).toEqual(['08:00', '10:00', '11:00'])
  })

  it('repeats a run that a deploy has cut off, with its planned time', async () => {
    const store = storeAt('2030-01-01T07:30Z')
    const [db, ran] = [store.open(layout), [] as string[]]
    record(db, HOURLY, ran, ({ signal }) => once(signal, 'abort'), { claimMs: HOUR })
    await jumpTo('08:00')
    await db.close({ graceMs: 0 })
    await jumpTo('09:30')
    record(store.open(layout), HOURLY, ran)
    await pass(2_000, 250)
    expect([ran, store.errors]).toEqual([['08:00', '08:00', '09:00'], []])
  })

  it('is stored after an outage, and then runs for a time that has passed since the call', async () => {
    const store = storeAt('2030-01-01T07:59Z')
    const ran: string[] = []
    store.onRequest = () => Promise.reject(new ClientError('NoLeader', 'no leader'))
    record(store.open(layout), HOURLY, ran)
    await jumpTo('08:05')
    store.onRequest = (execute) => execute()
    await pass(3_000, 250)
    expect(ran).toEqual(['08:00'])
  })

  it('stays listed after the last year of its pattern', async () => {
    const { db } = testTablesAt('2030-12-31T22:30Z')
    const ran: string[] = []
    record(db, '0 0 * * * * 2030', ran)
    await db.advance(5 * HOUR)
    const lastAt = new Date('2030-12-31T23:00Z')
    expect([ran, await db.crons()]).toStrictEqual([
      ['23:00'],
      [{ name: 'c', pattern: '0 0 * * * * 2030', timezone: 'UTC', lastAt, isRunning: false }],
    ])
  })

  it('stops on all instances when it is removed, and leaves nothing', async () => {
    const store = storeAt('2030-01-01T07:30Z')
    const [db, ran] = [store.open(layout), [] as string[]]
    record(store.open(layout), HOURLY, ran, () => Promise.reject(new PermanentError('no')))
    await jumpTo('08:00')
    record(db, '30 * * * *', ran)
    expect([await db.removeCron('c'), await db.removeCron('c')]).toEqual([true, false])
    await jumpTo('10:00')
    expect([ran, await db.crons()]).toEqual([['08:00'], []])
    expect(Object.keys(await store.dump()).filter((path) => /cron.*\//.test(path))).toEqual([])
  })
})

describe('a changed pattern', () => {
  it('applies at once, also to the instances that have the old one', async () => {
    const { db } = testTablesAt('2030-01-01T07:30Z')
    const ran: string[] = []
    record(db, '0 0 1 7 *', ran)
    await record(db, HOURLY, []).close()
    await db.advance(2 * HOUR)
    expect(ran).toEqual(['08:00', '09:00'])
  })

  it('may be only another time zone', async () => {
    const { db } = testTablesAt('2030-01-01T00:30Z')
    for (const timezone of ['UTC', 'Europe/Paris'])
      db.cron('c', '0 8 * * *', () => {}, { timezone })
    await db.advance(0)
    expect(await db.crons()).toMatchObject([{ nextAt: new Date('2030-01-01T07:00Z') }])
  })

  it('keeps a missed run', async () => {
    const store = storeAt('2030-01-01T07:30Z')
    const ran: string[] = []
    await record(store.open(layout), '0 8 * * *', ran).close()
    await jumpTo('08:30')
    record(store.open(layout), '0 9 * * *', ran)
    await jumpTo('09:00')
    expect(ran).toEqual(['08:00', '09:00'])
  })

  it('lets a run end, and plans no time before the change', async () => {
    const { db, errors } = testTablesAt('2030-01-01T07:30Z')
    const [ran, done] = [[] as string[], deferred()]
    record(db, HOURLY, ran, () => done.promise, { claimMs: HOUR })
    await jumpTo('08:20')
    record(db, '10 * * * *', ran)
    await pass(1_000, 500)
    done.resolve()
    await db.advance(HOUR)
    expect([ran, errors]).toEqual([['08:00', '09:10'], []])
  })

  it('does not repeat a time that an instance with a faster clock has run', async () => {
    const store = storeAt('2030-01-01T07:30Z')
    const ran: string[] = []
    record(store.open(layout), HOURLY, ran)
    await jumpTo('08:00')
    const behind = store.open(layout, () => Date.now() - 5 * MINUTE)
    record(behind, '0,30 * * * *', ran)
    await jumpTo('08:10')
    await jumpTo('08:30')
    expect(ran).toEqual(['08:00', '08:30'])
  })

  it('does not wait for the pause of a run that has failed', async () => {
    const { db } = testTablesAt('2030-01-01T07:30Z')
    const ran: string[] = []
    const fail = () => Promise.reject(new Error('no'))
    record(db, '0 8 * * *', ran, fail, { backoffMs: 10 * HOUR })
    await db.advance(HOUR)
    await record(db, '0 9 * * *', []).close()
    await db.advance(HOUR)
    expect(ran).toEqual(['08:00', '08:00', '09:00'])
  })
})

describe('a run that fails', () => {
  const fail = () => Promise.reject(new Error('no'))

  it.each<[string, CronOptions, number]>([
    ['three times', {}, 3],
    ['as often as the option says', { attempts: 1 }, 1],
    ['until the next planned time', { attempts: 100, backoffMs: 14 * MINUTE }, 5],
  ])('is tried %s', async (_name, options, times) => {
    const { db, errors } = testTablesAt('2030-01-01T07:59Z')
    const ran: string[] = []
    record(db, HOURLY, ran, fail, options)
    await db.advance(2 * HOUR)
    expect(ran).toEqual(['08:00', '09:00'].flatMap((time) => Array(times).fill(time)))
    expect(errors.at(-1)).toMatchObject({ kind: 'JobDead', key: 'c' })
    expect(await db.crons()).toMatchObject([
      { nextAt: new Date('2030-01-01T10:00Z'), failure: { attempts: times, error: 'no' } },
    ])
  })

  it('does not block the next if it hangs beyond its time limit', async () => {
    const store = storeAt('2030-01-01T07:30Z')
    const ran: string[] = []
    const options = { attempts: 1, timeoutMs: 1_000 }
    record(store.open(layout), HOURLY, ran, () => new Promise(() => {}), options)
    for (const time of ['08:00', '09:00']) await jumpTo(time)
    expect(ran).toEqual(['08:00', '09:00'])
  })

  it('does not block the next if it has killed its process', async () => {
    const store = storeAt('2030-01-01T08:00:20Z')
    const [last, due, next] = ['08:00:00', '08:00:15', '09:00:00'].map(
      (t) => `2030-01-01T${t}.000Z`,
    )
    const data = { pattern: HOURLY, timezone: 'UTC', last, next }
    await store.set('~crons/c', JSON.stringify({ due, data, attempts: 3, claim: 'old' }))
    await store.set(`c~cron~due/${due}/~crons/c`, '')
    const ran: string[] = []
    record(store.open(layout), HOURLY, ran)
    await jumpTo('09:00')
    expect([ran, store.errors]).toMatchObject([['09:00'], [{ kind: 'JobDead' }]])
  })
})

it.each([
  ['0 0 */10 * *', '2027-02-22', ['03-01', '03-11']],
  ['0 0 */10 * *', '2028-02-22', ['03-01', '03-11']],
  ['0 9 2,31 * *', '2027-02-22', ['03-02']],
  ['0 9 31 * TUE', '2027-02-24', ['03-02', '03-09']],
])('runs %s in the first days of March, from %s', async (pattern, from, expected) => {
  const { db } = testTablesAt(from)
  const days: string[] = []
  db.cron('c', pattern, (plannedAt) => days.push(plannedAt.toISOString().slice(5, 10)))
  await db.advance(19 * 24 * HOUR)
  expect(days).toEqual(expected)
})

it('lists a cron right after the call', async () => {
  const db = testTables(layout)
  record(db, HOURLY, [])
  expect(await db.crons()).toMatchObject([{ name: 'c', pattern: HOURLY }])
})

it('warns of a name that is used twice, and of a pattern whose years are over', async () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const db = testTables(layout)
  void record(db, HOURLY, []).close()
  record(db, '0 0 0 1 1 * 2020', [])
  expect(warn.mock.calls.map(([text]) => text)).toEqual([expect.stringMatching('no future runs')])
  record(db, HOURLY, [])
  expect(warn.mock.lastCall?.[0]).toMatch('the cron job c is started twice')
})

describe('summer time in Paris', () => {
  const [SPRING, AUTUMN] = ['2030-03-30T23:45Z', '2030-10-26T23:45Z']

  it.each([
    ['one time of day that is skipped runs at the change', SPRING, '30 2 * * *', ['01:00']],
    ['one time of day that is repeated runs once', AUTUMN, '30 2 * * *', ['00:30']],
    ['a later time of day moves', SPRING, '0 4 * * *', ['02:00']],
    ['other patterns leave out skipped times', SPRING, '0,30 2 * * *', []],
    ['other patterns run at repeated times', AUTUMN, '30 2,14 * * *', ['00:30', '01:30']],
    ['each hour has a run in spring', SPRING, HOURLY, ['00:00', '01:00', '02:00']],
    ['each hour has a run in autumn', AUTUMN, HOURLY, ['00:00', '01:00', '02:00']],
  ])('%s', async (_name, from, pattern, expected) => {
    const { db } = testTablesAt(from)
    const ran: string[] = []
    record(db, pattern, ran, () => {}, { timezone: 'Europe/Paris' })
    await db.advance(3 * HOUR)
    expect(ran).toEqual(expected)
  })
})

describe('summer time in Nuuk, which skips the hour before midnight', () => {
  const NUUK = { timezone: 'America/Nuuk' }

  it.each([
    ['a daily time in that hour runs once, at the change', '30 23 * * *', ['01:00', '00:30']],
    ['the start of that hour runs at the change', '0 23 * * *', ['01:00', '00:00']],
    ['a weekly time runs on its day', '30 23 * * SAT', ['01:00']],
    ['the time of the next day does not run early', '30 23 * * SUN', ['00:30']],
    ['other patterns leave out skipped times', '30 11,23 * * *', ['12:30', '00:30']],
  ])('%s', async (_name, pattern, expected) => {
    const { db } = testTablesAt('2030-03-30T22:00Z')
    const ran: string[] = []
    record(db, pattern, ran, () => {}, NUUK)
    await db.advance(28 * HOUR)
    expect(ran).toEqual(expected)
  })

  it('one run catches up with that time and the earlier ones', async () => {
    const { db } = testTablesAt('2030-03-28T12:00Z')
    const ran: string[] = []
    const first = record(db, '30 23 * * *', ran, () => {}, NUUK)
    await db.advance(0)
    await first.close()
    await db.advance(72 * HOUR)
    record(db, '30 23 * * *', ran, () => {}, NUUK)
    await db.advance(HOUR)
    expect(ran).toEqual(['01:00'])
  })
})

it.each<[string, unknown, unknown, RegExp]>([
  ['c', '61 * * * *', {}, /"c": the pattern '61 \* \* \* \*' is invalid: Invalid value for minute/],
  ['c', '* * *', {}, /five, six, or seven/],
  ['c', '2030-01-01T08:00', {}, /the pattern '2030-01-01T08:00' is invalid/],
  ['c', undefined, {}, /the pattern undefined is invalid/],
  ['c', '0 0 31 2 *', {}, /matches no date/],
  ['c', HOURLY, { timezone: 'Europe/Parris' }, /"c": the time zone 'Europe\/Parris' is unknown/],
  ['c', HOURLY, { timezone: '' }, /the time zone '' is unknown/],
  ['c', HOURLY, { timeZone: 'Europe/Paris' }, /"c": the option is spelt `timezone`/],
  ['c', HOURLY, { attempts: 0 }, /"c": attempts must be/],
  ['a/b', HOURLY, {}, /"a\/b": a name must have/],
])('refuses the cron %s with %s and %o', async (name, pattern, options, message) => {
  const db = testTables(layout)
  expect(() => db.cron(name, pattern as string, () => {}, options as CronOptions)).toThrow(message)
  await db.advance(0)
  expect(await db.crons()).toEqual([])
})
