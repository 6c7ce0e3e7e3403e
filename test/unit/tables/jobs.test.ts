/** Jobs that meet a deploy, a crash, an outage, or another job with their id. */
import { once } from 'node:events'
import { describe, expect, it, vi } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import type { Database } from '../../../src/tables/database.js'
import { type Job, queue, table, testTables, type WorkOptions } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, pass, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<number>(), jobs: queue<string>(), others: queue<string>() }
type Db = Database<typeof layout>
type Handler = (job: Job<typeof layout>) => unknown
const never = () => new Promise(() => {})
const OUTAGE = new ClientError('NoLeader', 'no leader')

function instance() {
  stopTime()
  const store = new SharedStore()
  return { store, db: store.open(layout) }
}

/** Returns the data and the attempt of each start. */
function work(db: Db, handler: Handler, options: WorkOptions = {}): string[] {
  const starts: string[] = []
  const record = (data: string, job: Job<typeof layout>) => {
    starts.push(`${data} ${job.attempt}`)
    return handler(job)
  }
  db.work('jobs', record, options)
  return starts
}

async function add(db: Db, data: string): Promise<void> {
  await db.write(({ jobs }) => jobs.add(data, { id: 'a' }))
  await pass(200)
}

const kindsOf = ({ errors }: SharedStore) => errors.map((error) => Object(error).kind)

describe('closing', () => {
  it('lets a job end within the grace time', async () => {
    const { store, db } = instance()
    const done = deferred()
    work(db, ({ signal }) => done.promise.then(() => signal.throwIfAborted()))
    await add(db, 'long')
    const closed = db.close({ graceMs: 30_000 })
    await pass(25_000, 2_500)
    done.resolve()
    await closed
    expect([await store.dump('jobs/'), store.errors]).toEqual([{}, []])
  })

  it.each<[string, Handler, number]>([
    ['returns', ({ signal }) => once(signal, 'abort'), 0],
    ['throws', ({ signal }) => once(signal, 'abort').then(() => signal.throwIfAborted()), 0],
    ['goes on', never, 15_000],
  ])('costs no attempt of a job whose handler %s', async (_name, handler, waitMs) => {
    const { store, db } = instance()
    work(db, handler, { attempts: 2 })
    await add(db, 'cut')
    const starts = work(store.open(layout), () => {}, { attempts: 2 })
    void db.close()
    await pass(6_000 + waitMs, 1_000)
    expect([starts, store.errors]).toEqual([['cut 1'], []])
  })

  it.each<[string, Handler]>([
    ['returns', ({ signal }) => once(signal, 'abort')],
    ['goes on', never],
  ])('does not start a job with one attempt twice if its handler %s', async (_name, handler) => {
    const { store, db } = instance()
    work(db, handler, { attempts: 1 })
    await add(db, 'charge')
    const starts = work(store.open(layout), () => {}, { attempts: 1 })
    void db.close()
    await pass(25_000, 1_000)
    expect([starts, kindsOf(store)]).toEqual([[], ['JobDead']])
  })

  it('lets another worker of the instance take a job whose handler goes on', async () => {
    const { db } = instance()
    const worker = db.work('jobs', never)
    await add(db, 'cut')
    const starts = work(db, () => {})
    void worker.close({ graceMs: 0 })
    await pass(17_000, 1_000)
    expect(starts).toEqual(['cut 1'])
  })

  it('can shorten the grace time of an earlier call', async () => {
    const { db } = instance()
    const aborted = deferred<unknown>()
    work(db, ({ signal }) => once(signal, 'abort').then(aborted.resolve))
    await add(db, 'long')
    void db.close({ graceMs: 25_000 })
    await pass(1_000)
    await Promise.all([db.close({ graceMs: 0 }), aborted.promise])
  })

  it('rejects a grace time that is no time', () =>
    expect(testTables(layout).close({ graceMs: -1 })).rejects.toThrow('graceMs must be'))
})

describe('a job whose claim has run out', () => {
  /** As a process leaves it that was killed. */
  async function abandon(store: SharedStore, id: string): Promise<void> {
    const due = new Date(Date.now()).toISOString()
    await store.set(`jobs/${id}`, JSON.stringify({ due, data: id, attempts: 1, claim: 'old' }))
    await store.set(`jobs~due/${due}/jobs/${id}`, '')
  }
  const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

  it('runs alone, also beside another queue that is never idle', async () => {
    const { store, db } = instance()
    const running = new Set<object>()
    const neighbours: number[] = []
    const handler = async (job: Job<typeof layout>) => {
      running.add(job)
      await sleep(500)
      if (job.attempt > 1) neighbours.push(running.size - 1)
      running.delete(job)
    }
    await db.write(({ others }) => upTo(30).map(() => others.add('')))
    db.work('others', (_data, job) => handler(job), { concurrency: 2 })
    work(db, handler, { concurrency: 8 })
    await pass(300, 100)
    for (const id of ['x', 'y', 'z']) await abandon(store, id)
    await pass(6_000, 100)
    expect(neighbours).toEqual([0, 0, 0])
    expect(kindsOf(store)).toEqual(['JobFailed', 'JobFailed', 'JobFailed'])
    await pass(8_000, 500)
    expect(await store.dump('others/')).toEqual({})
  })

  it('lets the other queues catch up before the next such job', async () => {
    const { store, db } = instance()
    for (const id of ['x', 'y', 'z']) await abandon(store, id)
    const starts = work(db, () => sleep(3_000), { concurrency: 8 })
    db.work('others', () => sleep(50))
    await pass(500, 250)
    await db.write(({ others }) => upTo(5).map(() => others.add('')))
    await pass(4_000, 100)
    expect([starts.length, await store.dump('others/')]).toEqual([1, {}])
    await pass(8_000, 500)
    expect(await store.dump('jobs/')).toEqual({})
  })

  it('neither waits for ever for a job that never ends, nor makes others wait', async () => {
    const { store, db } = instance()
    const starts = work(db, never, { concurrency: 3, claimMs: 3_000 })
    await add(db, 'first')
    await abandon(store, 'x')
    await pass(2_000, 500)
    expect(starts).toEqual(['first 1'])
    await pass(1_500, 500)
    await db.write(({ jobs }) => jobs.add('last'))
    await pass(5_000, 500)
    expect(starts).toEqual(['first 1', 'x 2'])
    await pass(1_500, 500)
    expect(starts).toEqual(['first 1', 'x 2', 'last 1'])
  })

  it('holds up no queue once another instance has taken it', async () => {
    const { store, db } = instance()
    work(db, never, { concurrency: 2 })
    await add(db, 'first')
    const ran: string[] = []
    db.work('others', (data) => ran.push(data))
    await abandon(store, 'x')
    await pass(500, 250)
    await db.write(({ others }) => others.add('other'))
    await pass(500, 250)
    expect(ran).toEqual([])
    work(store.open(layout), () => {})
    await pass(500, 250)
    expect(ran).toEqual(['other'])
  })
})

describe('an outage that outlasts a claim', () => {
  async function outage(store: SharedStore, meanwhile = () => {}): Promise<void> {
    store.onRequest = () => Promise.reject(OUTAGE)
    await pass(1_000)
    meanwhile()
    await pass(35_000, 5_000)
    store.onRequest = (execute) => execute()
    await pass(3_000, 500)
  }

  it.each<[string, Handler]>([
    ['resolves', ({ signal }) => signal],
    ['finishes', ({ finish }) => finish(({ rows }) => rows.set('done', 1))],
  ])('does not repeat a job whose handler %s in it', async (_name, end) => {
    const { store, db } = instance()
    const done = deferred()
    const starts = work(db, (job) => done.promise.then(() => end(job)), { concurrency: 2 })
    await add(db, 'mail')
    await outage(store, done.resolve)
    expect([starts, await store.dump('jobs/')]).toEqual([['mail 1'], {}])
  })

  it.each([
    ['ends the job of a handler that ignores its signal', false, ['mail 1']],
    ['repeats the job of a handler that may have obeyed it', true, ['mail 1', 'mail 2']],
  ])('is reported, and %s', async (_name, usesSignal, expected) => {
    const { store, db } = instance()
    const done = deferred()
    const handler: Handler = (job) => Promise.all([usesSignal && job.signal, done.promise])
    const starts = work(db, handler, { concurrency: 2 })
    await add(db, 'mail')
    await outage(store)
    expect([starts, kindsOf(store)]).toEqual([['mail 1'], ['ClaimLost']])
    done.resolve()
    await pass(2_000, 500)
    expect([starts, await store.dump('jobs/')]).toEqual([expected, {}])
  })

  it('does not start a job whose claim was answered after another had taken it', async () => {
    const { store, db } = instance()
    await add(db, 'mail')
    const answered = deferred()
    store.commitHooks.push((execute) => Promise.all([execute(), answered.promise]).then(([r]) => r))
    const starts = work(db, () => {})
    await settle()
    const others = work(store.open(layout), never)
    await pass(16_000, 1_000)
    answered.resolve()
    await settle()
    expect([starts, others]).toEqual([[], ['mail 2']])
  })
})

describe('a handler that blocks its process for longer than a claim', () => {
  async function blocked(attempts: number) {
    const { store, db } = instance()
    const done = deferred()
    work(db, () => done.promise, { attempts })
    await add(db, 'report')
    // No timer of its process fires.
    vi.setSystemTime(Date.now() + 20_000)
    const starts = work(store.open(layout), never, { attempts })
    await settle()
    done.resolve()
    await settle()
    return { store, starts }
  }

  it('is reported by both workers', async () => {
    const { store, starts } = await blocked(20)
    expect([starts, kindsOf(store)]).toEqual([['report 2'], ['JobFailed', 'ClaimLost']])
  })

  it('ends its job although that was declared dead', async () => {
    const { store } = await blocked(1)
    expect([kindsOf(store), await store.dump('jobs~dead/')]).toEqual([['JobDead'], {}])
  })
})

describe('a job with the id of another', () => {
  it('starts after the handler of the one that it replaces', async () => {
    const { store, db } = instance()
    const done = deferred()
    let signal: AbortSignal | undefined
    const handler: Handler = (job) => {
      signal ??= job.signal
      return done.promise
    }
    const starts = work(db, handler, { concurrency: 8 })
    await add(db, 'v0')
    const others = work(store.open(layout), handler)
    for (const n of [1, 2, 3]) await add(db, `v${n}`)
    await pass(40_000, 2_500)
    expect([starts, others, signal?.aborted]).toEqual([['v0 1'], [], true])
    done.resolve()
    await pass(500, 250)
    expect([[...starts, ...others], store.errors]).toEqual([['v0 1', 'v3 1'], []])
  })

  it('keeps its own time behind a running one, also if that process has died', async () => {
    const { store, db } = instance()
    const [start, due] = [Date.now(), new Date(Date.now() + 10_000).toISOString()]
    await store.set('jobs/a', JSON.stringify({ due, data: 'old', attempts: 1, claim: 'dead' }))
    await db.write(({ jobs }) => jobs.add('far', { id: 'a', at: new Date(start + 3_600_000) }))
    await add(db, 'near')
    const starts = work(db, () => {})
    await pass(9_000, 1_000)
    expect(starts).toEqual([])
    await pass(2_000, 500)
    expect(starts).toEqual(['near 1'])
  })

  it('starts at once if `finish` adds it', async () => {
    const db = testTables(layout)
    const ran: string[] = []
    db.work('jobs', (data, job) =>
      job
        .finish(({ jobs }) => data === 'first' && jobs.add('next', { id: 'a' }))
        .then(() => ran.push(data)),
    )
    await db.write(({ jobs }) => jobs.add('first', { id: 'a' }))
    await db.advance(0)
    expect(ran).toEqual(['first', 'next'])
  })

  it('is not overwritten by the retry of a dead one', async () => {
    const { db } = instance()
    const starts = work(db, () => (starts.length === 1 ? Promise.reject(new Error()) : never()), {
      attempts: 1,
      concurrency: 2,
    })
    await add(db, 'dead')
    await add(db, 'newer')
    expect(await db.write(({ jobs }) => jobs.retry('a'))).toBe(false)
    await pass(200)
    expect(starts).toEqual(['dead 1', 'newer 1'])
    expect(await db.read(({ jobs }) => jobs.dead())).toHaveLength(1)
  })
})

describe('the jobs of one write', () => {
  it.each([
    { concurrency: 1, idOf: () => undefined },
    { concurrency: 8, idOf: () => undefined },
    { concurrency: 1, idOf: (n: number) => `${99 - n}` },
    { concurrency: 8, idOf: (n: number) => `${n}` },
  ])('start in their order: $concurrency, $idOf', async ({ concurrency, idOf }) => {
    const { db } = instance()
    await db.write(({ jobs }) => upTo(20).map((n) => jobs.add(`${n}`, { id: idOf(n) })))
    const starts = work(db, () => {}, { concurrency })
    await pass(1_000, 100)
    expect(starts).toEqual(upTo(20).map((n) => `${n} 1`))
  })
})

it('reads few large jobs that it cannot claim in the same commit', { tags: 'slow' }, async () => {
  const store = new SharedStore()
  const db = store.open(layout)
  for (const _ of upTo(30)) await db.write(({ jobs }) => jobs.add('x'.repeat(200_000)))
  let reads = 0
  store.onRequest = (execute) => {
    const answer = execute()
    for (const { response } of answer.responses)
      if (response?.$case === 'responseRange')
        reads += response.value.kvs.filter(({ value }) => value.length > 200_000).length
    return answer
  }
  const starts = work(db, () => {}, { concurrency: 30 })
  await expect.poll(() => starts.length).toBe(30)
  await db.close()
  // One for the claim, and one for the end.
  expect(reads).toBeLessThan(3 * 30)
})
