/** Arguments that the types forbid, as a program without types passes them. */
import { expect, it } from 'vitest'
import { openTables, queue, type Tx, table, testTables } from '../../../src/tables/index.js'
import { upTo } from '../../support/tables-contract.js'
import { deferred, SharedStore } from './support.js'

const layout = { rows: table<unknown>(), jobs: queue<number>() }
const open = () => testTables(layout)
const write = (change: (tx: Tx<typeof layout>) => unknown, options = {}) =>
  open().write(change, options)
const bad = (value: unknown) => value as never

it.each<[RegExp, () => unknown]>([
  [/await createNode/, () => openTables(bad(Promise.resolve()), layout)],
  [/at most 256 bytes/, () => testTables(layout, { prefix: `${'é'.repeat(128)}/` })],
  [/^rows: expected table\(\) or queue\(\)/, () => testTables({ rows: bad(table) })],
  [/^rows: expected a Standard Schema/, () => testTables({ rows: table(bad({ parse() {} })) })],
  [/a queue and a function/, () => open().work('jobs', bad({ concurrency: 2 }))],
  [/concurrency must be an integer/, () => open().work('jobs', () => {}, { concurrency: 1.5 })],
  [/timeoutMs must be above 0, got '5'/, () => write(() => {}, { timeoutMs: '5' })],
  [/`once` must not be empty/, () => write(() => {}, { once: '' })],
  [/^jobs: the id of a job/, () => write(({ jobs }) => jobs.add(0, { id: bad(1) }))],
  [/valid Date/, () => write(({ jobs }) => jobs.add(0, { at: bad(Date.now()) }))],
  [/key has 100000 characters/, () => write(({ rows }) => rows.get('k'.repeat(100_000)))],
  [/bytes, and the limit/, () => write(({ rows }) => upTo(2).map((n) => rows.set(`${n}`, WIDE)))],
])('refuses: %s', (message, call) => expect(async () => call()).rejects.toThrow(message))

const WIDE = 'é'.repeat(400_000)

it('refuses a function that reads more tables than a commit can compare', async () => {
  const many = Object.fromEntries(upTo(130).map((n) => [`t${n}`, table<number>()]))
  const listAll = testTables(many).write(async (tx) => {
    await Promise.all(Object.values(tx).map((rows) => rows.list()))
    tx.t0?.set('k', 0)
  })
  await expect(listAll).rejects.toThrow(/reads more than \d+ tables/)
})

it('refuses a worker on closed tables', async () => {
  const db = open()
  await db.close()
  expect(() => db.work('jobs', () => {})).toThrow('the tables are closed')
})

it('refuses `read` and `finish` in the function of another call', async () => {
  const db = new SharedStore().open(layout)
  await expect(db.write(() => db.read(() => {}))).rejects.toThrow(
    '`read` was called inside another transaction',
  )
  const outer = deferred<unknown>()
  db.work('jobs', (_data, { finish }) => db.write(() => finish(() => {})).catch(outer.resolve))
  await db.write(({ jobs }) => jobs.add(0))
  expect(String(await outer.promise)).toMatch('`finish` was called inside another transaction')
})

it('rejects a number in the place of options, but not a signal name or an undefined option', async () => {
  const db = open()
  await db.write(({ rows }) => rows.set('k', 0, { ttlMs: 1_000 }), bad({ odd: undefined }))
  await db.write(({ rows }) => Promise.all(['k'].map(rows.get)))
  await expect(db.write(({ rows }) => rows.set('k', 0, bad(1_000)))).rejects.toThrow(
    'set has options that are not an object',
  )
  await db.close(bad('SIGTERM'))
})

const ODD = bad({ odd: 1 })
const untyped = (call: unknown) => call as (...values: unknown[]) => unknown

it.each<[string, () => unknown]>([
  ['queue', async () => untyped(queue)(undefined, ODD)],
  ['write', () => write(() => {}, ODD)],
  ['read', () => open().read(() => {}, ODD)],
  ['verifyIndex', () => open().verifyIndex('rows', 'none', ODD)],
  ['indexes', () => open().indexes(ODD)],
  ['dropIndex', () => open().dropIndex('rows', 'none', ODD)],
  ['crons', () => open().crons(ODD)],
  ['removeCron', () => open().removeCron('none', ODD)],
  ['metrics', () => open().metrics(ODD)],
  [
    'get',
    () => write(({ rows }) => Promise.all([untyped(rows.get)('k', ODD), ...['a'].map(rows.get)])),
  ],
  ['delete', () => write(({ rows }) => untyped(rows.delete)('k', ODD))],
  ['retry', () => write(({ jobs }) => untyped(jobs.retry)('k', ODD))],
  ['cancel', () => write(({ jobs }) => untyped(jobs.cancel)('k', ODD))],
])('%s rejects an unknown option', (name, call) =>
  expect(call()).rejects.toMatchObject({
    kind: 'Invalid',
    message: expect.stringContaining(`${name} has the unknown option "odd"`),
  }),
)

it.each([
  [{ prefix: 'b', after: 'a' }, ['b1', 'b2']],
  [{ prefix: 'b', after: 'd', reverse: true }, ['b2', 'b1']],
  [{ prefix: 'b', after: 'd' }, []],
])('keeps a list within its prefix: %o', async (options, keys) => {
  const db = open()
  await db.write(({ rows }) => ['a1', 'b1', 'b2', 'c1'].map((key) => rows.set(key, 0)))
  expect((await db.read(({ rows }) => rows.list(options))).map(([key]) => key)).toEqual(keys)
})

it('stores null and an object without a prototype, and refuses an array with a hole', async () => {
  const db = open()
  const row = Object.assign(Object.create(null), { none: null })
  await db.write(({ rows }) => rows.set('k', row))
  expect(await db.read(({ rows }) => rows.get('k'))).toEqual({ none: null })
  await expect(db.write(({ rows }) => rows.set('k', Array(2)))).rejects.toThrow('undefined')
})

it.each([-1, Number.NaN])('does not advance the time of a test by %d ms', (ms) =>
  expect(open().advance(ms)).rejects.toThrow('cannot advance'),
)
