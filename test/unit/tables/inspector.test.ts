import { describe, expect, it, onTestFinished } from 'vitest'
import { indexed, PermanentError, queue, table } from '../../../src/tables/index.js'
import { Inspector, RowChanged } from '../../../src/tables/tools/inspector.js'
import type { RowQuery } from '../../../src/tables/tools/inspector-api.js'
import { keyOfText, textOfKey } from '../../../src/tables/tools/typed-key.js'
import { deferred, SharedStore, settle } from './support.js'

interface User {
  email: string
  team?: string
  at?: Date
}
const layout = {
  users: indexed(table<User>(), { email: { on: ['email'], unique: true }, team: { on: ['team'] } }),
  'users-2': table<string, number>(),
  notes: table<string>(),
  mail: queue<number>(),
}
const HOUR = 3_600_000

function setUp() {
  const store = new SharedStore()
  const clock = { aheadMs: 0 }
  const tables = new Inspector(store, { now: () => Date.now() + clock.aheadMs })
  onTestFinished(() => tables.close())
  return { store, clock, tables, db: store.open(layout) }
}

/** Leaves `dead` dead jobs, one that runs, two that wait and three that are delayed. */
async function withJobs(dead = 2) {
  const all = setUp()
  const { db } = all
  const [running, end] = [deferred(), deferred()]
  onTestFinished(() => end.resolve())
  await db.write(({ mail }) => {
    for (let n = 0; n < dead; n++) mail.add(n, { id: `dead${n}`, at: new Date(1) })
    mail.add(-1, { id: 'running', at: new Date(2) })
    for (const n of [3, 4]) mail.add(n, { id: `waiting${n}`, at: new Date(n) })
    for (const n of [1, 2, 3]) mail.add(n, { id: `later${n}`, at: new Date(Date.now() + HOUR) })
  })
  db.work('mail', (n) => {
    if (n >= 0) throw new PermanentError('no such mailbox')
    running.resolve()
    return end.promise
  })
  await running.promise
  return { ...all, counts: () => db.read(({ mail }) => mail.counts()) }
}

describe('the overview', () => {
  it('finds tables and queues by their keys, among those of other tools', async () => {
    const { store, tables, db } = await withJobs()
    await db.write((tx) => {
      tx.users.set('ada', { email: 'a' })
      for (const key of [1, 2]) tx['users-2'].set(key, 'x')
      tx.notes.set('a', 'x')
    })
    await db.write(({ notes }) => notes.delete('a'))
    db.cron('digest', '0 8 1 1 *', () => {})
    await db.crons()
    for (const path of ['plain', 'no name/x', 'é/x']) await store.set(path, '')
    expect(await tables.overview()).toMatchObject({
      tables: [
        { name: 'users', rows: 1 },
        { name: 'users-2', rows: 2 },
      ],
      queues: [
        { name: 'mail', waiting: 2, delayed: 3, running: 1, dead: 2, oldestDueAt: new Date(3) },
      ],
      empty: ['notes'],
      indexes: [{ name: 'email' }, { name: 'team' }],
      overdue: { timers: 0 },
    })
  })

  it('remembers that a name which has become empty was a queue', async () => {
    const { tables, db } = setUp()
    await db.write(({ mail }) => mail.add(1, { id: 'a' }))
    await tables.overview()
    await db.write(({ mail }) => mail.cancel('a'))
    expect((await tables.overview()).queues).toEqual([
      { name: 'mail', waiting: 0, delayed: 0, running: 0, dead: 0 },
    ])
  })

  it('writes nothing when it reads expired rows, and leaves them out', async () => {
    const { store, clock, tables, db } = setUp()
    await db.write(({ users }) => users.set('ada', { email: 'a', team: 'red' }, { ttlMs: HOUR }))
    await db.read(({ users }) => users.by.team.list())
    await store.set('mail~dead/a', '{"expires":"2000-01-01T00:00:00.000Z","data":1}')
    await settle()
    const before = await store.dump()
    clock.aheadMs = 2 * HOUR
    expect((await tables.overview()).overdue).toEqual({ timers: 1, since: expect.any(Date) })
    expect(await tables.get('users', 'ada')).toBeUndefined()
    expect((await tables.rows('users')).rows).toEqual([])
    expect((await tables.rows('users', { index: 'team' })).rows).toEqual([])
    await tables.jobs('mail', { state: 'dead' })
    expect(await store.dump()).toEqual(before)
  })
})

describe('pages of rows', () => {
  const keys = ['', ...Array.from({ length: 59 }, (_, n) => `k${100 + n}`)]
  const isRed = (key: string) => /[05]$/.test(key)

  it.each<[RowQuery, string[]]>([
    [{ limit: 1 }, keys],
    [{ limit: 20 }, keys],
    [{ limit: 7, reverse: true }, keys.toReversed()],
    [{ prefix: 'k11', limit: 3 }, keys.slice(11, 21)],
    [{ index: 'team', prefix: ['red'], limit: 5 }, keys.filter(isRed)],
    [{ index: 'email', gte: 'k157@', reverse: true }, ['k158', 'k157']],
  ])('go through %j', async (query, expected) => {
    const { tables, db } = setUp()
    await db.write(({ users }) => {
      for (const key of keys) users.set(key, { email: `${key}@`, team: isRed(key) ? 'red' : 'x' })
    })
    await db.read(({ users }) => users.by.team.count())
    const seen = []
    let after: string | undefined
    do {
      const page = await tables.rows('users', { ...query, after })
      expect(page.count).toBe(expected.length)
      expect(page.rows.length).toBeGreaterThan(0)
      seen.push(...page.rows.map(({ key }) => key))
      after = page.next
    } while (after !== undefined)
    expect(seen).toEqual(expected)
  })

  it('show what another tool has stored as text', async () => {
    const { store, tables } = setUp()
    await store.set('notes/a', 'no JSON')
    expect((await tables.rows('notes')).rows).toMatchObject([{ key: 'a', text: 'no JSON' }])
  })
})

describe('an edit', () => {
  it('keeps indexes, dates, the expiry and its timer', async () => {
    const { store, tables, db } = setUp()
    await db.write(({ users }) => {
      users.set('ada', { email: 'a', at: new Date(0) }, { ttlMs: HOUR })
      users.set('bob', { email: 'b' })
    })
    const timers = await store.dump('~expiry/')
    await tables.set('users', 'ada', { row: { email: 'c', at: '2030-01-01T00:00:00.000Z' } })
    expect(await db.read(({ users }) => users.by.email.get('c'))).toEqual({
      email: 'c',
      at: new Date('2030-01-01'),
    })
    expect(await store.dump('~expiry/')).toEqual(timers)
    await expect(tables.set('users', 'ada', { row: { email: 'b' } })).rejects.toMatchObject({
      kind: 'Duplicate',
    })
    await tables.set('users', 'ada', { row: { email: 'c' }, expires: '2999-01-01T01:00+01:00' })
    expect(await store.dump('~expiry/')).toEqual({
      '~expiry/2999-01-01T00:00:00.000Z/users/ada': '',
    })
    expect([await tables.delete('users', 'ada'), await tables.delete('users', 'ada')]).toEqual([
      true,
      false,
    ])
    expect(await store.dump('~expiry/')).toEqual({})
    expect(await store.dump('users~by~')).toEqual({
      'users~by~email/b#bob': '',
      'users~by~email~deleted': '',
    })
  })

  it('stores each Date as a program does, and refuses a part of a time where one was', async () => {
    const { store, tables } = setUp()
    const row = { near: '2030-01-01 01:00+0100', far: ['+275760-09-13T00:00:00.000Z'] }
    await tables.set('notes', 'a', { row, dates: [['near'], ['far', 0]] })
    const stored = {
      row: { ...row, near: '2030-01-01T00:00:00.000Z' },
      dates: [['near'], ['far', 0]],
    }
    expect(await store.dump('notes/')).toEqual({ 'notes/a': JSON.stringify(stored) })
    await expect(tables.set('notes', 'a', { row: { near: '2030-01-01' } })).rejects.toThrow(
      'value.near must be a time',
    )
    await tables.set('notes', 'a', { row: { near: null } })
    expect(await store.dump('notes/')).toEqual({ 'notes/a': '{"row":{"near":null}}' })
  })

  it('keeps each Date and each string when array elements move', async () => {
    const { tables } = setUp()
    const [date, text] = [0, 1].map((ms) => ({ at: new Date(ms).toJSON() }))
    await tables.set('notes', 'a', { row: [date, text], dates: [[0, 'at']] })
    await tables.set('notes', 'a', { row: [text, {}, date] })
    expect((await tables.get('notes', 'a'))?.dates).toEqual([[2, 'at']])
  })

  it('fails if the row has another revision', async () => {
    const { tables } = setUp()
    await tables.set('notes', 'a', { row: 1 }, { ifRevision: 0 })
    const ifRevision = (await tables.get('notes', 'a'))?.revision
    await expect(tables.set('notes', 'a', { row: 2 }, { ifRevision: 0 })).rejects.toThrow(
      RowChanged,
    )
    const both = [3, 4].map((row) => tables.set('notes', 'a', { row }, { ifRevision }))
    await expect(Promise.all(both)).rejects.toThrow(RowChanged)
    await expect(tables.delete('notes', 'a', { ifRevision })).rejects.toThrow(RowChanged)
    expect(await tables.get('notes', 'a')).toMatchObject({ row: 3 })
  })

  it.each([
    ['mail', { row: 1 }, 'this is a queue'],
    ['~indexes', { row: 1 }, 'a name must have'],
    ['notes', { row: undefined }, 'JSON cannot represent'],
    ['notes', { row: 1, expires: '2030-01-01' }, 'expires must be a time'],
    ['notes', { row: 1, expires: '2030-02-30T00:00Z' }, 'expires must be a time'],
    ['notes', { row: { at: 'soon' }, dates: [['at']] }, 'value.at must be a time'],
  ])('of %s to %j is refused', async (name, edit, message) => {
    const { tables, db } = setUp()
    await db.write(({ mail }) => mail.add(1))
    await expect(tables.set(name, 'a', edit)).rejects.toThrow(message)
  })
})

describe('jobs', () => {
  const before = { waiting: 2, delayed: 3, running: 1, dead: 2 }

  it.each(['waiting', 'delayed', 'running', 'dead'] as const)(
    'that are %s are cancelled, and no others',
    async (state) => {
      const { tables, counts } = await withJobs()
      expect(await tables.jobs('mail', { state })).toHaveLength(before[state])
      expect(await tables.cancelAll('mail', state)).toBe(before[state])
      expect(await counts()).toEqual({ ...before, [state]: 0 })
    },
  )

  it('are retried one by one, up to a limit, or all', async () => {
    const { tables, counts } = await withJobs(30)
    expect([await tables.retry('mail', 'dead0'), await tables.retry('mail', 'dead0')]).toEqual([
      true,
      false,
    ])
    expect(await tables.retryAll('mail', { limit: 20 })).toBe(20)
    expect(await tables.retryAll('mail')).toBe(9)
    expect(await counts()).toEqual({ ...before, waiting: 32, dead: 0 })
  })

  it('keep the newer job of an id whose dead one is cancelled', async () => {
    const { tables, db, counts } = await withJobs()
    await db.write(({ mail }) => mail.add(1, { id: 'dead0' }))
    expect(await tables.cancel('mail', 'dead0', { state: 'dead' })).toMatchObject({ existed: true })
    expect(await counts()).toEqual({ ...before, waiting: 3, dead: 1 })
    await db.write(({ notes }) => notes.set('a', 'x'))
    await expect(tables.cancel('notes', 'a')).rejects.toThrow('this is a table')
  })
})

it.each([
  ['ada', 'ada'],
  ['42', 42],
  ['-1', -1],
  ['"42"', '42'],
  ['007', '007'],
  ['1.5', '1.5'],
  ['99999999999999999999', '99999999999999999999'],
  ['["a",1]', ['a', 1]],
  ['[x]', '[x]'],
  ['""', ''],
  ['"a b\\n"', 'a b\n'],
])('the key %s is typed and shown so', (text, key) => {
  expect([keyOfText(text), textOfKey(key)]).toEqual([key, text])
})
