import { AsyncLocalStorage } from 'node:async_hooks'
import { describe, expect, it } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import { KV_ERRORS } from '../../../src/machine/kv/errors.js'
import { Database } from '../../../src/tables/database.js'
import { type Tx, table, type View } from '../../../src/tables/index.js'
import { MemorySource } from '../../../src/tables/store/memory-source.js'
import { tablesContract, upTo } from '../../support/tables-contract.js'
import { deferred, SharedStore } from './support.js'

const layout = { rows: table<number, number>(), secrets: table<number, number>() }
type Change = (tx: Tx<typeof layout>) => unknown
const increment: Change = async ({ rows }) => rows.set(0, ((await rows.get(0)) ?? 0) + 1)
const counter = ({ rows }: View<typeof layout>) => rows.get(0)
const LOST = new ClientError('Indeterminate', 'the connection was reset')

function twoInstances() {
  const store = new SharedStore()
  return { store, db: store.open(layout), other: store.open(layout) }
}

describe('tables in memory', () => {
  const source = new MemorySource()
  tablesContract((layout, options) => new Database(source, layout, options, Date.now))
})

describe('a write of another instance between read and commit', () => {
  const many: Change = ({ rows }) => Promise.all(upTo(200).map((n) => rows.get(n)))
  const descending: Change = ({ rows }) => Promise.all(upTo(200).map((n) => rows.get(199 - n)))
  const last: Change = ({ rows }) => rows.list({ limit: 1, reverse: true })
  it.each<[string, Change, Change, number]>([
    ['changes a row', ({ rows }) => rows.get(2), ({ rows }) => rows.set(2, 1), 2],
    ['adds an absent row', ({ rows }) => rows.get(3), ({ rows }) => rows.set(3, 1), 2],
    ['deletes a row', ({ rows }) => rows.get(2), ({ rows }) => rows.delete(2), 2],
    ['adds to a list', ({ rows }) => rows.list(), ({ rows }) => rows.set(9, 1), 2],
    ['deletes from a list', ({ rows }) => rows.list(), ({ rows }) => rows.delete(4), 2],
    ['changes the end of a page', (tx) => tx.rows.list({ limit: 1 }), (tx) => tx.rows.set(2, 1), 2],
    ['changes the end of a reverse page', last, ({ rows }) => rows.set(4, 1), 2],
    ['adds one of many rows', many, ({ rows }) => rows.set(199, 1), 2],
    ['changes the first of many rows that descend', descending, ({ rows }) => rows.set(199, 1), 2],
    ['deletes one of many rows', many, ({ rows }) => rows.delete(2), 2],
    ['changes another row', ({ rows }) => rows.get(2), ({ rows }) => rows.set(4, 1), 1],
    ['adds beyond a page', ({ rows }) => rows.list({ limit: 1 }), ({ rows }) => rows.set(3, 1), 1],
    ['adds beyond a reverse page', last, ({ rows }) => rows.set(3, 1), 1],
  ])('%s', async (_name, read, interfere, expectedRuns) => {
    const { store, db, other } = twoInstances()
    await db.write(({ rows }) => [rows.set(2, 0), rows.set(4, 0)])
    store.commitHooks.push((execute) => other.write(interfere).then(execute))
    let runs = 0
    await db.write(async (tx) => {
      await read(tx)
      tx.secrets.set(0, ++runs)
    })
    expect(runs).toBe(expectedRuns)
  })
})

describe('a group', () => {
  it('commits a hundred writes of one row in one Txn', async () => {
    const { store, db } = twoInstances()
    await Promise.all(upTo(100).map(() => db.write(increment)))
    expect([await db.read(counter), store.commits]).toEqual([100, 1])
  })

  it('runs each function in the context of its caller', async () => {
    const { db } = twoInstances()
    const tenant = new AsyncLocalStorage<number>()
    const write = () => db.write((tx) => counter(tx).then(() => tenant.getStore()))
    expect(await Promise.all(upTo(3).map((n) => tenant.run(n, write)))).toEqual(upTo(3))
    tenant.disable()
  })

  it('is cut before the limits of a Txn', async () => {
    const { db } = twoInstances()
    const fill = (n: number) => db.write((tx) => upTo(50).map((i) => tx.rows.set(50 * n + i, 0)))
    await Promise.all(upTo(9).map(fill))
    expect(await db.read(({ rows }) => rows.list())).toHaveLength(450)
  })

  it('withholds an exception that rests on a write which does not commit', async () => {
    const { store, db, other } = twoInstances()
    store.commitHooks.push((execute) => other.write(increment).then(execute))
    const first = db.write(increment)
    const second = db.write(async (tx) => Promise.reject(await counter(tx)))
    await expect(second).rejects.toBe(2)
    await first
  })

  it.each<[string, Change]>([
    ['read', ({ secrets }) => secrets.get(1)],
    ['write', ({ secrets }) => secrets.set(1, 1)],
  ])('fails only the call whose %s is refused', async (_name, forbidden) => {
    const { store, db } = twoInstances()
    store.onRequest = (execute, request) => {
      if (!JSON.stringify(request).includes([...Buffer.from('secrets')].join())) return execute()
      throw new ClientError('NotPermitted', 'etcdserver: permission denied')
    }
    const results = await Promise.allSettled(
      [increment, forbidden, increment].map((f) => db.write(f)),
    )
    expect(results[1]).toMatchObject({ reason: { kind: 'Refused' } })
    expect(await db.read(counter)).toBe(2)
  })

  it('passes the ticket of a process that has ended', async () => {
    const { store, db } = twoInstances()
    await store.set('~turns/ended', 'urgent')
    await db.write(increment)
    await db.write(increment)
    await expect.poll(() => store.dump('~turns/')).toEqual({})
  })
})

describe('a commit without an answer', () => {
  it('counts once if it was executed', async () => {
    const { store, db } = twoInstances()
    store.commitHooks.push((execute) => execute() && Promise.reject(LOST))
    await db.write(increment)
    expect(await db.read(counter)).toBe(1)
  })

  it('has no effect when it arrives after its copy has failed', async () => {
    const { store, db, other } = twoInstances()
    let late = () => {}
    store.commitHooks.push(async (execute) => {
      late = execute
      await other.write(increment)
      throw LOST
    })
    await db.write(async ({ rows }) => (await rows.get(0)) ?? rows.set(0, 7))
    // Its comparison holds again.
    await other.write(({ rows }) => rows.delete(0))
    late()
    expect(await db.read(counter)).toBe(undefined)
  })

  it('is indeterminate when the caller gives up, and is not mistaken for the next', async () => {
    const { store, db } = twoInstances()
    const stop = new AbortController()
    store.commitHooks.push((execute) => {
      execute()
      stop.abort()
      throw LOST
    })
    await expect(db.write(increment, stop)).rejects.toMatchObject({ kind: 'Indeterminate' })
    await db.write(increment)
    expect(await db.read(counter)).toBe(2)
  })
})

describe('a call', () => {
  it('changes nothing if it is aborted before its commit', async () => {
    const { db } = twoInstances()
    const stop = new AbortController()
    const aborted = db.write(async (tx) => [await increment(tx), stop.abort('gone')], stop)
    await Promise.all([expect(aborted).rejects.toBe('gone'), db.write(increment)])
    expect(await db.read(counter)).toBe(1)
  })

  it('waits through an outage, which its function cannot catch', async () => {
    const { store, db } = twoInstances()
    await db.write(increment)
    store.onRequest = () => Promise.reject(new ClientError('NoLeader', 'no leader'))
    const patient = db.write((tx) => counter(tx).catch(() => 'caught'))
    await expect(db.read(counter, { timeoutMs: 30 })).rejects.toMatchObject({ kind: 'Unavailable' })
    store.onRequest = (execute) => execute()
    expect(await patient).toBe(1)
  })

  it('reads at one revision', async () => {
    const { store, db, other } = twoInstances()
    const read = db.read(async ({ rows }) => {
      await rows.get(1)
      store.onRequest = (execute) => {
        store.onRequest = (next) => next()
        return other.write(increment).then(execute)
      }
      return rows.get(0)
    })
    expect(await read).toBe(undefined)
    await expect.poll(() => db.read(counter)).toBe(1)
  })

  it('is refused by a full store', async () => {
    const { store, db } = twoInstances()
    const full = new ClientError('Overloaded', KV_ERRORS.noSpace.message)
    store.commitHooks.push(() => Promise.reject(full))
    await expect(db.write(increment)).rejects.toMatchObject({ kind: 'Refused', cause: full })
  })

  it('commits after the receipt was removed, as by a restore', async () => {
    const { store, db } = twoInstances()
    await db.write(increment)
    for (const path in await store.dump('~writers/')) await store.set(path, undefined)
    await db.write(increment)
    expect(await db.read(counter)).toBe(2)
  })

  it('is awaited by close, and rejected after it', async () => {
    const { store, db, other } = twoInstances()
    const held = deferred()
    store.commitHooks.push((execute) => held.promise.then(execute))
    void db.write(increment)
    setTimeout(held.resolve, 20)
    await db.close()
    expect(await other.read(counter)).toBe(1)
    await expect(db.write(increment)).rejects.toMatchObject({ kind: 'Closed' })
  })
})
