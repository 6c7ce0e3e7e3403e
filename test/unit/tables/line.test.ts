/** No write shares the fate of another, whatever the load is. */
import { describe, expect, it, vi } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import type { TxnRequest } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS } from '../../../src/machine/kv/errors.js'
import { mayBypassNoSpace, storesValues } from '../../../src/machine/kv/reserve.js'
import { PendingWrite, WriteLane } from '../../../src/tables/commit/backlog.js'
import { queue, type TablesError, type Tx, table } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, isCommit, pass, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<number, number>(), others: table<number, number>(), jobs: queue() }
type Change = (tx: Tx<typeof layout>) => unknown
const increment: Change = async ({ rows }) => rows.set(0, ((await rows.get(0)) ?? 0) + 1)
const ROW_0 = 'rows/$0000000000000000'

function instance() {
  stopTime()
  const store = new SharedStore()
  return { store, db: store.open(layout) }
}

describe('a group', () => {
  it('commits without a call that has ended, and repeats only what rests on it', async () => {
    const { db } = instance()
    const stop = new AbortController()
    let runs = 0
    const results = await Promise.allSettled([
      db.write(increment, stop),
      db.write(({ others }) => others.set(0, ++runs)),
      db.write(async ({ rows }) => {
        const count = (await rows.get(0)) ?? 0
        if (count === 1) stop.abort()
        rows.set(0, count + 10)
      }),
    ])
    expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled'])
    expect([runs, await db.read(({ rows }) => rows.get(0))]).toEqual([1, 10])
  })

  it.each<[string, Change]>([
    ['a row', increment],
    ['a list', async ({ rows }) => rows.set(1, (await rows.list()).length)],
  ])('commits without writes that always conflict on %s', async (_name, hopeless) => {
    const { store, db } = instance()
    const stop = new AbortController()
    store.onRequest = async (execute, request) => {
      if (!isCommit(request)) return execute()
      await store.set(ROW_0, '{"row":0}')
      if (store.commits > 20) stop.abort()
      // New ones keep arriving.
      db.write(hopeless, stop).catch(() => {})
      return execute()
    }
    const first = db.write(hopeless, stop).catch(() => 'aborted')
    await db.write(async ({ others }) => others.set(0, (await others.get(0)) ?? 1))
    expect(store.commits).toBe(4)
    stop.abort()
    expect(await first).toBe('aborted')
  })

  it('commits without a slow function, which then commits despite writes of its rows', async () => {
    const { store, db } = instance()
    store.onRequest = (execute) => vi.advanceTimersByTime(20) && execute()
    let [reads, isDone] = [0, false]
    const slow = db.write(async ({ rows, others }) => {
      for (const key of upTo(100)) await rows.get(key).then(() => reads++)
      others.set(0, 1)
    })
    const done = slow.finally(() => {
      isDone = true
    })
    await db.write(increment)
    expect(reads).toBeLessThan(20)
    while (!isDone) await db.write(increment)
    await done
    expect(reads).toBe(200)
  })

  it('is cut if each of its functions has to read something new', async () => {
    const { store, db } = instance()
    store.onRequest = (execute) => vi.advanceTimersByTime(50) && execute()
    const next: Change = async ({ rows, others }) => {
      const id = (await rows.get(0)) ?? 0
      rows.set(0, id + 1)
      return others.get(id)
    }
    const first = db.write(next, { timeoutMs: 2_000 })
    await Promise.all([first, ...upTo(100).map(() => db.write(next))])
    expect(await db.read(({ rows }) => rows.get(0))).toBe(101)
  })
})

describe('a process above its capacity', () => {
  /** A commit has four of these, and takes 100 ms. */
  const fill =
    (id: number): Change =>
    (tx) =>
      upTo(30).map((n) => tx.rows.set(30 * id + n, 0))

  it('commits at its capacity after a stall, and refuses the rest at once', {
    tags: 'slow',
  }, async () => {
    const { store, db } = instance()
    const ended: { result: string; ms: number }[] = []
    let offered = 0
    const offer = (ms: number) => {
      for (let passed = 0; passed < ms; passed += 5, vi.advanceTimersByTime(5)) {
        const at = performance.now()
        const end = (result: string) => ended.push({ result, ms: performance.now() - at })
        db.write(fill(offered++), { timeoutMs: 2_000 }).then(
          () => end('committed'),
          (error: TablesError) => end(error.kind),
        )
      }
    }
    let [from, to] = [0, 0]
    store.onRequest = (execute, request) => {
      if (!isCommit(request) || store.commits > 60) return execute()
      offer(store.commits === 10 ? 3_000 : 100)
      if (store.commits === 40) from = ended.length
      to = ended.length
      return execute()
    }
    while (store.commits < 60) {
      const before = store.commits
      await settle()
      if (store.commits === before) offer(100)
    }
    const last = ended.slice(from, to)
    const failed = last.filter(({ result }) => result !== 'committed')
    expect(last.length - failed.length).toBeGreaterThanOrEqual(0.9 * 4 * 20)
    expect(failed.filter(({ result, ms }) => result !== 'Unavailable' || ms > 200)).toEqual([])
  })

  it('keeps committing if all its writes were admitted, and end one after the other', {
    tags: 'slow',
  }, async () => {
    const { store, db } = instance()
    store.onRequest = (execute, request) => {
      if (isCommit(request)) vi.advanceTimersByTime(100)
      return execute()
    }
    const writes = upTo(400).map((id) => db.write(fill(id), { timeoutMs: 1_000 + 5 * id }))
    const results = await Promise.allSettled(writes)
    const committed = results.filter(({ status }) => status === 'fulfilled').length
    expect(committed).toBeGreaterThanOrEqual(0.9 * 4 * 30)
  })
})

describe('the work of the tables themselves', () => {
  it('takes one commit in four from a long line of calls', { tags: 'slow' }, async () => {
    const { db } = instance()
    let starts = 0
    db.work('jobs', () => starts++)
    await db.write(({ jobs }) => jobs.add(0))
    await pass(200)
    await db.write(({ jobs }) => upTo(30).map((n) => jobs.add(n)))
    starts = 0
    const twelveGroups = upTo(12 * 120).map((n) => db.write(({ rows }) => rows.set(n, 0)))
    await Promise.all(twelveGroups)
    expect(starts).toBeGreaterThan(1)
    expect(starts).toBeLessThan(5)
  })

  it('renews and ends a job while the commit of a call hangs', async () => {
    const { store, db } = instance()
    const [work, held] = [deferred(), deferred()]
    let signal: AbortSignal | undefined
    const handler = (_data: unknown, job: { signal: AbortSignal }) => {
      signal = job.signal
      return work.promise
    }
    db.work('jobs', handler, { claimMs: 3_000 })
    await db.write(({ jobs }) => jobs.add(0))
    await pass(200)
    store.commitHooks.push((execute) => held.promise.then(execute))
    const write = db.write(increment)
    await pass(6_000, 1_000)
    expect(signal?.aborted).toBe(false)
    work.resolve()
    await settle()
    expect(await store.dump('jobs/')).toEqual({})
    held.resolve()
    await write
  })

  it('claims and finishes a job before a long line of calls', async () => {
    const { db } = instance()
    await db.write(({ jobs }) => jobs.add(0))
    await pass(1_000)
    let committed = 0
    const fill = (id: number) => db.write((tx) => upTo(61).map((n) => tx.rows.set(61 * id + n, 0)))
    const writes = upTo(30).map((id) => fill(id).then(() => committed++))
    const finished = deferred<number>()
    db.work('jobs', (_data, job) => job.finish(increment).then(() => finished.resolve(committed)))
    expect(await finished.promise).toBeLessThan(10)
    await Promise.all(writes)
  })
})

it('waits little longer for the tickets of fifty dead processes than for one', async () => {
  const { store, db } = instance()
  for (const n of upTo(50)) await store.set(`~turns/${n}`, 'urgent')
  await db.write(increment)
  void db.write(increment)
  await pass(1_300, 4)
  expect(await db.read(({ rows }) => rows.get(0))).toBe(2)
})

it('lists no tickets while it is the only writer, and finds a new one by its second commit', async () => {
  const { store, db } = instance()
  const set = (n: number) => db.write(({ rows }) => rows.set(0, n))
  for (const n of upTo(3)) await set(n)
  let answer = ''
  store.commitHooks.push((execute) => {
    const response = execute()
    answer = JSON.stringify(response)
    return response
  })
  await set(3)
  expect(answer.match(/response(Put|Range|DeleteRange)/g)).toEqual(['responsePut', 'responsePut'])
  await store.set('~turns/other', 'urgent')
  await set(4)
  await set(5)
  void set(6)
  await pass(100)
  expect(await db.read(({ rows }) => rows.get(0))).toBe(5)
  await pass(500)
  expect(await db.read(({ rows }) => rows.get(0))).toBe(6)
})

describe('a full store', () => {
  const FULL = new ClientError('Overloaded', KV_ERRORS.noSpace.message)
  const isMarked = (request: TxnRequest) => mayBypassNoSpace({ type: 'Txn', request })

  async function filled(takes: (request: TxnRequest) => boolean) {
    const { store, db } = instance()
    await db.write(({ rows, others, jobs }) => {
      rows.set(1, 1)
      others.set(1, 1, { ttlMs: 1_000 })
      jobs.add(0)
    })
    store.onRequest = (execute, request) =>
      !isCommit(request) || takes(request) ? execute() : Promise.reject(FULL)
    return { store, db }
  }

  it('refuses the writes of a group that add data, and commits its deletions', async () => {
    const { store, db } = await filled(isMarked)
    const before = store.commits
    const adds = upTo(20).map((n) =>
      db.write(({ rows }) => rows.set(n + 2, 0)).catch((e) => e.kind),
    )
    await db.write(({ rows }) => rows.delete(1), { once: 'request' })
    expect(new Set(await Promise.all(adds))).toEqual(new Set(['Refused']))
    expect([store.commits - before, await store.dump('rows/')]).toEqual([2, {}])
  })

  it('runs jobs and expires rows in its reserve', async () => {
    const { store, db } = await filled(isMarked)
    db.work('jobs', (_data, job) => job.finish(increment))
    await pass(2_000, 500)
    expect(await db.read((tx) => Promise.all([tx.rows.get(0), tx.others.list()]))).toEqual([1, []])
    expect(store.errors).toEqual([])
  })

  it('keeps a dead job without its stack, and stores a cron', async () => {
    const { store, db } = await filled(isMarked)
    db.work('jobs', () => Promise.reject(new Error('refused')), { attempts: 1 })
    db.cron('cleanup', '@daily', () => {})
    await pass(2_000, 250)
    const [dead] = await db.read(({ jobs }) => jobs.dead())
    expect(Object.keys(dead ?? {})).toEqual(['id', 'data', 'attempts', 'error', 'failedAt'])
    expect([await store.dump('jobs/'), await db.crons()]).toMatchObject([{}, [{ name: 'cleanup' }]])
  })

  it('takes the writes of a handler, but only while that runs', async () => {
    const { store, db } = await filled(isMarked)
    const [ended, late] = [deferred(), deferred<unknown>()]
    db.work('jobs', () => {
      late.resolve(ended.promise.then(() => db.write(increment)).catch((error) => error.kind))
      return db.write(increment)
    })
    await pass(500, 250)
    ended.resolve()
    expect([await store.dump('jobs/'), await late.promise]).toEqual([{}, 'Refused'])
  })

  it('takes a write that stores much less than it deletes', async () => {
    const { store, db } = await filled(isMarked)
    await store.set('others/$0000000000000002', JSON.stringify({ row: 'x'.repeat(1_000) }))
    await db.write(async (tx) => [await increment(tx), tx.others.delete(2)])
    await expect(db.write(increment)).rejects.toMatchObject({ kind: 'Refused' })
  })

  it('commits a plain deletion if the reserve has no space for values', async () => {
    const { db } = await filled((request) => isMarked(request) && !storesValues(request))
    const once = db.write(({ others }) => others.delete(1), { once: 'request' })
    const plain = db.write(({ rows }) => rows.delete(1))
    await Promise.all([expect(once).rejects.toMatchObject({ kind: 'Refused' }), plain])
  })

  it('without a reserve fails only a read that meets an expired row, and says why', async () => {
    const { store, db } = await filled(() => false)
    await pass(5_000, 500)
    expect(await db.read(({ rows }) => rows.get(1))).toBe(1)
    await expect(db.read(({ others }) => others.list())).rejects.toThrow(
      /^others 1: the row has expired, and cannot be deleted: the store is full/,
    )
    expect(store.errors).toMatchObject([{ kind: 'Refused' }])
    store.onRequest = (execute) => execute()
    await pass(1_000)
    expect(await store.dump('others/')).toEqual({})
  })

  it('costs no attempt of a job that it does not let end', async () => {
    const { store, db } = await filled(() => true)
    const attempts: number[] = []
    db.work('jobs', (_data, { attempt }) => {
      attempts.push(attempt)
      store.onRequest = (execute, request) => (isCommit(request) ? Promise.reject(FULL) : execute())
    })
    await pass(20_000, 2_000)
    store.onRequest = (execute) => execute()
    await pass(2_000, 500)
    expect([attempts, await store.dump('jobs/')]).toEqual([[1], {}])
  })
})

it('retries a group after a conflict if it has time for one more attempt', () => {
  stopTime()
  const lane = new WriteLane()
  const call = { endsAt: performance.now() + 350, isOver: false } as never
  lane.writes = upTo(300).map(() => new PendingWrite(call, increment as never, 'calls', () => {}))
  lane.head()
  vi.advanceTimersByTime(100)
  const group = lane.head()
  for (const write of group) write.conflicts++
  vi.advanceTimersByTime(100)
  expect(lane.head()[0]).toBe(group[0])
})
