// A service with a lone node: transactions, a schema, a live query, jobs and errors, and the same in a test.
import { createNode } from 'quorate'
import { openTables, queue, table, testTables } from 'quorate/tables'

const validate = (row) =>
  typeof row.name === 'string'
    ? { value: { plan: 'free', ...row } }
    : { issues: [{ message: 'no name' }] }
const layout = { users: table({ '~standard': { validate } }), visits: table(), mail: queue() }
const print = (...values) => console.log(JSON.stringify(values))
const refusal = (error) => print(error.name, error.kind, error.table, error.key)

async function use(db) {
  await db.write(({ users, visits }) => {
    users.set('ada', { name: 'Ada' })
    for (const day of [9, 10, -1]) visits.set(['home', day], day)
  })
  print(
    await db.read(({ users }) => users.get('ada')),
    await db.read(({ users }) => users.get('bob')),
  )
  print(await db.read(({ visits }) => visits.list({ prefix: ['home'], reverse: true, limit: 2 })))
  print(await db.read(({ visits }) => visits.list({ after: ['home', -1] })))

  const count = async ({ visits }) => {
    const next = ((await visits.get('all')) ?? 0) + 1
    visits.set('all', next)
    return next
  }
  print((await Promise.all([db.write(count), db.write(count), db.write(count)])).sort())
  print(await db.write(count, { once: 'id' }), await db.write(count, { once: 'id' }))
  await db.write(async (tx) => Promise.reject(new RangeError(await count(tx)))).catch(refusal)
  await db.write(({ users }) => users.set('bob', {})).catch(refusal)
  await db.write(({ visits }) => visits.set('all', Number.NaN)).catch(refusal)

  const counts = db.watch(({ visits }) => visits.get('all'))
  print(await counts.next())
  await db.write(({ mail }) => mail.add({ to: 'ada' }, { id: 'welcome' }))
  const worker = db.work('mail', (data, job) => {
    print(data, job.id, job.attempt, job.signal.aborted)
    return job.finish(count)
  })
  print(await counts.next(), await db.read(({ mail }) => mail.has('welcome')))
  await worker.close()
  await db.close()
  await db.read(() => {}).catch(refusal)
}

const node = await createNode({ dataDir: 'data' })
await use(openTables(node, layout))
await node.close()
await use(testTables(layout))

const db = testTables(layout, { onError: refusal })
await db.write(({ visits, mail }) => {
  visits.set('today', 1, { ttlMs: 60_000 })
  mail.add({}, { id: 'later', at: new Date(db.now() + 60_000) })
})
db.work('mail', () => Promise.reject(new Error('no mailbox')), { attempts: 2 })
for (const ms of [1_000, 120_000]) {
  await db.advance(ms)
  const read = async ({ visits, mail }) => [await visits.list(), await mail.dead()]
  const [rows, dead] = await db.read(read)
  print(
    rows,
    dead.map(({ id, attempts, error }) => [id, attempts, error]),
  )
}
await db.close()
