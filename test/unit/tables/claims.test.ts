/** A worker whose job is no longer its own changes nothing, and reports only what a program should know. */
import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import { type Job, queue, table, testTables, type WorkOptions } from '../../../src/tables/index.js'
import { deferred, isCommit, pass, SharedStore, stopTime } from './support.js'

const layout = { rows: table<number>(), jobs: queue<string>() }
type Handler = (job: Job<typeof layout>) => unknown
const never = () => new Promise(() => {})
const kindsOf = ({ errors }: SharedStore) => errors.map((error) => Object(error).kind)

async function running(handler: Handler, options: WorkOptions = {}) {
  stopTime()
  const store = new SharedStore()
  const db = store.open(layout)
  const worker = db.work('jobs', (_data, job) => handler(job), options)
  await db.write(({ jobs }) => jobs.add('first', { id: 'a' }))
  await pass(200)
  return { store, db, worker }
}

/** As a worker whose clock is ahead would. */
async function takeOver(store: SharedStore): Promise<Record<string, string>> {
  const due = new Date(Date.now() + 3_600_000).toISOString()
  await store.set('jobs/a', JSON.stringify({ due, data: 'first', attempts: 2, claim: 'other' }))
  return store.dump('jobs/')
}

describe('a job that is cancelled while it runs', () => {
  it.each<[string, Handler]>([
    ['goes on', never],
    [
      'throws the reason',
      ({ signal }) => once(signal, 'abort').then(() => signal.throwIfAborted()),
    ],
    ['finishes', (job) => once(job.signal, 'abort').then(() => job.finish(() => {}))],
  ])('stays away, without a report, if its handler %s', async (_name, handler) => {
    const { store, db } = await running(handler)
    await db.write(({ jobs }) => jobs.cancel('a'))
    await pass(6_000, 1_000)
    expect([await store.dump('jobs/'), store.errors]).toEqual([{}, []])
  })

  it('stays away if its worker is closed before it has noticed', async () => {
    const { store, db, worker } = await running(never)
    await db.write(({ jobs }) => jobs.cancel('a'))
    void worker.close({ graceMs: 0 })
    await pass(2_000, 500)
    expect(await store.dump('jobs/')).toEqual({})
  })
})

describe('a job that another worker has taken early', () => {
  it('is left alone and reported at the next renewal', async () => {
    const { store } = await running(never)
    const taken = await takeOver(store)
    await pass(6_000, 1_000)
    expect(await store.dump('jobs/')).toEqual(taken)
    expect(store.errors.map(String)).toEqual([expect.stringContaining('attempt 1 expired')])
  })

  it('is left alone and reported if its handler throws before', async () => {
    const done = deferred()
    const { store } = await running(() => done.promise.then(() => Promise.reject(new Error('no'))))
    const taken = await takeOver(store)
    done.resolve()
    await pass(200)
    expect([await store.dump('jobs/'), kindsOf(store)]).toEqual([taken, ['ClaimLost', undefined]])
  })
})

it('starts a replacement no earlier than its own time, however long the job before it runs', async () => {
  const { store, db } = await running(never)
  const at = new Date(Date.now() + 3_600_000)
  await db.write(({ jobs }) => jobs.add('second', { id: 'a', at }))
  const due = async () => JSON.parse((await store.dump('jobs/'))['jobs/a'] ?? '').due
  expect(await due()).toBe(at.toISOString())
  await pass(11_000, 1_000)
  expect(await due()).toBe(at.toISOString())
})

describe('`finish`', () => {
  async function finishing(prepare: (store: SharedStore) => void) {
    const [go, ended] = [deferred(), deferred<unknown>()]
    const { store } = await running(async ({ finish }) => {
      await go.promise
      const increment = finish(async ({ rows }) => rows.set('n', ((await rows.get('n')) ?? 0) + 1))
      ended.resolve(await increment.catch((error) => error))
    })
    prepare(store)
    go.resolve()
    return ended.promise
  }

  it('gives up if its function always conflicts', async () => {
    let changes = 0
    const error = await finishing((store) => {
      store.onRequest = async (execute, request) => {
        if (isCommit(request)) await store.set('rows/n', `{"row":${++changes}}`)
        return execute()
      }
    })
    expect(error).toMatchObject({ kind: 'Unavailable', message: expect.stringMatching(/changing/) })
  })

  it('does not wait for a permission as it does for space', async () => {
    const denied = () => Promise.reject(new ClientError('NotPermitted', 'permission denied'))
    const error = await finishing((store) => store.commitHooks.push(denied))
    expect(error).toMatchObject({ kind: 'Refused' })
  })
})

it('reports what a handler throws if that is no error', async () => {
  const { store } = await running(() => Promise.reject({ status: 503 }))
  expect(store.errors.map(String)).toEqual([expect.stringContaining('{ status: 503 }')])
})

it('does not let a second `close` lengthen the grace time', async () => {
  let signal: AbortSignal | undefined
  const { db } = await running((job) => {
    signal = job.signal
    return never()
  })
  void db.close({ graceMs: 1_000 })
  void db.close({ graceMs: 60_000 })
  await pass(1_500, 500)
  expect(signal?.aborted).toBe(true)
})

it('runs the jobs that jobs add while the time of a test advances', async () => {
  const db = testTables(layout)
  const inAnHour = () => ({ at: new Date(db.now() + 3_600_000) })
  let runs = 0
  db.work('jobs', (_data, { finish }) => {
    runs++
    return finish(({ jobs }) => jobs.add('', inAnHour()))
  })
  await db.write(({ jobs }) => jobs.add('', inAnHour()))
  await db.advance(3.5 * 3_600_000)
  await db.close()
  expect(runs).toBe(3)
})

describe('the end of a job', () => {
  async function backlog(length: number) {
    stopTime()
    const store = new SharedStore()
    const db = store.open(layout)
    await db.write(({ jobs }) => {
      for (let n = 0; n < length; n++) jobs.add(`${n}`, { id: `${n}` })
    })
    store.commits = 0
    return { store, db }
  }
  const claimed = async (store: SharedStore) =>
    Object.keys(await store.dump('jobs~running/')).length

  it('shares its commit with the claim of the next', async () => {
    const { store, db } = await backlog(20)
    const ran: string[] = []
    db.work('jobs', (data) => ran.push(data))
    await pass(1_000, 100)
    expect(ran).toEqual(Array.from({ length: 20 }, (_, n) => `${n}`))
    expect([store.commits, await store.dump('jobs/'), store.errors]).toEqual([21, {}, []])
  })

  it('is never passed by that claim, also if it conflicts', async () => {
    const { store, db } = await backlog(3)
    const counts: number[] = []
    const conflict: (typeof store.commitHooks)[number] = async (execute) => {
      const text = (await store.dump('jobs/'))['jobs/0']
      if (text !== undefined) await store.set('jobs/0', text)
      const answer = execute()
      counts.push(await claimed(store))
      return answer
    }
    store.commitHooks.push((execute) => execute(), ...Array(6).fill(conflict))
    db.work('jobs', () => {})
    await pass(3_000, 100)
    expect([counts, await store.dump('jobs/')]).toEqual([Array(6).fill(1), {}])
  })

  it('claims nothing more if the worker is closed as its handler returns', async () => {
    const { store, db } = await backlog(3)
    const ran: string[] = []
    const worker = db.work('jobs', (data) => {
      ran.push(data)
      process.nextTick(() => void worker.close())
    })
    await pass(1_000, 100)
    expect([ran, Object.keys(await store.dump('jobs/'))]).toEqual([['0'], ['jobs/1', 'jobs/2']])
  })
})
