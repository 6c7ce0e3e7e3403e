/** A mistake of a program is refused before it has an effect, and work comes in slices. */
import { subtle } from 'node:crypto'
import { getEventListeners } from 'node:events'
import { describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { ClientError } from '../../../src/client/index.js'
import { queue, type Tx, table, testTables } from '../../../src/tables/index.js'
import { nextTurn } from '../../../src/tables/store/waiting.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<unknown, number>(), jobs: queue<number>() }
type Change = (tx: Tx<typeof layout>) => unknown

describe('a call inside a function', () => {
  it.each<[string, Change]>([
    ['at its start', () => {}],
    ['after a read', ({ rows }) => rows.get(0)],
    ['after it has hung', nextTurn],
  ])('is refused %s', async (_name, before) => {
    const db = new SharedStore().open(layout)
    const inner = deferred<unknown>()
    const outer = db.write(async (tx) => {
      const waited = before(tx)
      if (waited !== undefined) await waited
      const write = db.write(({ rows }) => rows.set(1, 1))
      inner.resolve(write.catch((error) => error.message))
      await write
    })
    await expect(outer).rejects.toMatchObject({ kind: 'Invalid' })
    expect(await inner.promise).toMatch('`write` was called inside another transaction')
    expect(await db.read(({ rows }) => rows.list())).toEqual([])
  })

  it('is not mistaken for one that a request of the function sets off', async () => {
    const store = new SharedStore()
    const db = store.open(layout)
    await settle()
    const other = deferred<unknown>()
    store.onRequest = (execute) => {
      store.onRequest = (next) => next()
      other.resolve(db.write(() => 'committed'))
      return execute()
    }
    await db.read(({ rows }) => rows.get(0))
    expect(await other.promise).toBe('committed')
  })
})

it.each<[string, () => Promise<unknown>]>([
  ['a digest', () => subtle.digest('SHA-256', new Uint8Array(1))],
  ['the next turn', nextTurn],
])('refuses a function that awaits %s each time', async (_name, foreign) => {
  const db = new SharedStore().open(layout)
  for (const _ of upTo(20)) await expect(db.write(foreign)).rejects.toThrow('the function hangs')
})

it.each<[string, Change, number?]>([
  ['a limit of the commit', ({ rows }) => upTo(2).map((n) => rows.set(n, 'é'.repeat(400_000)))],
  ['a function that hangs', () => new Promise(() => {})],
  ['a bad row', ({ rows }) => rows.set(0, Number.NaN)],
  ['a timeout', ({ rows }) => rows.get(0), 5],
])('has the caller in the stack after %s', async (_name, change, timeoutMs) => {
  const store = new SharedStore()
  const db = store.open(layout)
  if (timeoutMs) store.onRequest = () => Promise.reject(new ClientError('NoLeader', 'no leader'))
  async function checkout() {
    await db.write(change, { timeoutMs })
  }
  expect(await checkout().catch((error) => error.stack)).toMatch(/at (async )?checkout/)
})

describe('a limit ends a function early', () => {
  it.each<[string, (tx: Tx<typeof layout>, n: number) => unknown, number]>([
    ['keys', ({ rows }, n) => rows.set(n, 0), 10_000],
    ['bytes', ({ rows }, n) => rows.set(n, 'x'.repeat(500_000)), 2],
    ['deletions', ({ rows }, n) => rows.delete(n), 10_000],
  ])('%s', async (_name, step, expected) => {
    const db = new SharedStore().open(layout)
    let steps = 0
    const write = db.write((tx) => {
      for (; steps < expected + 10; steps++) step(tx, steps)
    })
    await expect(write).rejects.toMatchObject({ kind: 'TooLarge' })
    expect(steps).toBe(expected)
  })

  it('a row', async () => {
    const db = new SharedStore().open(layout)
    let looks = 0
    const part = {
      get text() {
        looks++
        return 'x'.repeat(100_000)
      },
    }
    const write = db.write(({ rows }) => rows.set(0, Array(100).fill(part)))
    await expect(write).rejects.toMatchObject({ kind: 'TooLarge' })
    expect(looks).toBe(11)
  })
})

it('adds one listener to a signal that many calls share', async () => {
  const db = testTables(layout)
  const stop = new AbortController()
  const calls = upTo(5).flatMap(() => [
    db.read(() => {}, stop),
    db.write(() => {}, stop),
    db.watch(() => {}, stop).next(),
  ])
  expect(getEventListeners(stop.signal, 'abort')).toHaveLength(1)
  await Promise.all(calls)
  await db.close()
})

it('a call with an unknown option has no effect', async () => {
  const db = testTables(layout)
  const unknown = (name: string): object => ({ [name]: 1 })
  expect(() => db.work('jobs', () => {}, unknown('retries'))).toThrow('"retries"')
  await expect(db.write(({ rows }) => rows.set(0, 0), unknown('onse'))).rejects.toThrow('"onse"')
  await expect(db.write(({ rows }) => rows.set(0, 0, unknown('ttl')))).rejects.toThrow('"ttl"')
  await expect(db.write(({ jobs }) => jobs.add(0, unknown('delay')))).rejects.toThrow('"delay"')
  await expect(db.read(({ rows }) => rows.list(unknown('offset')))).rejects.toThrow('"offset"')
  await expect(db.close(unknown('grace'))).rejects.toThrow('"grace"')
  const stored = db.read(
    ({ rows, jobs }) => Promise.all([rows.count(), jobs.counts()]),
    new AbortController(),
  )
  expect(await stored).toMatchObject([0, { waiting: 0 }])
  await db.close()
})

it.each(['return', 'throw'] as const)('ends a watch that waits by `%s`', async (end) => {
  const live = testTables(layout).watch(({ rows }) => rows.list())
  await live.next()
  let isDone: boolean | undefined
  void live.next().then(({ done }) => {
    isDone = done
  })
  await settle()
  live[end](undefined).catch(() => {})
  await settle()
  expect(isDone).toBe(true)
})

describe('a turn of the event loop', () => {
  /** Each row that is read takes `rowMs`. Returns the longest turn so far, too. */
  function costly(rowMs: number) {
    stopTime()
    const cost = { isOn: false, rows: 0, longestMs: 0 }
    const row = z.number().refine(() => {
      if (cost.isOn) vi.advanceTimersByTime(rowMs)
      return ++cost.rows
    })
    const db = new SharedStore().open({ rows: table<number, number>(row), others: table() })
    async function measure(work: () => Promise<unknown>): Promise<number> {
      // A step that is pending would move the end of each measured turn into the middle of a real one.
      await settle()
      Object.assign(cost, { isOn: true, rows: 0 })
      const done = work().finally(() => Object.assign(cost, { isOn: false }))
      for (let last = performance.now(); cost.isOn; last = performance.now()) {
        await nextTurn()
        cost.longestMs = Math.max(cost.longestMs, performance.now() - last)
      }
      await done
      return cost.longestMs
    }
    return { db, cost, measure }
  }

  it('has few of the live queries that wake, and calls do not wait for the rest', async () => {
    const { db, cost, measure } = costly(1)
    const viewers = upTo(200).map(() => db.watch(({ rows }) => rows.list()))
    await Promise.all(viewers.map((viewer) => viewer.next()))
    let shownBeforeCall = 0
    const longestMs = await measure(async () => {
      const shown = viewers.map((viewer) => viewer.next())
      await db.write(({ rows }) => rows.set(0, 0))
      await shown[0]
      await db.write(({ others }) => others.get('').then(() => others.set('', 0)))
      await db.read(({ others }) => others.get(''))
      shownBeforeCall = cost.rows
      await Promise.all(shown)
    })
    expect(longestMs).toBeLessThan(20)
    expect(shownBeforeCall).toBeLessThan(100)
  })

  it.each(['read', 'write'] as const)('has few of the calls that %s together', async (call) => {
    const { db, measure } = costly(1)
    await db.write(({ rows }) => rows.set(0, 0))
    const calls = () => Promise.all(upTo(100).map(() => db[call](({ rows }) => rows.get(0))))
    expect(await measure(calls)).toBeLessThan(call === 'read' ? 10 : 25)
  })

  it('has a part of a long list', { tags: 'slow' }, async () => {
    const { db, measure } = costly(0.01)
    const fill = (n: number) =>
      db.write(({ rows }) => upTo(100).map((i) => rows.set(100 * n + i, 0)))
    await Promise.all(upTo(20).map(fill))
    expect(await measure(() => db.read(({ rows }) => rows.list()))).toBeLessThan(11)
  })
})

it('reads a very long list in several answers', { tags: 'slow' }, async () => {
  const store = new SharedStore()
  const db = store.open(layout)
  const keys = upTo(10_000)
  const fill = (n: number) => db.write(({ rows }) => upTo(100).map((i) => rows.set(100 * n + i, 0)))
  await Promise.all(upTo(100).map(fill))
  let most = 0
  store.onRequest = (execute) => {
    const answer = execute()
    for (const { response } of answer.responses)
      if (response?.$case === 'responseRange') most = Math.max(most, response.value.kvs.length)
    return answer
  }
  const list = async (options = {}) =>
    (await db.read(({ rows }) => rows.list(options))).map(([key]) => key)
  expect(await list()).toEqual(keys)
  expect(await list({ reverse: true, limit: 5_001 })).toEqual(keys.slice(4_999).reverse())
  expect(most).toBe(5_000)
})
