// Tables that open by themselves: indexes, dates, updates and batches. Then jobs and a cron in a test, and a simulation.
import {
  DuplicateError,
  isQuorateError,
  openTables,
  PermanentError,
  queue,
  simulateTables,
  table,
  testTables,
} from 'quorate/tables'

const indexes = { email: { on: ['email'], unique: true }, team: { on: ['team', 'joined'] } }
const layout = { users: table(undefined, { indexes }), counts: table(), mail: queue() }
const print = (...values) => console.log(JSON.stringify(values))
const keysOf = (rows) => rows.map(([key]) => key)

const db = openTables({ dataDir: 'data' }, layout)
await db.write(({ users }) => {
  for (const [day, id] of ['cy', 'ada', 'bob'].entries())
    users.set(id, { email: `${id}@example.org`, team: 'red', joined: new Date(day * 86_400_000) })
})
const { joined } = await db.read(({ users }) => users.by.email.get('ada@example.org'))
print(joined instanceof Date, joined)
const page = (after) =>
  db.read(({ users }) => users.by.team.page({ prefix: ['red'], limit: 2, after }))
const first = await page()
const second = await page(first.next)
print(keysOf(first.rows), keysOf(second.rows), second.next)
print(await db.write(({ users }) => users.update('bob', { team: undefined })))
print(await db.read(async ({ users }) => [await users.count(), await users.by.team.count()]))
await db
  .write(({ users }) => users.update('bob', { email: 'ada@example.org' }))
  .catch((error) => {
    const { kind, mayHaveEffect, table, index, key, otherKey } = error
    print(error instanceof DuplicateError, isQuorateError(error), kind, mayHaveEffect)
    print(table, index, key, otherKey)
  })
for await (const [id] of db.each('users', { gt: 'ada', reverse: true })) print(id)
print(await db.clear('users', { lte: 'bob' }), await db.verifyIndex('users', 'email'))
await db.close({ graceMs: 0 })

const test = testTables(layout, { onError: ({ kind, key }) => print(kind, key) })
await test.write(({ mail }) => {
  mail.add({}, { id: 'now' })
  mail.add({}, { id: 'later', at: new Date(test.now() + 30 * 86_400_000) })
})
test.work('mail', () => Promise.reject(new PermanentError('no mailbox')))
await test.advance(1_000)
print(await test.read(({ mail }) => mail.counts()))
const [dead] = await test.read(({ mail }) => mail.list({ state: 'dead' }))
print(dead.id, dead.attempts, dead.error)
test.cron('digest', '0 8 * * *', (at) => print(at.getUTCHours()), { timezone: 'Asia/Tokyo' })
await test.advance(2 * 86_400_000)
await test.removeCron('digest')
print(await test.crons())
await test.close()

const count = async ({ counts }, name) => counts.set(name, ((await counts.get(name)) ?? 0) + 1)
for (const commit of [(_, job, fn) => job.finish(fn), (db, _, fn) => db.write(fn)])
  await simulateTables(layout, {
    seeds: 20,
    instance(db) {
      db.work('mail', (name, job) => commit(db, job, (tx) => count(tx, name)))
      return { send: (name) => db.write(({ mail }) => mail.add(name)) }
    },
    client: (service, { name }) => service.send(name),
    always: async ({ counts }) => (await counts.list()).every(([, times]) => times === 1),
  }).then(
    () => print('passed'),
    ({ kind, seed, story }) => print(kind, typeof seed, story.length > 0),
  )
