// A second release of a schema: a dry run, a rewrite, an update of an old row, `equals`, and a job with a Date.
import { openTables, queue, table } from 'quorate/tables'

const print = (...values) => console.log(JSON.stringify(values))

const old = openTables({ dataDir: 'data' }, { users: table() })
await old.write(({ users }) => {
  for (const id of ['ada', 'bob', 'cy']) users.set(id, { mail: `${id}@example.org` })
  users.set('broken', { mail: 7 })
})
await old.close()

function validate({ mail, email = mail, plan = 'free' }) {
  return typeof email === 'string'
    ? { value: { email, plan } }
    : { issues: [{ message: 'no text' }] }
}
const User = { '~standard': { version: 1, vendor: 'program', validate } }
const layout = { users: table(User, { indexes: { plan: { on: ['plan'] } } }), mail: queue() }
const db = openTables({ dataDir: 'data' }, layout)

const { first, ...counts } = await db.rewrite('users', { dryRun: true })
print(counts, first.changed, first.rejected[0].key)
const printError = ({ kind, isStored }) => print(kind, isStored)
await db.read(({ users }) => users.get('broken')).catch(printError)
await db.write(({ users }) => users.set('new', { email: 7 })).catch(printError)

print(await db.write(({ users }) => users.update('bob', { email: 'b@example.org', plan: 'paid' })))
const change = (row) => (row.mail === 7 ? { email: 'unknown' } : undefined)
for (let run = 0; run < 2; run++) print((await db.rewrite('users', { change })).changed)
print(await db.read(({ users }) => users.by.plan.list({ equals: 'free' })))

await db.write(({ mail }) => mail.add({ at: new Date(0) }))
const { at } = await new Promise((resolve) => db.work('mail', resolve))
print(at instanceof Date, at)
await db.close()
