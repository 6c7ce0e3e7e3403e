/** When a live query yields, and when it ends. */
import { describe, expect, it } from 'vitest'
import { ClientError } from '../../../src/client/index.js'
import { table, type View } from '../../../src/tables/index.js'
import { deferred, pass, SharedStore, settle, stopTime } from './support.js'

const layout = { rows: table<number>() }
type Query = (view: View<typeof layout>) => unknown
const ofA: Query = ({ rows }) => rows.get('a')

function instance() {
  stopTime()
  const store = new SharedStore()
  const db = store.open(layout)
  const set = (key: string, n: number) => db.write(({ rows }) => rows.set(key, n)).then(settle)
  /** Returns what it has yielded, and then its error. */
  async function follow(query: Query, options = {}): Promise<unknown[]> {
    const shown: unknown[] = []
    const loop = async () => {
      for await (const value of db.watch(query, options)) shown.push(value)
    }
    loop().catch((error) => shown.push(error))
    await settle()
    return shown
  }
  return { store, db, set, follow }
}

it('goes on when another one on the same table ends', async () => {
  const { set, follow } = instance()
  const stop = new AbortController()
  const shown = await follow(ofA)
  await follow(ofA, stop)
  stop.abort()
  await set('a', 1)
  expect(shown).toEqual([undefined, 1])
})

it('shares the watch of its table with others', async () => {
  const { store, follow } = instance()
  await follow(ofA)
  const watch = store.watch.bind(store)
  let watches = 0
  store.watch = (...request) => {
    watches++
    return watch(...request)
  }
  await follow(ofA)
  expect(watches).toBe(0)
})

it('yields nothing if what it reads is as before', async () => {
  const { db, set, follow } = instance()
  const results = db.watch(ofA)
  await results.next()
  await set('a', 1)
  await db.write(({ rows }) => rows.delete('a'))
  const next = results.next()
  await follow(ofA)
  await set('a', 2)
  expect((await next).value).toBe(2)
})

it('yields when its list has lost its last row', async () => {
  const { db, set, follow } = instance()
  await set('a', 1)
  await set('b', 2)
  const shown = await follow(async ({ rows }) => (await rows.list()).length)
  await db.write(({ rows }) => rows.delete('b')).then(settle)
  expect(shown).toEqual([2, 1])
})

it('misses no change among thousands that come while it runs', { tags: 'slow' }, async () => {
  const { store, set, follow } = instance()
  const shown = await follow(ofA)
  const held = deferred()
  await store.set('rows/a', '{"row":1}')
  store.onRequest = (execute) => {
    store.onRequest = (next) => next()
    const answer = execute()
    return held.promise.then(() => answer)
  }
  await settle()
  for (let n = 0; n < 1_100; n++) await store.set('rows/other', `{"row":${n}}`)
  await set('a', 2)
  held.resolve()
  await settle()
  expect(shown).toEqual([undefined, 1, 2])
})

describe('ends', () => {
  it('at once with an aborted signal, or on closed tables', async () => {
    const { db } = instance()
    expect((await db.watch(ofA, { signal: AbortSignal.abort() }).next()).done).toBe(true)
    await db.close()
    expect((await db.watch(ofA).next()).done).toBe(true)
  })

  it('without an error if it is stopped while it reads', async () => {
    const { store, follow } = instance()
    store.onRequest = () => new Promise(() => {})
    const stop = new AbortController()
    const shown = await follow(ofA, stop)
    stop.abort()
    await settle()
    expect(shown).toEqual([])
  })

  it.each([
    ['Closed', new ClientError('Closed', 'the client is closed'), () => {}],
    [
      'Refused',
      new ClientError('NotPermitted', 'permission denied'),
      () => Promise.reject(new Error()),
    ],
  ])('with the error %s that has ended its watch', async (kind, error, end) => {
    const { store, follow } = instance()
    const ended = deferred()
    store.watch = () => ({
      created: Promise.resolve(1),
      // biome-ignore lint/correctness/useYield: it ends without an event
      async *[Symbol.asyncIterator]() {
        await ended.promise.then(end)
        return undefined
      },
    })
    const shown = await follow(ofA)
    store.watch = () => ({ created: new Promise(() => {}) }) as never
    store.onRequest = () => Promise.reject(error)
    ended.resolve()
    await pass(100)
    expect(shown).toEqual([undefined, expect.objectContaining({ kind })])
  })
})

describe('that is shared', () => {
  function counted() {
    const query: Query & { runs: number } = Object.assign(
      (view: View<typeof layout>) => {
        query.runs++
        return ofA(view)
      },
      { runs: 0 },
    )
    return query
  }

  it('runs once for a change, however many viewers it has', async () => {
    const { set, follow } = instance()
    const query = counted()
    const viewers = await Promise.all([1, 2, 3].map(() => follow(query, { share: 'a' })))
    const other = await follow(({ rows }) => rows.get('b'), { share: 'b' })
    query.runs = 0
    await set('a', 1)
    expect([...viewers, other]).toEqual([
      [undefined, 1],
      [undefined, 1],
      [undefined, 1],
      [undefined],
    ])
    expect(query.runs).toBe(1)
  })

  it('shows a new viewer all that was committed before, and the others nothing twice', async () => {
    const { store, set, follow } = instance()
    store.watch = () => ({ created: new Promise(() => {}) }) as never
    const first = await follow(ofA, { share: 'a' })
    await set('a', 1)
    expect(await follow(ofA, { share: 'a' })).toEqual([1])
    expect(await follow(ofA, { share: 'a' })).toEqual([1])
    expect(first).toEqual([undefined, 1])
  })

  it('shows a viewer that comes during a run no result of that run', async () => {
    const { store, follow } = instance()
    await settle()
    const held = deferred()
    store.onRequest = (execute) => {
      store.onRequest = (next) => next()
      const answer = execute()
      return held.promise.then(() => answer)
    }
    const first = await follow(ofA, { share: 'a' })
    await store.set('rows/a', '{"row":1}')
    const second = await follow(ofA, { share: 'a' })
    held.resolve()
    await settle()
    expect([first, second]).toEqual([[undefined, 1], [1]])
  })

  it('waits for no slow viewer, which then gets the newest', async () => {
    const { db, set, follow } = instance()
    const slow = db.watch(ofA, { share: 'a' })
    await slow.next()
    const quick = await follow(ofA, { share: 'a' })
    for (const n of [1, 2, 3]) await set('a', n)
    expect([quick, (await slow.next()).value]).toEqual([[undefined, 1, 2, 3], 3])
  })

  it('gives a slow viewer what the others have, while a new one waits through an outage', async () => {
    const { store, db, set, follow } = instance()
    const slow = db.watch(ofA, { share: 'a' })
    await slow.next()
    await follow(ofA, { share: 'a' })
    await set('a', 1)
    store.onRequest = () => new Promise(() => {})
    expect(await follow(ofA, { share: 'a' })).toEqual([])
    expect(await Promise.race([slow.next(), settle()])).toEqual({ done: false, value: 1 })
  })

  it('outlives its first viewer, and ends with its last', async () => {
    const { set, follow } = instance()
    const [first, second, query] = [new AbortController(), new AbortController(), counted()]
    await follow(query, { share: 'a', signal: first.signal })
    const shown = await follow(ofA, { share: 'a', signal: second.signal })
    first.abort()
    await set('a', 1)
    second.abort()
    query.runs = 0
    await set('a', 2)
    expect([shown, query.runs]).toEqual([[undefined, 1], 0])
    expect(await follow(() => 'another', { share: 'a' })).toEqual(['another'])
  })

  it('gives its error to each viewer, and begins anew for the next', async () => {
    const { db, set, follow } = instance()
    const error = new Error('odd')
    const query: Query = ({ rows }) =>
      rows.get('a').then((a) => (a === 1 ? Promise.reject(error) : a))
    const slow = db.watch(query, { share: 'a' })
    await slow.next()
    const quick = await follow(query, { share: 'a' })
    await set('a', 1)
    await set('a', 2)
    const later = await follow(query, { share: 'a' })
    await expect(slow.next()).rejects.toBe(error)
    await set('a', 3)
    expect([quick, later]).toEqual([
      [undefined, error],
      [2, 3],
    ])
  })

  it('ends all viewers when the tables close', async () => {
    const { db } = instance()
    const viewers = [1, 2].map(() => db.watch(ofA, { share: 'a' }))
    await Promise.all(viewers.map((one) => one.next()))
    const nexts = Promise.all(viewers.map((one) => one.next()))
    await db.close()
    expect((await nexts).map(({ done }) => done)).toEqual([true, true])
  })

  it.each([true, '', 1, null])('refuses %j as its name', async (share) => {
    const { follow } = instance()
    expect(await follow(ofA, { share })).toMatchObject([{ kind: 'Invalid' }])
  })
})
