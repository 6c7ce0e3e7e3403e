/** Counts and lists of jobs. */
import { expect, it } from 'vitest'
import type { Database } from '../../../src/tables/database.js'
import {
  type JobListOptions,
  type ListedJob,
  queue,
  testTables,
} from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, pass, SharedStore, stopTime } from './support.js'

const layout = { jobs: queue<string>() }
type Db = Database<typeof layout>
const HOUR = 3_600_000
const NONE = { waiting: 0, delayed: 0, running: 0, dead: 0 }
const never = () => new Promise(() => {})

const counts = (db: Db) => db.read(({ jobs }) => jobs.counts())
const list = (db: Db, options: JobListOptions) => db.read(({ jobs }) => jobs.list(options))

function instance() {
  stopTime()
  const store = new SharedStore()
  const db = store.open(layout)
  const add = (id: string, inMs = 0) =>
    db.write(({ jobs }) => jobs.add(id, { id, at: new Date(db.now() + inMs) }))
  return { store, db, add }
}

it('follows a job through all states, and leaves no key', async () => {
  const { store, db, add } = instance()
  const failure = deferred()
  const seen = async (state: JobListOptions['state'], job: Partial<ListedJob>) => {
    expect(await counts(db)).toEqual({ ...NONE, [state]: 1 })
    expect(await list(db, { state })).toMatchObject([{ id: 'a', data: 'a', ...job }])
  }
  const dueAt = new Date(db.now() + 1_000)
  await add('a', 1_000)
  await pass(999)
  await seen('delayed', { attempts: 0, dueAt })
  await pass(1)
  await seen('waiting', { attempts: 0, dueAt })
  const handler = () => failure.promise.then(() => Promise.reject(new Error('refused')))
  db.work('jobs', handler, { attempts: 2, deadTtlMs: HOUR })
  await pass(500, 250)
  await pass(20_000, 2_500)
  await seen('running', { attempts: 1 })
  failure.resolve()
  await pass(500)
  await seen('delayed', { attempts: 1, error: 'refused' })
  await pass(1_000, 250)
  await seen('dead', { attempts: 2, error: 'refused', failedAt: expect.any(Date) })
  await pass(HOUR)
  expect(await counts(db)).toEqual(NONE)
  expect(Object.keys(await store.dump('jobs')).filter((path) => path.includes('/'))).toEqual([])
})

it('pages through each state, with running jobs among the delayed ones', async () => {
  const { db, add } = instance()
  for (const n of upTo(3)) await add(`run ${n}`, -HOUR)
  for (const n of upTo(5)) await add(`wait ${n}`, n < 3 ? -1 : -2)
  for (const n of upTo(5)) await add(`later ${n}`, 6_000 * (n + 1))
  db.work('jobs', never, { concurrency: 3 })
  await pass(500, 250)
  const pages = async (state: JobListOptions['state']) => {
    const ids: string[] = []
    for (let after: ListedJob | undefined; ;) {
      const page = await list(db, { state, after, limit: 2 })
      // As the link to the next page has it.
      after = JSON.parse(JSON.stringify(page)).at(-1)
      if (after === undefined) return ids
      ids.push(page.map(({ id }) => id.at(-1)).join(''))
    }
  }
  expect(await counts(db)).toEqual({ waiting: 5, delayed: 5, running: 3, dead: 0 })
  expect(await pages('waiting')).toEqual(['34', '01', '2'])
  expect(await pages('delayed')).toEqual(['01', '23', '4'])
  expect(await pages('running')).toEqual(['01', '2'])
})

it('does not count a job as running that was cancelled or replaced', async () => {
  const { store, db, add } = instance()
  await Promise.all([add('cancelled'), add('replaced')])
  db.work('jobs', never, { concurrency: 2 })
  await pass(500, 250)
  await Promise.all([db.write(({ jobs }) => jobs.cancel('cancelled')), add('replaced')])
  expect([await counts(db), await store.dump('jobs~running/')]).toEqual([
    { ...NONE, delayed: 1 },
    {},
  ])
})

it('counts a job as waiting whose claim has run out', async () => {
  const { store, db, add } = instance()
  await add('a')
  db.work('jobs', never)
  await pass(500, 250)
  const later = store.open(layout, () => Date.now() + 15_000)
  expect(await counts(later)).toEqual({ ...NONE, waiting: 1 })
})

it('ignores a running mark without a job, and a new worker deletes it', async () => {
  const { store, db, add } = instance()
  await store.set(`jobs~running/${new Date(db.now() + 1_000).toISOString()}/jobs/gone`, '')
  await add('a', 2_000)
  expect(await counts(db)).toEqual({ ...NONE, delayed: 1 })
  expect(await list(db, { state: 'running' })).toEqual([])
  db.work('jobs', () => {})
  await pass(3_000, 500)
  expect(await store.dump('jobs~running/')).toEqual({})
})

it('yields new counts in a live query', async () => {
  const { db, add } = instance()
  const live = db.watch(({ jobs }) => jobs.counts())
  const done = deferred()
  expect((await live.next()).value).toEqual(NONE)
  await add('a')
  expect((await live.next()).value).toEqual({ ...NONE, waiting: 1 })
  db.work('jobs', () => done.promise)
  await pass(500, 250)
  expect((await live.next()).value).toEqual({ ...NONE, running: 1 })
  done.resolve()
  expect((await live.next()).value).toEqual(NONE)
})

it('fetches no job and no timer for a count', async () => {
  const { store, db } = instance()
  await db.write(({ jobs }) => upTo(200).map(() => jobs.add('')))
  let keys = 0
  store.onRequest = (execute) => {
    const answer = execute()
    for (const { response } of answer.responses)
      if (response?.$case === 'responseRange') keys += response.value.kvs.length
    return answer
  }
  expect(await counts(db)).toEqual({ ...NONE, waiting: 200 })
  expect(keys).toBeLessThan(5)
})

it.each([
  [undefined, 'jobs: state must be waiting, delayed, running or dead, got undefined'],
  [{ state: 'failed' }, "got 'failed'"],
  [{ state: 'waiting', after: 'id' }, '`after` must be the last job of a page'],
  [{ state: 'waiting', limit: -1 }, 'limit must be an integer'],
])('refuses a list with %o', (options, message) => {
  const listed = testTables(layout).read(({ jobs }) => jobs.list(options as JobListOptions))
  return expect(listed).rejects.toThrow(message)
})

it('refuses to count in a write', () =>
  expect(testTables(layout).write(({ jobs }) => jobs.counts())).rejects.toThrow('not in a write'))

it('shows in live lists and counts the jobs that are added, and those that come due', async () => {
  const { db, add } = instance()
  const seen: Record<string, unknown[]> = { waiting: [], delayed: [], counts: [] }
  const follow = async (name: string, query: Parameters<Db['watch']>[0]) => {
    for await (const result of db.watch(query)) seen[name]?.push(result)
  }
  for (const state of ['waiting', 'delayed'] as const)
    void follow(state, async ({ jobs }) => (await jobs.list({ state })).map(({ id }) => id).join())
  void follow('counts', async ({ jobs }) => (await jobs.counts()).waiting)
  for (const [id, inMs] of [
    ['a', 0],
    ['c', HOUR],
    ['b', 500],
  ] as const) {
    await pass(10)
    await add(id, inMs)
  }
  await pass(500)
  await pass(HOUR)
  expect(seen).toEqual({
    waiting: ['', 'a', 'a,b', 'a,b,c'],
    delayed: ['', 'c', 'b,c', 'c', ''],
    counts: [0, 1, 1, 1, 2, 3],
  })
})

it('shows a job to a live query when a test advances the time', async () => {
  stopTime()
  await using db = testTables(layout)
  await db.write(({ jobs }) => jobs.add('a', { at: new Date(db.now() + HOUR) }))
  const results = db.watch(({ jobs }) => jobs.list({ state: 'waiting' }))
  expect((await results.next()).value).toEqual([])
  await db.advance(HOUR)
  expect((await results.next()).value).toMatchObject([{ data: 'a' }])
})
