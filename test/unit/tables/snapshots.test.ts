/** A function sees one revision, and commits only if all that it has read is unchanged. */
import { expect, it } from 'vitest'
import { ClientError, Txn } from '../../../src/client/index.js'
import type { TxnRequest } from '../../../src/gen/etcd/api/etcdserverpb/rpc.js'
import { KV_ERRORS } from '../../../src/machine/kv/errors.js'
import { type Tx, table } from '../../../src/tables/index.js'
import { nextTurn } from '../../../src/tables/store/waiting.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, isCommit, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<number>(), sums: table<number>() }
type Rows = Pick<Tx<typeof layout>['rows'], 'get'>
const keyOf = (n: number) => `k${1_000 + n}`
const firstRangeOf = ({ success }: TxnRequest) => Object(success[0]?.request?.value)
const inTwoSteps = async ({ rows }: { rows: Rows }) => [await rows.get('a'), await rows.get('b')]

async function instance() {
  stopTime()
  const store = new SharedStore()
  const db = store.open(layout)
  await db.write(({ rows }) => ['a', 'b'].map((key) => rows.set(key, 1)))
  await settle()
  return { store, db }
}

it('has one revision for reads that take several requests', async () => {
  const { store, db } = await instance()
  const [first, last] = [keyOf(0), keyOf(299)]
  const other = store.open(layout)
  await settle()
  store.onRequest = (execute) => {
    const write = other.write(({ rows }) => [first, last].map((key) => rows.set(key, 1)))
    store.onRequest = (next, request) =>
      firstRangeOf(request).key?.toString().includes('rows/k') ? write.then(next) : next()
    return execute()
  }
  const all = await db.read(({ rows }) => Promise.all(upTo(300).map((n) => rows.get(keyOf(n)))))
  expect([all[0], all[299]]).toEqual([undefined, undefined])
})

it.each([
  ['lowest', 0],
  ['highest', 199],
])('notices a change of the %s of 200 rows that it has read', async (_name, changed) => {
  const { store, db } = await instance()
  store.commitHooks.push((execute) =>
    store.set(`rows/${keyOf(changed)}`, '{"row":1}').then(execute),
  )
  const seen = await db.write(async ({ rows, sums }) => {
    const values = await Promise.all(upTo(200).map((n) => rows.get(keyOf((n + 100) % 200))))
    sums.set('all', values.filter(Boolean).length)
    return values.filter(Boolean).length
  })
  expect(seen).toBe(1)
})

it('asks the leader for a revision that its member does not have yet', async () => {
  const { store, db } = await instance()
  const behind = new ClientError('InvalidRequest', KV_ERRORS.futureRevision.message)
  store.onRequest = (execute, request) =>
    firstRangeOf(request).serializable ? Promise.reject(behind) : execute()
  expect(await db.read(inTwoSteps)).toEqual([1, 1])
})

it('does not take the answer of a member that is behind for a restore', async () => {
  const { store, db } = await instance()
  const signals: AbortSignal[] = []
  const watch = store.watch.bind(store)
  store.watch = (key, options) => {
    signals.push(options.signal)
    return watch(key, options)
  }
  await db.watch(({ rows }) => rows.get('a')).next()
  store.onRequest = (execute) => {
    const answer = execute()
    return { ...answer, header: { ...Object(answer.header), revision: 2 } }
  }
  await db.read(({ rows }) => rows.get('a'), { consistency: 'stale' })
  expect(signals.map(({ aborted }) => aborted)).toEqual([false])
})

it('stops a function whose caller has given up', async () => {
  const { store, db } = await instance()
  const [held, stop] = [deferred(), new AbortController()]
  store.onRequest = (execute) => held.promise.then(execute)
  let hasGoneOn = false
  const read = db.read(async ({ rows }) => {
    await rows.get('a')
    hasGoneOn = true
  }, stop)
  await settle()
  stop.abort()
  await expect(read).rejects.toThrow('aborted')
  held.resolve()
  await settle()
  expect(hasGoneOn).toBe(false)
})

it('lets a function read what it has written', async () => {
  const { db } = await instance()
  const seen = await db.write(({ rows }) => {
    rows.set('a', 2)
    rows.delete('b')
    return inTwoSteps({ rows })
  })
  expect(seen).toEqual([2, undefined])
})

it('commits nothing for the deletion of a row that is absent', async () => {
  const { store, db } = await instance()
  const before = store.commits
  await db.write(({ rows }) => rows.delete('absent'))
  expect(store.commits).toBe(before)
})

it('gives a process far from the store its turn on a row that a near one keeps changing', async () => {
  const { store, db: near } = await instance()
  const link = new SharedStore()
  Object.assign(link, { watch: store.watch.bind(store), grant: store.grant.bind(store) })
  link.txn = () =>
    new Txn(async (request) => {
      for (const _ of upTo(isCommit(request) ? 20 : 1)) await nextTurn()
      return store.execute(request)
    })
  const increment = async ({ rows }: Tx<typeof layout>) =>
    rows.set('a', ((await rows.get('a')) ?? 0) + 1)
  let [commits, isWaiting] = [0, true]
  const far = link.open(layout).write(increment)
  void far.then(() => {
    isWaiting = false
  })
  while (isWaiting && commits++ < 100) await near.write(increment)
  expect(isWaiting).toBe(false)
})
