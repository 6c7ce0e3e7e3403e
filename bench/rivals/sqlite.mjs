// Node's own SQLite, with columns and prepared statements. It syncs its write-ahead log at each commit.
import { join } from 'node:path'
import { teamOf } from './loads.mjs'

// Node 20, on which the imports are checked, does not know it.
const { DatabaseSync } = process.getBuiltinModule('node:sqlite')

export function open({ folder }) {
  const db = new DatabaseSync(join(folder, 'data.sqlite'))
  db.exec('PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL')
  const [begin, commit] = [db.prepare('BEGIN IMMEDIATE'), db.prepare('COMMIT')]
  const inserts = [create('users'), create('members')]
  db.exec('CREATE UNIQUE INDEX emails ON members (email); CREATE INDEX teams ON members (team)')
  const byKey = db.prepare('SELECT * FROM users WHERE key = ?')
  const byEmail = db.prepare('SELECT * FROM members WHERE email = ?')
  const byTeam = db.prepare('SELECT * FROM members WHERE team = ?')
  const all = db.prepare('SELECT * FROM users')
  const setVisits = db.prepare('UPDATE users SET visits = ? WHERE key = ?')
  let tables = 0

  /** Returns the function that inserts rows in one transaction. */
  function create(name) {
    db.exec(`CREATE TABLE ${name}
      (key TEXT PRIMARY KEY, id INTEGER, visits INTEGER, email TEXT, about TEXT, team INTEGER)`)
    const insert = db.prepare(`INSERT INTO ${name} VALUES (?, ?, ?, ?, ?, ?)`)
    return (entries) => {
      begin.run()
      for (const [key, { id, visits, email, about }] of entries)
        insert.run(key, id, visits, email, about, teamOf(id))
      commit.run()
    }
  }

  return {
    versions: () => ({ SQLite: process.versions.sqlite }),
    insert(entries) {
      for (const insert of inserts) insert(entries)
    },
    get: (key) => byKey.get(key),
    byEmail: (address) => byEmail.get(address),
    byTeam: (team) => byTeam.all(team),
    sumOfIds: () => all.iterate().reduce((sum, { id }) => sum + id, 0),
    update(key, change) {
      begin.run()
      setVisits.run(change(byKey.get(key)).visits, key)
      commit.run()
    },
    newTable() {
      const name = `new${++tables}`
      return {
        insert: create(name),
        index() {
          db.exec(`CREATE UNIQUE INDEX ${name}_emails ON ${name} (email)`)
          return db.prepare(`SELECT count(email) AS entries FROM ${name}`).get().entries
        },
      }
    },
  }
}
