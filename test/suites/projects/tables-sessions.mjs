// Runs beside the compiled examples/sessions in the project of tables.mjs: two servers share their sessions.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import express from 'express'
import session from 'express-session'
import { testTables } from 'quorate/tables'
import { layout, logOutEverywhere, TablesStore } from './sessions.js'

const HOUR = 3_600_000
const db = testTables(layout)
let duringRequest = () => {}
const [first, second] = await Promise.all([serve(), serve()])
const logIn = async (user) =>
  (await ask(first, `/in/${user}`)).headers.get('set-cookie').split(';')[0]
const whoIs = async (cookie) => (await ask(second, '/', cookie)).text()

const [ada, bob] = [await logIn('ada'), await logIn('bob')]
assert.deepEqual([await whoIs(ada), await whoIs(bob), await whoIs()], ['ada', 'bob', 'nobody'])

// Each request moves the expiry.
await db.advance(0.75 * HOUR)
await whoIs(ada)
await db.advance(0.75 * HOUR)
assert.deepEqual([await whoIs(ada), await whoIs(bob)], ['ada', 'nobody'])

await ask(first, '/out', ada)
assert.equal(await whoIs(ada), 'nobody')

const eve = await logIn('eve')
const logins = await Promise.all(Array.from({ length: 100 }, () => logIn('ada')))
// A request that is under way does not bring its session back.
duringRequest = () => db.write((tx) => logOutEverywhere(tx, 'ada'))
await whoIs(logins[0])
duringRequest = () => {}
assert.deepEqual(new Set(await Promise.all(logins.map(whoIs))), new Set(['nobody']))
assert.equal(await whoIs(eve), 'eve')

await db.close()
assert.equal((await ask(first, '/', eve)).status, 500)
process.exit()

async function serve() {
  const options = { secret: 'test', resave: false, saveUninitialized: false }
  const server = express()
    .use(session({ ...options, store: new TablesStore(db), cookie: { maxAge: HOUR } }))
    .get('/in/:user', (request, response) => {
      request.session.user = request.params.user
      response.end()
    })
    .get('/out', (request, response) => request.session.destroy(() => response.end()))
    .get('/', async (request, response) => {
      await duringRequest()
      response.send(request.session.user ?? 'nobody')
    })
    .listen(0, '127.0.0.1')
  await once(server, 'listening')
  return `http://127.0.0.1:${server.address().port}`
}

/** Resolves at the end of the answer, which express-session sends after it has stored the session. */
async function ask(server, path, cookie = '') {
  const response = await fetch(server + path, { headers: { cookie } })
  await response.clone().text()
  return response
}
