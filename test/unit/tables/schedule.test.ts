/** What is due happens soon, at a cost that does not depend on the backlog or the instances. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Database } from '../../../src/tables/database.js'
import { queue, table, testTables } from '../../../src/tables/index.js'
import type { Source } from '../../../src/tables/store/store.js'
import { upTo } from '../../support/tables-contract.js'
import { pass, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<number, number>(), jobs: queue<number>() }
type Db = Database<typeof layout>
const HOUR = 3_600_000
const count = async (store: SharedStore, from: string) => Object.keys(await store.dump(from)).length

function instance() {
  stopTime()
  const store = new SharedStore()
  return { store, db: store.open(layout) }
}

function worker(db: Db): number[] {
  const ran: number[] = []
  db.work('jobs', (data) => ran.push(data), { claimMs: HOUR })
  return ran
}

describe('a schedule', () => {
  it('keeps the later timers if one comes due while it reads', async () => {
    const { store, db } = instance()
    const delays = [1_000, 1_001, 1_002, 1_003, 1_004, 5_000]
    await db.write(({ jobs }) =>
      delays.map((ms) => jobs.add(ms, { at: new Date(Date.now() + ms) })),
    )
    const ran = worker(db)
    await settle()
    store.onRequest = (execute) => vi.advanceTimersByTime(1) && execute()
    await pass(6_000, 1_000)
    expect(ran).toEqual(delays)
  })

  it('keeps an earlier timer that is put while it takes others', async () => {
    const { store, db } = instance()
    const other = store.open(layout)
    await db.write(({ jobs }) => jobs.add(1))
    const add = () => other.write(({ jobs }) => jobs.add(2, { at: new Date(0) }))
    store.commitHooks.push((execute) => add().then(settle).then(execute))
    const ran = worker(db)
    await pass(1_000, 250)
    expect(ran).toEqual([1, 2])
  })

  it('starts the first job of an only worker soon on a slow store', async () => {
    const { store, db } = instance()
    store.onRequest = (execute) => vi.advanceTimersByTime(100) && execute()
    const ran = worker(db)
    await settle()
    await db.write(({ jobs }) => jobs.add(1))
    await pass(160)
    expect(ran).toEqual([1])
  })

  it('reads nothing while nothing is due', async () => {
    const { store, db } = instance()
    const ran = worker(db)
    await db.write(({ jobs }) => jobs.add(1, { at: new Date(Date.now() + HOUR) }))
    await settle()
    const before = store.requests
    await pass(HOUR - 1, HOUR / 10)
    expect(store.requests).toBe(before)
    await pass(200, 100)
    expect(ran).toEqual([1])
  })

  it('notices that the clock was set', async () => {
    const { db } = instance()
    const ran = worker(db)
    await db.write(({ jobs }) => jobs.add(1, { at: new Date(Date.now() + HOUR) }))
    await settle()
    vi.setSystemTime(Date.now() + HOUR)
    await pass(61_000, 60_000)
    expect(ran).toEqual([1])
  })

  it('passes a key that is no timer', async () => {
    const { store, db } = instance()
    await store.set('jobs~due/junk', '')
    await store.set('~expiry/junk', '')
    worker(db)
    await pass(1_000, 250)
    expect([await count(store, 'jobs~due/'), await count(store, '~expiry/')]).toEqual([0, 0])
  })

  it('takes more timers than it can know, in their order', { tags: 'slow' }, async () => {
    const db = testTables(layout)
    const ran: number[] = []
    db.work('jobs', (data) => ran.push(data), { concurrency: 36 })
    const start = db.now() + HOUR
    const add = (n: number) =>
      db.write(({ jobs }) => jobs.add(n, { at: new Date(start + (n >> 7)) }))
    await Promise.all(upTo(1_300).reverse().map(add))
    await db.advance(2 * HOUR)
    expect(ran.map((n) => n >> 7)).toEqual(upTo(1_300).map((n) => n >> 7))
  })
})

describe('twenty idle instances', () => {
  async function instances() {
    const { store, db } = instance()
    const all = [db, ...upTo(19).map(() => store.open(layout))]
    const ran = all.map(worker)
    await settle()
    return { store, all, ran, writer: store.open(layout) }
  }

  it('write little more for a job and for an expiry than one does', { tags: 'slow' }, async () => {
    const { store, ran, writer } = await instances()
    for (const n of upTo(5)) {
      await writer.write(({ jobs, rows }) => [jobs.add(n), rows.set(n, n, { ttlMs: 10 })])
      await pass(300, 5)
    }
    expect([ran.flat().length, await count(store, 'rows/')]).toEqual([5, 0])
    // One instance would need 20. Some collide before there is one that goes first.
    expect(store.commits).toBeLessThan(45)
  })

  it('start a job soon when the one that goes first has ended', async () => {
    const { all, ran, writer } = await instances()
    for (const n of upTo(3)) {
      await writer.write(({ jobs }) => jobs.add(n))
      await pass(640, 40)
      const winner = all[ran.findIndex((some) => some.includes(n))]
      expect(winner).toBeDefined()
      await winner?.close()
    }
  })
})

describe('expiry', () => {
  async function fill(db: Db, length: number, ttlMsOf: (key: number) => number | undefined) {
    const set = (key: number) => db.write(({ rows }) => rows.set(key, 0, { ttlMs: ttlMsOf(key) }))
    await Promise.all(upTo(length).map(set))
  }

  it('deletes hundreds of rows in a commit', { tags: 'slow' }, async () => {
    const { store, db } = instance()
    await fill(db, 600, () => 1_000)
    const before = store.commits
    await pass(1_500, 500)
    expect([store.commits - before, await count(store, 'rows/')]).toEqual([2, 0])
    expect(await count(store, '~expiry/')).toBe(0)
  })

  it('deletes the rows before the end of a page in one commit, and no others', {
    tags: 'slow',
  }, async () => {
    const { store, db } = instance()
    await fill(db, 300, (key) => (key >= 200 && key < 210 ? undefined : HOUR))
    vi.setSystemTime(Date.now() + HOUR)
    const before = store.commits
    const page = await db.read(({ rows }) => rows.list({ limit: 10 }))
    expect(page.map(([key]) => key)).toEqual(upTo(10).map((n) => 200 + n))
    expect([store.commits - before, await count(store, 'rows/')]).toEqual([1, 100])
  })

  it.each([HOUR, undefined])('leaves a row that is set again meanwhile: %s', async (ttlMs) => {
    const { store, db } = instance()
    const other = store.open(layout, () => Date.now() - HOUR / 2)
    await fill(db, 2, (key) => 1_000 + key)
    const renew = () => other.write(({ rows }) => rows.set(1, 1, { ttlMs }))
    store.commitHooks.push((execute) => renew().then(execute))
    await pass(4_000, 2_000)
    expect(await db.read(({ rows }) => rows.list())).toEqual([[1, 1]])
  })

  it('makes a write conflict that has listed the row', async () => {
    const { store, db } = instance()
    const other = store.open(layout, () => Date.now() + HOUR)
    await other.write(({ rows }) => rows.set(0, 0, { ttlMs: 1_000 }))
    store.commitHooks.push((execute) => pass(2_000, 500).then(execute))
    await db.write(async ({ rows }) => rows.set(1, (await rows.list()).length))
    expect(await db.read(({ rows }) => rows.list())).toEqual([[1, 0]])
  })

  it('fits the rows of many tables into its commits', async () => {
    stopTime()
    const store = new SharedStore()
    const db = store.open(Object.fromEntries(upTo(130).map((n) => [`t${n}`, table()])))
    const set = (n: number) => db.write((tx) => tx[`t${n % 130}`]?.set(`${n}`, 0, { ttlMs: 1 }))
    await Promise.all(upTo(260).map(set))
    await pass(1_000, 250)
    expect([await count(store, '~expiry/'), store.errors]).toEqual([0, []])
  })

  it('ends the id of a request after `onceTtlMs`', async () => {
    const db = testTables(layout)
    const write = (result: number) => db.write(() => result, { once: 'id', onceTtlMs: HOUR })
    expect([await write(1), await write(2)]).toEqual([1, 1])
    await db.advance(HOUR)
    expect(await write(3)).toBe(3)
  })
})

describe('after a restore', () => {
  it.each(['its watches lose their streams', 'only a call can tell'])(
    'live queries and workers go on if %s',
    async (how) => {
      stopTime()
      let store = new SharedStore()
      const disconnects: (() => void)[] = []
      const source: Source = {
        txn: () => store.txn(),
        grant: (seconds) => store.grant(seconds),
        watch(key, options) {
          disconnects.push(options.onDisconnect)
          return store.watch(key, options)
        },
      }
      const db = new Database(source, layout, {}, () => Date.now())
      onTestFinished(() => db.close())
      const ran = worker(db)
      let shown: number | undefined
      void (async () => {
        for await (shown of db.watch(({ rows }) => rows.get(0)));
      })()
      for (const row of upTo(9)) await db.write(({ rows }) => rows.set(0, row))
      await settle()
      store = new SharedStore()
      await store.open(layout).write(({ rows, jobs }) => [rows.set(0, 100), jobs.add(1)])
      if (how === 'only a call can tell') await db.read(({ rows }) => rows.get(1))
      else for (const disconnect of disconnects.splice(0)) disconnect?.()
      await pass(1_000, 250)
      expect([shown, ran]).toEqual([100, [1]])
    },
  )
})
