// A service with indexes, dates and a cron: `node indexes.mjs BUILD STEP OPTIONS`, with the options of its lone node as
// JSON. `write` stores them. `resume` checks them and goes on writing. The two steps may run with different builds.
import { deepEqual, equal, rejects } from 'node:assert/strict'
import { createRequire } from 'node:module'
import { join } from 'node:path'

const [build, step, options] = process.argv.slice(2)
const { openTables, table } = createRequire(join(build, 'package.json'))('quorate/tables')

const INDEXES = { email: { on: ['email'], unique: true }, team: { on: ['team', 'joined'] } }
const USERS = [
  ['ada', { email: 'ada@example.org', team: 'red', joined: new Date('2025-05-05') }],
  ['bob', { email: 'a/b %~é😀', team: 'red', joined: new Date('1969-07-20') }],
  ['cy', { email: null, team: -1.5, joined: new Date(0) }],
]
/** A time that no test reaches, so that the cron is never due. */
const CRON = { name: 'digest', pattern: '0 0 8 1 1 * 2999', timezone: 'Europe/Paris' }

const errors = []
const layout = { users: table(undefined, { indexes: INDEXES }) }
const db = openTables(JSON.parse(options), layout, { onError: (error) => errors.push(error) })
const keysOf = (rows) => rows.map(([key]) => key)

async function write() {
  await db.write(({ users }) => {
    for (const [key, row] of USERS) users.set(key, { ...row, team: 'former' })
    users.set('deleted', { email: 'free@example.org' })
  })
  await db.write(({ users }) => {
    for (const [key, row] of USERS) users.set(key, row)
    users.delete('deleted')
  })
  db.cron(CRON.name, CRON.pattern, () => {}, { timezone: CRON.timezone })
  await db.crons()
}

async function resume() {
  deepEqual(await db.read(({ users }) => users.list()), USERS)
  deepEqual(keysOf(await db.read(({ users }) => users.by.team.list())), ['cy', 'bob', 'ada'])
  equal(await db.read(({ users }) => users.by.email.keyOf('a/b %~é😀')), 'bob')
  const add = (email) => db.write(({ users }) => users.set('new', { email }))
  await rejects(add('ada@example.org'), { kind: 'Duplicate', otherKey: 'ada' })
  await add('free@example.org')
  for (const name of Object.keys(INDEXES)) {
    const { missing, stale } = await db.verifyIndex('users', name)
    deepEqual([missing, stale], [[], []])
  }
  const [{ name, pattern, timezone, nextAt }] = await db.crons()
  deepEqual({ name, pattern, timezone }, CRON)
  deepEqual(nextAt, new Date('2999-01-01T07:00Z'))
}

await { write, resume }[step]()
await db.close()
deepEqual(errors, [])
