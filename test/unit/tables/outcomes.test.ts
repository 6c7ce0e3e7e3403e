/** What a call says when the store fails it: above all, whether it may have committed. */
import { describe, expect, it } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import { KV_ERRORS } from '../../../src/machine/kv/errors.js'
import { mayBypassNoSpace } from '../../../src/machine/kv/reserve.js'
import { queue, type TablesError, type Tx, table } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, isCommit, pass, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<number | string>(), jobs: queue<string>() }
const OUTAGE = new ClientError('NoLeader', 'no leader')
const LOST = new ClientError('Indeterminate', 'the answer was lost')
const DENIED = new ClientError('NotPermitted', 'permission denied')
const FULL = new ClientError('Overloaded', KV_ERRORS.noSpace.message)
const LEASE_ENDED = new ClientError('InvalidRequest', KV_ERRORS.leaseNotFound.message)
const failure = (call: Promise<unknown>) =>
  call.catch((error) => error) as Promise<TablesError | undefined>
const increment = async ({ rows }: Tx<typeof layout>) =>
  rows.set('n', Number((await rows.get('n')) ?? 0) + 1)

async function instance() {
  stopTime()
  const store = new SharedStore()
  const db = store.open(layout)
  await db.write(({ rows }) => rows.set('n', 0))
  return { store, db }
}

describe('an outage', () => {
  it('delays reads and writes, and is not reported', async () => {
    const { store, db } = await instance()
    store.onRequest = () => Promise.reject(OUTAGE)
    db.work('jobs', () => {})
    const calls = Promise.all([db.read(({ rows }) => rows.get('m')), db.write(increment)])
    const before = store.requests
    await pass(3_000, 500)
    expect(store.requests - before).toBeLessThan(50)
    store.onRequest = (execute) => execute()
    await pass(1_000, 500)
    expect([await calls, store.errors]).toEqual([[undefined, undefined], []])
  })

  it.each(['read', 'write'] as const)('is named by a %s that it outlasts', async (call) => {
    const { store, db } = await instance()
    store.onRequest = () => Promise.reject(OUTAGE)
    const error = failure(db[call](({ rows }) => rows.get('n'), { timeoutMs: 1_000 }))
    await pass(1_000, 250)
    const message = 'no result within 1000 ms: no leader'
    expect(await error).toMatchObject({ kind: 'Unavailable', message })
  })

  it.each([
    ['is refused', () => Promise.reject(OUTAGE)],
    ['conflicts', null],
  ])('has no effect on a write whose last commit %s before', async (_name, refuse) => {
    const { store, db } = await instance()
    store.commitHooks.push(async (execute) => {
      await store.set('rows/n', '{"row":5}')
      store.onRequest = () => Promise.reject(OUTAGE)
      return refuse?.() ?? execute()
    })
    const error = failure(db.write(increment, { timeoutMs: 1_000 }))
    await pass(1_000, 250)
    expect(await error).toMatchObject({ kind: 'Unavailable', mayHaveEffect: false })
  })
})

it('does not repeat a group whose outcome can no longer be learned', async () => {
  const { store, db } = await instance()
  store.commitHooks.push(
    (execute) => Promise.reject(execute() && LOST),
    () => Promise.reject(LEASE_ENDED),
  )
  const errors = Promise.all(upTo(3).map(() => failure(db.write(increment))))
  await pass(2_000, 250)
  expect((await errors).map((error) => error?.kind)).toEqual(upTo(3).map(() => 'Indeterminate'))
  expect(await store.dump('rows/')).toEqual({ 'rows/n': '{"row":3}' })
})

it('fails only the write of a group that lacks a permission', async () => {
  const { store, db } = await instance()
  const secret = Buffer.from('/tables/rows/secret').join()
  const keysOf = (request: object) =>
    JSON.stringify(request, (_name, value) => (value?.type === 'Buffer' ? value.data : value))
  store.onRequest = (execute, request) =>
    keysOf(request).includes(secret) ? Promise.reject(DENIED) : execute()
  const calls = ['a', 'secret', 'b'].map((key) => failure(db.write(({ rows }) => rows.set(key, 1))))
  expect((await Promise.all(calls)).map((error) => error?.kind)).toEqual([
    undefined,
    'Refused',
    undefined,
  ])
})

it('refuses a write that deletes a little and adds much while the store is full', async () => {
  const { store, db } = await instance()
  store.onRequest = (execute, request) =>
    !isCommit(request) || mayBypassNoSpace({ type: 'Txn', request })
      ? execute()
      : Promise.reject(FULL)
  const swap = db.write(({ rows }) => [rows.delete('n'), rows.set('m', 'x'.repeat(1_000))])
  await expect(swap).rejects.toMatchObject({ kind: 'Refused' })
})

describe('a read that meets an overdue row', () => {
  async function overdue(error: ClientError) {
    const { store, db } = await instance()
    await store.set('rows/old', `{"expires":"${new Date(0).toISOString()}","row":1}`)
    store.onRequest = (execute, request) => (isCommit(request) ? Promise.reject(error) : execute())
    const read = ({ rows }: Pick<Tx<typeof layout>, 'rows'>) => rows.get('old')
    return { store, result: failure(db.read(read as never, { timeoutMs: 60_000 })) }
  }

  it('waits through an outage of its deletion', async () => {
    const { store, result } = await overdue(OUTAGE)
    await pass(20_000, 2_000)
    store.onRequest = (execute) => execute()
    await pass(2_000, 500)
    expect(await result).toBeUndefined()
  })

  it('names the permission that the deletion lacks', async () => {
    const { result } = await overdue(DENIED)
    expect((await result)?.message).toMatch(/has expired, and cannot be deleted: permission denied/)
  })
})

it('refuses the write after 10,000 that wait', { tags: 'slow' }, async () => {
  const { db } = await instance()
  const stop = new AbortController()
  const waiting = upTo(10_000).map(() => failure(db.write(increment, stop)))
  const refused = failure(db.write(increment))
  stop.abort()
  expect((await refused)?.message).toMatch('10000 writes are waiting')
  await Promise.all(waiting)
})

it('closes only after the last open call', async () => {
  const { store, db } = await instance()
  const answered = deferred()
  store.commitHooks.push((execute) => answered.promise.then(execute))
  const ended: string[] = []
  const write = db.write(increment).then(() => ended.push('write'))
  await settle()
  const held = deferred()
  store.onRequest = (execute) => held.promise.then(execute)
  const read = db.read(({ rows }) => rows.get('n'))
  const closed = db.close().then(() => ended.push('close'))
  await settle()
  held.resolve()
  await read
  await settle()
  answered.resolve()
  await Promise.all([write, closed])
  expect(ended).toEqual(['write', 'close'])
})

it('lets any member answer a stale read, and only such a read', async () => {
  const { store, db } = await instance()
  await settle()
  const asked: unknown[] = []
  store.onRequest = (execute, { success }) => {
    asked.push(Object(success[0]?.request?.value).serializable)
    return execute()
  }
  await db.read(({ rows }) => rows.get('n'), { consistency: 'stale' })
  await db.read(({ rows }) => rows.get('n'))
  expect(asked).toEqual([true, false])
})

it('does not say that a list of the crons may have committed', async () => {
  const { store, db } = await instance()
  store.onRequest = (execute, request) => (isCommit(request) ? Promise.reject(LOST) : execute())
  db.cron('digest', '0 8 * * *', () => {})
  const error = failure(db.crons({ timeoutMs: 1_000 }))
  await pass(1_000, 250)
  expect(await error).toMatchObject({ kind: 'Unavailable', mayHaveEffect: false })
})
