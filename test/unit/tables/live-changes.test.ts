/** A change reaches each live query that has read it, and no other. */
import fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { TransactionRun } from '../../../src/tables/commit/run.js'
import { contains } from '../../../src/tables/format/paths.js'
import { indexed, table, type View } from '../../../src/tables/index.js'
import { Listeners, type WatchedKeys } from '../../../src/tables/store/listeners.js'
import { SharedStore, settle, stopTime } from './support.js'

type Row = { n: number }
const layout = { a: indexed(table<Row, number>(), { n: { on: ['n'] } }), b: table<Row, number>() }
type Query = (view: View<typeof layout>) => Promise<unknown>

const QUERIES: readonly ((n: number) => Query)[] = [
  (n) =>
    ({ a }) =>
      a.get(n),
  (n) =>
    ({ a }) =>
      a.list({ gte: n, limit: 2 }),
  (n) =>
    ({ b }) =>
      b.list({ lte: n, limit: 1, reverse: true }),
  (n) =>
    ({ b }) =>
      b.count({ gt: n }),
  (n) =>
    ({ a }) =>
      a.by.n.list({ equals: n }),
  // What these read depends on what they have read.
  (n) =>
    async ({ b }) =>
      b.get((await b.get(n))?.n ?? 0),
  (n) =>
    async ({ a, b }) =>
      (await a.get(n)) && b.list({ gte: n }),
]

async function follow(results: AsyncIterable<unknown>, shown: unknown[]): Promise<void> {
  for await (const result of results) shown.push(result)
}

it('leaves no live query with an old result, whenever the changes come', {
  tags: 'slow',
}, async () => {
  stopTime()
  const small = fc.nat(3)
  const change = fc.tuple(fc.constantFrom('a', 'b'), small, fc.option(small, { freq: 3 }))
  const round = fc.record({
    changes: fc.array(change, { minLength: 1, maxLength: 4 }),
    renewed: fc.nat(4 * QUERIES.length - 1),
  })
  const property = fc.asyncProperty(
    fc.array(round, { minLength: 4, maxLength: 8 }),
    async (rounds) => {
      const store = new SharedStore()
      const [db, writer] = [store.open(layout), store.open(layout)]
      await db.read(({ a }) => a.by.n.count())
      const open = (query: Query) => {
        const viewer = { query, shown: [], stop: new AbortController() }
        void follow(db.watch(query, { signal: viewer.stop.signal }), viewer.shown)
        return viewer
      }
      let viewers = QUERIES.flatMap((queryOf) => [0, 1, 2, 3].map((n) => open(queryOf(n))))
      // Answers at a known revision are slow, so the next change comes while some queries run.
      store.onRequest = async (execute, { success: [first] }) => {
        const response = execute()
        if (first?.request?.$case === 'requestRange' && first.request.value.revision > 0)
          await settle()
        return response
      }
      for (const { changes, renewed } of rounds) {
        viewers[renewed]?.stop.abort()
        viewers = viewers.map((viewer, at) => (at === renewed ? open(viewer.query) : viewer))
        for (const [name, key, n] of changes)
          await writer.write((tx) => (n === null ? tx[name].delete(key) : tx[name].set(key, { n })))
        const expected = await writer.read((view) =>
          Promise.all(viewers.map(({ query }) => query(view))),
        )
        for (let requests = 0; requests < store.requests;) {
          requests = store.requests
          await settle().then(settle)
        }
        expect(viewers.map(({ shown }) => shown.at(-1))).toEqual(expected)
      }
      await Promise.all([db.close(), writer.close()])
    },
  )
  await fc.assert(property, { seed: 1, numRuns: 30, endOnFailure: true })
})

it('shows a change only to the live queries that have read it', async () => {
  stopTime()
  const db = new SharedStore().open({ b: layout.b })
  const shown: unknown[] = []
  for (let n = 0; n < 20; n++) {
    void follow(
      db.watch(({ b }) => b.get(n)),
      shown,
    )
    void follow(
      db.watch(({ b }) => b.count({ gte: n, lte: n })),
      shown,
    )
  }
  await settle()
  const hasRead = vi.spyOn(TransactionRun.prototype, 'hasRead')
  onTestFinished(() => hasRead.mockRestore())
  await db.write(({ b }) => b.set(7, { n: 7 })).then(settle)
  expect(new Set(shown.slice(40))).toEqual(new Set([{ n: 7 }, 1]))
  expect(hasRead).toHaveBeenCalledTimes(2)
})

it('finds the listeners that a search of all would find', () => {
  const paths = [...'abcdef']
  const path = fc.constantFrom(...paths)
  const parts = fc.array(fc.oneof(path, fc.record({ from: path, to: path })), { maxLength: 4 })
  const step = fc.tuple(fc.nat(5), fc.option(fc.option(parts), { nil: undefined }))
  const has = (interest: WatchedKeys, one: string) =>
    interest?.some((part) => (typeof part === 'string' ? part === one : contains(part, one))) ??
    true
  const property = fc.property(fc.array(step, { minLength: 20 }), (steps) => {
    const [listeners, model] = [new Listeners<number>(), new Map<number, WatchedKeys>()]
    for (const [id, interest] of steps)
      for (const all of [listeners, model]) {
        if (interest === undefined) all.delete(id)
        else all.set(id, interest)
      }
    expect(new Set(listeners.of(null))).toEqual(new Set(model.keys()))
    for (const one of paths) {
      const expected = [...model].filter(([, interest]) => has(interest, one)).map(([id]) => id)
      expect(new Set(listeners.of(one))).toEqual(new Set(expected))
    }
  })
  fc.assert(property, { seed: 1 })
})
