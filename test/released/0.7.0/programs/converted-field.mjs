// `update` keeps a field that the schema converts, and a rewrite reports the fields that it removes.
import { openTables, table } from 'quorate/tables'

const print = (...values) => console.log(JSON.stringify(values))

const raw = openTables({ dataDir: 'data' }, { users: table() })
await raw.write(({ users }) => users.set('ada', { role: 'banned', visits: 0 }))

const validate = ({ role, isAdmin = role === 'admin', visits }) => ({ value: { isAdmin, visits } })
const User = { '~standard': { version: 1, vendor: 'program', validate } }
const db = openTables({ dataDir: 'data' }, { users: table(User) })

print(await db.write(({ users }) => users.update('ada', { visits: 1 })))
print(await raw.read(({ users }) => users.get('ada')))

const change = ({ role, ...row }) => ({ ...row, isAdmin: role === 'admin' })
const { changed, first } = await db.rewrite('users', { change })
print(changed, first.removed, await raw.read(({ users }) => users.get('ada')))
await db.close()
await raw.close()
