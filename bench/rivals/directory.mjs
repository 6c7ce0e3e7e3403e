// Tables on a directory, with their defaults. `members` has the rows of `users`, and indexes.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { readHolder } from '../../dist/client/holder.js'
import { teamOf } from './loads.mjs'

const email = { on: ['email'], unique: true }

export async function open({ checkout, folder: dataDir }) {
  const entry = createRequire(join(checkout, 'package.json')).resolve('quorate/tables')
  const { indexed, openTables, table } = await import(entry)
  const members = indexed(table(), { email, team: { on: ['team'] } })
  const db = openTables({ dataDir }, { users: table(), members })
  await db.open()
  let tables = 0
  return {
    leads: () => readHolder(dataDir).name === `process ${process.pid}`,
    insert: (entries) =>
      db.write(({ users, members }) => {
        for (const [key, row] of entries) {
          users.set(key, row)
          members.set(key, { ...row, team: teamOf(row.id) })
        }
      }),
    get: (key) => db.read(({ users }) => users.get(key)),
    byEmail: (address) => db.read(({ members }) => members.by.email.get(address)),
    byTeam: (team) => db.read(({ members }) => members.by.team.list({ prefix: [team] })),
    async sumOfIds() {
      let sum = 0
      for await (const [, { id }] of db.each('users')) sum += id
      return sum
    },
    update: (key, change) =>
      db.write(async ({ users }) => users.set(key, change(await users.get(key)))),
    async newTable() {
      const name = `new${++tables}`
      let own = openTables({ dataDir }, { [name]: table() })
      await own.open()
      return {
        insert: (entries) =>
          own.write((tx) => {
            for (const [key, row] of entries) tx[name].set(key, row)
          }),
        async index() {
          await own.close()
          own = openTables({ dataDir }, { [name]: indexed(table(), { email }) })
          return own.read((tx) => tx[name].by.email.count(), { timeoutMs: 120_000 })
        },
        close: () => own.close(),
      }
    },
  }
}
