/** Expiry, jobs and live queries. */
import { once } from 'node:events'
import { describe, expect, it, vi } from 'vitest'
import { type Job, queue, type Tx, table, testTables } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, SharedStore } from './support.js'

const layout = { rows: table<number, number>(), jobs: queue<string>() }
const HOUR = 3_600_000

describe('expiry', () => {
  it('follows the last `set` of a row', async () => {
    const db = testTables(layout)
    await db.write(({ rows }) => upTo(3).map((n) => rows.set(n, n, { ttlMs: HOUR })))
    await db.write(({ rows }) => [rows.set(1, 1, { ttlMs: 2 * HOUR }), rows.set(2, 2)])
    for (const left of [[1, 2], [2]]) {
      await db.advance(HOUR)
      expect((await db.read(({ rows }) => rows.list())).map(([key]) => key)).toEqual(left)
    }
  })

  it('keeps one timer for a row that is refreshed', async () => {
    const store = new SharedStore()
    const db = store.open(layout)
    for (const n of [1, 2, 3]) await db.write(({ rows }) => rows.set(0, 0, { ttlMs: n * HOUR }))
    expect(Object.keys(await store.dump('~expiry/'))).toHaveLength(1)
  })

  it.each(['read', 'write'] as const)('is committed before a %s reports it', async (call) => {
    const store = new SharedStore()
    let now = 0
    const [slow, fast] = [store.open(layout, () => 0), store.open(layout, () => now)]
    await Promise.all(upTo(150).map((n) => slow.write((tx) => tx.rows.set(n, n, { ttlMs: HOUR }))))
    now = HOUR
    const report = fast[call](async ({ rows }) => Promise.reject(await rows.list()))
    await expect(report).rejects.toEqual([])
    expect(await store.dump('rows/')).toEqual({})
  })

  it('ends the id of a request after a day', async () => {
    const db = testTables(layout)
    await expect(db.write(() => Promise.reject('no'), { once: 'id' })).rejects.toBe('no')
    expect(await db.write(() => {}, { once: 'id' })).toBe(undefined)
    await db.advance(23 * HOUR)
    expect(await db.write(() => 2, { once: 'id' })).toBe(undefined)
    await db.advance(HOUR)
    expect(await db.write(() => 3, { once: 'id' })).toBe(3)
  })
})

describe('a job', () => {
  it('runs when it is due, unless it was replaced, cancelled or rolled back', async () => {
    const db = testTables(layout)
    const ran: string[] = []
    db.work('jobs', (data) => ran.push(data))
    const add = (data: string, id: string, hours: number) =>
      db.write(({ jobs }) => jobs.add(data, { id, at: new Date(db.now() + hours * HOUR) }))
    await add('replaced', 'a', 1)
    await add('late', 'a', 3)
    await add('early', 'b', 2)
    await add('cancelled', 'c', 1)
    await db.write(({ jobs }) => jobs.cancel('c'))
    await db.write(({ jobs }) => Promise.reject(jobs.add('rolled back'))).catch(() => {})
    await db.advance(2 * HOUR)
    await add('past', 'd', -5)
    await db.advance(0)
    expect(ran).toEqual(['early', 'past'])
    await db.advance(HOUR)
    expect(ran).toEqual(['early', 'past', 'late'])
  })

  it('keeps its id through its attempts, is then dead, and can run again', async () => {
    const errors: Error[] = []
    const db = testTables(layout, { onError: (error) => errors.push(error) })
    const ran: string[] = []
    const handler = (_data: string, { id, attempt }: Job<typeof layout>) => {
      if (ran.push(`${id} ${attempt}`) <= 2) throw new Error('refused')
    }
    db.work('jobs', handler, { attempts: 2 })
    const id = await db.write(({ jobs }) => jobs.add('mail'))
    await db.advance(HOUR)
    expect(errors).toMatchObject([{ kind: 'JobFailed' }, { kind: 'JobDead', key: id }])
    const dead = await db.read(({ jobs }) => jobs.dead())
    expect(dead).toMatchObject([{ id, data: 'mail', attempts: 2, error: 'refused' }])
    expect(await db.write(({ jobs }) => jobs.retry(id))).toBe(true)
    await db.advance(HOUR)
    expect(ran).toEqual([`${id} 1`, `${id} 2`, `${id} 1`])
    expect(await db.write(({ jobs }) => jobs.retry(id))).toBe(false)
  })

  it('is repeated if its handler ignores a failed finish', async () => {
    const db = testTables(layout, { onError: () => {} })
    db.work('jobs', (_data, { attempt, finish }) => {
      void finish(({ rows }) => rows.set(0, attempt === 1 ? Number.NaN : attempt))
    })
    await db.write(({ jobs }) => jobs.add(''))
    await db.advance(HOUR)
    expect(await db.read(({ rows }) => rows.get(0))).toBe(2)
  })

  it('cannot be finished by a worker that has lost it', async () => {
    const store = new SharedStore()
    const [began, ended] = [deferred<Job<typeof layout>>(), deferred()]
    const db = store.open(layout)
    db.work('jobs', (_data, job) => Promise.all([began.resolve(job), ended.promise]))
    await db.write(({ jobs }) => jobs.add(''))
    const first = await began.promise
    const taken = deferred<Job<typeof layout>>()
    const later = store.open(layout, () => Date.now() + HOUR)
    later.work('jobs', (_data, job) => Promise.all([taken.resolve(job), ended.promise]))
    expect(await taken.promise).toMatchObject({ id: first.id, attempt: 2 })
    await expect(first.finish(() => {})).rejects.toMatchObject({ kind: 'ClaimLost' })
    ended.resolve()
  })

  it('has its claim renewed while it runs, and its signal aborted when it is cancelled', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
    try {
      const store = new SharedStore()
      let now = 0
      const db = store.open(layout, () => now)
      const began = deferred<AbortSignal>()
      const handler = (_data: string, { signal }: Job<typeof layout>) =>
        Promise.all([began.resolve(signal), once(signal, 'abort')])
      db.work('jobs', handler, { claimMs: 3 * HOUR })
      await db.write(({ jobs }) => jobs.add('', { id: 'a' }))
      const signal = await began.promise
      now = HOUR
      vi.advanceTimersByTime(HOUR)
      await expect
        .poll(() => store.dump('jobs~due'))
        .toEqual({
          'jobs~due/1970-01-01T04:00:00.000Z/jobs/a': '',
        })
      await db.write(({ jobs }) => jobs.cancel('a'))
      vi.advanceTimersByTime(HOUR)
      await once(signal, 'abort')
    } finally {
      vi.useRealTimers()
    }
  })

  it('still runs if its worker is closed during the claim', async () => {
    const store = new SharedStore()
    const db = store.open(layout)
    await db.write(({ jobs }) => jobs.add(''))
    const closed = deferred<unknown>()
    const worker = db.work('jobs', () => {})
    store.commitHooks.push((execute) => {
      closed.resolve(worker.close())
      return execute()
    })
    await closed.promise
    expect(await store.dump('jobs/')).toEqual({})
  })

  it.each([
    { count: 200, bytes: 1, concurrency: 5 },
    { count: 200, bytes: 1, concurrency: 100 },
    { count: 3, bytes: 1_000_000, concurrency: 3 },
  ])('is one of a backlog: %j', { tags: 'slow' }, async ({ count, bytes, concurrency }) => {
    const db = testTables(layout)
    const add = ({ jobs }: Tx<typeof layout>) => jobs.add('x'.repeat(bytes))
    await Promise.all(upTo(count).map(() => db.write(add)))
    const full = deferred()
    let [running, most, done] = [0, 0, 0]
    const handler = async () => {
      most = Math.max(most, ++running)
      if (running === concurrency) setTimeout(full.resolve, 10)
      await full.promise
      running--
      done++
    }
    db.work('jobs', handler, { concurrency })
    await db.advance(0)
    expect([most, done]).toEqual([concurrency, count])
  })
})

describe('a live query', () => {
  it('skips what it has not read, and gives a slow reader the newest', async () => {
    const db = testTables(layout)
    const live = db.watch(async ({ rows }) => rows.get((await rows.get(0)) ?? 1))
    const set = (key: number, row: number) => db.write(({ rows }) => rows.set(key, row))
    await live.next()
    const next = live.next()
    await set(2, 20)
    await db.advance(0)
    await set(0, 2)
    expect((await next).value).toBe(20)
    for (const row of [21, 22]) await set(2, row)
    expect((await live.next()).value).toBe(22)
  })

  it('misses no write that commits while it runs', async () => {
    const store = new SharedStore()
    const live = store.open(layout).watch(async ({ rows }) => {
      const row = (await rows.get(0)) ?? 0
      if (row < 3) await store.set('rows/$0000000000000000', `{"row":${row + 1}}`)
      await rows.get(1)
      return row
    })
    for (const row of upTo(4)) expect((await live.next()).value).toBe(row)
  })

  it('ends with its signal, with close, and with the error of its function', async () => {
    const db = testTables(layout)
    await expect(db.watch(() => Promise.reject('no')).next()).rejects.toBe('no')
    const stop = new AbortController()
    for await (const _ of db.watch(({ rows }) => rows.list(), stop))
      setImmediate(() => stop.abort())
    for await (const _ of db.watch(({ rows }) => rows.list())) setImmediate(() => db.close())
  })
})
