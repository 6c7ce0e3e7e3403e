// `node test/suites/tables/full-indexes.mjs`, after a build: large writes of rows with indexes fill a lone node. It has
// to refuse a new index, delete and expire the rows with their entries, and then fill that index without a command.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { createNode } from '../../../dist/index.js'
import { Database } from '../../../dist/tables/database.js'
import { indexed, table } from '../../../dist/tables/index.js'
import { failureOf, QUOTA_BYTES, scratch, until } from './service.mjs'

const ROWS_PER_WRITE = 1_000
const HOUR_MS = 3_600_000

const limits = { quotaBytes: QUOTA_BYTES }
const { client } = await createNode({ dataDir: join(scratch, 'lone'), limits })
let aheadMs = 0
const open = (indexes) =>
  new Database(
    client,
    { rows: indexed(table(), indexes) },
    { onError() {} },
    () => Date.now() + aheadMs,
  )
const keys = async (folder) =>
  (await client.range(`/tables/${folder}/`, { prefix: true, countOnly: true })).count

const db = open({ id: { on: ['id'], unique: true }, team: { on: ['team', 'id'] } })
await db.write(({ rows }) => rows.set('kept', { id: -1, team: 'kept', text: 'kept' }))
let count = 0
const add = () =>
  db.write(({ rows }) => {
    for (let id = count; id < count + ROWS_PER_WRITE; id++)
      rows.set(id, { id, team: 'red', text: 'x'.repeat(100) }, { ttlMs: HOUR_MS })
  })
for (; (await failureOf(add(), 'Refused')) === null; count += ROWS_PER_WRITE)
  assert(count * 100 < QUOTA_BYTES, 'the store does not become full')
assert(count >= 2 * ROWS_PER_WRITE)

const next = open({ text: { on: ['text'] } })
const texts = () => next.read(({ rows }) => rows.by.text.count())
await assert.rejects(texts(), { kind: 'Refused', message: /cannot be filled.*space/ })

await db.write(async ({ rows }) => {
  for (const [key] of await rows.by.team.list({ prefix: ['red'], limit: ROWS_PER_WRITE }))
    rows.delete(key)
})
assert.equal(await db.clear('rows', { lt: ROWS_PER_WRITE + 500 }), 500)
aheadMs = 2 * HOUR_MS
assert.equal(await db.read(({ rows }) => rows.by.team.count(), { timeoutMs: 120_000 }), 1)
await until('the new index is filled', async () => (await failureOf(texts(), 'Refused')) === null)
const folders = ['rows', 'rows~by~id', 'rows~by~team', 'rows~by~text', '~expiry']
assert.deepEqual(await Promise.all(folders.map(keys)), [1, 1, 1, 1, 0])
console.log(`${count} rows have filled the store, and are gone with their entries`)
console.log('full-indexes: 1 passed, 0 failed')
process.exit()
