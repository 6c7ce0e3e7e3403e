/** Queries in a transaction that also writes. */
import fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { indexed, type Tx, table, testTables } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { SharedStore } from './support.js'

type Row = { rank: number; note?: number }
const layout = { rows: indexed(table<Row, number>(), { rank: { on: ['rank'] } }) }
type Rows = Tx<typeof layout>['rows']

it.each<[string, (rows: Rows) => unknown]>([
  ['an update', (rows) => rows.update(0, { rank: 5 })],
  ['a set', (rows) => rows.set(0, { rank: 5 })],
])('an index lists a row once, whenever %s moves it during the query', async (_name, move) => {
  for (const isWritten of [false, true])
    for (const microtasks of upTo(24)) {
      await using db = new SharedStore().open(layout)
      await db.write(({ rows }) => upTo(2).map((rank) => rows.set(rank, { rank })))
      const [listed] = await db.write(({ rows }) => {
        if (isWritten) rows.set(0, { rank: 0, note: 1 })
        const moveLater = async () => {
          for (let left = microtasks; left > 0; left--) await null
          await move(rows)
        }
        return Promise.all([rows.by.rank.list(), moveLater()])
      })
      expect(['0,1', '1,5']).toContain(listed.map(([, { rank }]) => rank).join())
    }
})

it('lists and counts what a sorted map would, between any writes', { tags: 'slow' }, () => {
  const [key, rank] = [fc.nat(11), fc.nat(4)]
  const step = fc.record({
    key,
    rank: fc.option(rank, { nil: undefined }),
    query: fc.record({ gte: rank, limit: fc.nat(4), reverse: fc.boolean() }),
  })
  const steps = fc.array(step, { maxLength: 24, size: 'max' })
  // The writes of one group commit see each other, so run several at once.
  const law = fc.asyncProperty(fc.array(rank), fc.tuple(steps, steps), async (ranks, writes) => {
    await using db = testTables(layout)
    await db.write(({ rows }) => ranks.map((rank, key) => rows.set(key, { rank })))
    await db.read(({ rows }) => rows.by.rank.count())
    const run = (steps: (typeof writes)[0]) =>
      db.write(async ({ rows }) => {
        const model = new Map(await rows.list())
        for (const [note, { key, rank, query }] of steps.entries()) {
          if (rank === undefined) rows.delete(key)
          else rows.set(key, { rank, note })
          if (rank === undefined) model.delete(key)
          else model.set(key, { rank, note })
          const { gte, limit, reverse } = query
          const page = <T>(all: T[]) => (reverse ? all.toReversed() : all).slice(0, limit)
          const byKey = [...model].sort(([a], [b]) => a - b)
          const byRank = byKey
            .filter(([, row]) => row.rank >= gte)
            .sort(([, a], [, b]) => a.rank - b.rank)
          expect(
            await Promise.all([
              rows.by.rank.list(query),
              rows.by.rank.count({ gte }),
              rows.list(query),
            ]),
          ).toEqual([page(byRank), byRank.length, page(byKey.filter(([key]) => key >= gte))])
        }
      })
    await Promise.all(writes.map(run))
  })
  return fc.assert(law, { numRuns: 40 })
})

it.each<[string, (rows: Rows, rank: number) => Promise<unknown>]>([
  ['a value of an index', (rows, rank) => rows.by.rank.list({ equals: rank })],
  ['the end of an index', (rows) => rows.by.rank.list({ reverse: true, limit: 1 })],
  ['the end of the table', (rows) => rows.list({ reverse: true, limit: 1 })],
])('looking up %s before each write costs the same for each row', async (_name, lookUp) => {
  async function mapWritesOf(length: number): Promise<number> {
    await using db = new SharedStore().open(layout)
    await db.read(({ rows }) => rows.by.rank.count())
    // Every visit of an own write copies it into a map, so this counts the work without a clock.
    const set = vi.spyOn(Map.prototype, 'set')
    onTestFinished(() => set.mockRestore())
    await db.write(async ({ rows }) => {
      for (const rank of upTo(length)) {
        await lookUp(rows, rank)
        rows.set(rank, { rank })
      }
    })
    const { length: calls } = set.mock.calls
    set.mockRestore()
    return calls
  }
  expect(await mapWritesOf(400)).toBeLessThan(6 * (await mapWritesOf(100)))
})
