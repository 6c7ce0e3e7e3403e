/** A query returns only the rows that were asked for, or says why it cannot. */
import { expect, it } from 'vitest'
import { z } from 'zod'
import { indexed, queue, table, testTables } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { SharedStore, warnings } from './support.js'

const Note = z.object({ owner: z.string(), n: z.number(), tag: z.string().optional() })
const layout = {
  notes: indexed(table<z.output<typeof Note>, [string, number]>(Note), {
    owner: { on: ['owner', 'n'] },
  }),
  plain: table(),
  jobs: queue(),
}

async function filled() {
  const db = testTables(layout)
  await db.write(({ notes, plain }) => {
    for (const owner of ['', 'ad', 'ada', 'adam'])
      for (const n of [0, 1]) notes.set([owner, n], { owner, n })
    plain.set('k', { color: 'red' })
  })
  const counts = (query: never) => [
    db.read(async ({ notes }) => (await notes.list(query)).length),
    db.read(async ({ notes }) => (await notes.by.owner.list(query)).length),
    db.read(async ({ notes }) => (await notes.by.owner.page(query)).rows.length),
    db.read(({ notes }) => notes.count(query)),
    db.read(({ notes }) => notes.by.owner.count(query)),
    (async () => {
      let count = 0
      for await (const _ of db.each('notes', query)) count++
      return count
    })(),
  ]
  return { db, counts }
}

class Paging {
  prefix = 'ada'
}

it.each<[unknown, number]>([
  [{ equals: 'ada' }, 2],
  [{ equals: '' }, 2],
  [{ equals: ['ada'] }, 2],
  [{ equals: ['ada', 0] }, 1],
  [{ equals: 'ada', gt: ['ada', 0] }, 1],
  [{ equals: 'ada', prefix: 'b' }, 0],
  [{ gt: undefined, cache: undefined }, 8],
  [{ filter: undefined, where: undefined, equals: 'ada' }, 2],
  [new Paging(), 4],
])('%o selects %d rows in each call', async (query, count) => {
  warnings()
  const { counts } = await filled()
  expect(new Set(await Promise.all(counts(query as never)))).toEqual(new Set([count]))
})

it.each<[unknown, RegExp]>([
  ['ada', /a query must be an object/],
  [['ada'], /a query must be an object/],
  [null, /a query must be an object/],
  [new Date(0), /a query must be an object/],
  [{ equals: undefined }, /needs a value/],
  [{ prefix: undefined }, /`prefix` needs a value/],
  [{ cache: true }, /the unknown option "cache"/],
  [{ equals: [undefined] }, /needs a value/],
  [{ equals: [] }, /needs a value/],
  [{ equals: null }, /null/],
  [{ where: { owner: 'ada' } }, /"where" is not a condition/],
  [{ $eq: 'ada' }, /is not a condition/],
  [{ owner: undefined }, /the field "owner"/],
  [{ tag: 'x' }, /the field "tag"/],
])('%o is refused by each call', async (query, message) => {
  const { db, counts } = await filled()
  await Promise.all(counts(query as never).map((call) => expect(call).rejects.toThrow(message)))
  await expect(db.clear('notes', query as never)).rejects.toMatchObject({ kind: 'Invalid' })
})

it('clears what is equal, and knows fields without a schema', async () => {
  const { db } = await filled()
  expect(await db.clear('notes', { equals: ['ada'] })).toBe(2)
  await expect(db.read(({ plain }) => plain.list({ color: 'blue' } as never))).rejects.toThrow(
    '"color"',
  )
})

it('lists the first page after null', async () => {
  const { db } = await filled()
  const lists = await db.read(({ notes }) =>
    Promise.all([notes.list({ after: null }), notes.by.owner.list({ after: null })]),
  )
  expect(lists.map(({ length }) => length)).toEqual([8, 8])
})

it('lists jobs after null, and by no condition', async () => {
  warnings()
  const { db } = await filled()
  await db.write(({ jobs }) => jobs.add(1))
  const list = (more: object) => db.read(({ jobs }) => jobs.list({ state: 'waiting', ...more }))
  expect(await list({ after: null, filter: undefined })).toHaveLength(1)
  await expect(list({ where: {} })).rejects.toThrow('is not a condition')
})

it('tells a stored row that is invalid from an invalid argument', async () => {
  const store = new SharedStore()
  await store.set('notes/old', '{"row":{"owner":1,"n":0}}')
  const db = store.open({ notes: table(Note) })
  const calls = [
    db.read(({ notes }) => notes.list()),
    db.write(({ notes }) => notes.update('old', { n: 1 })),
    db.write(({ notes }) => notes.update('old', { owner: 2 as never })),
    db.write(({ notes }) => notes.set('new', {} as never)),
  ]
  const errors = await Promise.all(calls.map((call) => call.catch((error) => error)))
  expect(errors.map(({ isStored }) => isStored)).toEqual([true, true, false, false])
})

it('names the rows and entries of a write that is too large, and not its own reads', {
  tags: 'slow',
}, async () => {
  const db = testTables({
    rows: indexed(table(), { a: { on: ['a'], unique: true }, b: { on: ['a'], unique: true } }),
  })
  const all = db.write(({ rows }) => upTo(6_000).map((a) => rows.set(`${a}`, { a })))
  await expect(all).rejects.toThrow('writes 6000 rows and 12000 entries')
})

it('refuses a value that is too long for a new index in the very first write', async () => {
  const db = testTables(layout)
  const first = db.write(({ notes }) => notes.set(['a', 0], { owner: 'x'.repeat(3_000), n: 0 }))
  await expect(first).rejects.toMatchObject({ kind: 'TooLarge', index: 'owner' })
})
