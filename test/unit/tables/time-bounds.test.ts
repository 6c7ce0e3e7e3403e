/** Times as people type them, in the tools' lists and edits. */
import { expect, it, onTestFinished, vi } from 'vitest'
import { indexed, table } from '../../../src/tables/index.js'
import { Inspector } from '../../../src/tables/tools/inspector.js'
import type { RowQuery } from '../../../src/tables/tools/inspector-api.js'
import { SharedStore } from './support.js'

const orders = indexed(table<{ at: Date; note: string }>(), {
  at: { on: ['at'] },
  note: { on: ['note', 'at'] },
})
const note = '2030-01-01T11:00Z'

async function inspector(): Promise<Inspector> {
  vi.stubEnv('TZ', 'America/New_York')
  onTestFinished(() => void vi.unstubAllEnvs())
  const store = new SharedStore()
  const db = store.open({ orders })
  await db.write(({ orders }) => {
    for (const hour of ['00', '11'])
      orders.set(hour, { at: new Date(`2030-01-01T${hour}:00Z`), note })
  })
  await db.read(({ orders }) => Promise.all([orders.by.at.count(), orders.by.note.count()]))
  const tables = new Inspector(store, { now: () => Date.parse('2030-01-01T12:00Z') })
  onTestFinished(() => tables.close())
  return tables
}

it.each<[RowQuery, string]>([
  [{ gte: '2030-01-01T00:00Z' }, '00,11'],
  [{ gte: '2030-01-01T12:00+02:00' }, '11'],
  [{ gte: '2030-01-01T11:00:00Z', lte: '2030-01-01T11:00:00Z' }, '11'],
  [{ lte: '2030-01-01 11:00' }, '00,11'],
  [{ gte: '2030-01-01' }, '00,11'],
  [{ gte: '2030-01' }, '00,11'],
  [{ lte: '2030-02-31' }, '00,11'],
  [{ prefix: '2030-0' }, '00,11'],
  [{ gte: '2h ago' }, '11'],
  [{ prefix: '2030-01-01' }, '00,11'],
  [{ prefix: '2030-01-01 11' }, '11'],
  [{ prefix: '2030-01-01T11:00Z' }, '11'],
  [{ index: 'note', prefix: [note, '2030-01-01T12:00+01:00'] }, '11'],
])('an index on a Date finds %j', async (query, keys) => {
  const { rows } = await (await inspector()).rows('orders', { index: 'at', ...query })
  expect(rows.map(({ key }) => key).join()).toBe(keys)
})

it.each<RowQuery>([
  { gte: '01/02/2030' },
  { gte: '2030-31-01' },
  { prefix: '2030-13' },
  { lte: '2030-01-01 25:00' },
  { gte: '2030-01', lte: '2030-01' },
])('an index on a Date refuses %j', async (query) => {
  await expect((await inspector()).rows('orders', { index: 'at', ...query })).rejects.toThrow(
    'needs a time',
  )
})

it('an edit stores each spelling of a time in one form', async () => {
  const tables = await inspector()
  await tables.set('orders', '00', {
    row: { at: '2031-01-01T12:00+02' },
    expires: '2032/1/1 9:00 UTC',
  })
  expect(await tables.get('orders', '00')).toMatchObject({
    row: { at: '2031-01-01T10:00:00.000Z' },
    dates: [['at']],
    expires: '2032-01-01T09:00:00.000Z',
  })
})
