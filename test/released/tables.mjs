// A service with tables: `node tables.mjs BUILD STEP PLACE`. `write` stores rows and a job in each state, and ends as
// after a crash. `resume` checks all of it and works it off. The two steps may run with different builds.
// PLACE is the endpoints of a cluster, or the absolute path of a lone node's directory.
import { deepEqual, equal } from 'node:assert/strict'
import { createRequire } from 'node:module'
import { isAbsolute, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const [build, step, place] = process.argv.slice(2)
const load = createRequire(join(build, 'package.json'))
const { openTables, queue, table } = load('quorate/tables')

const HOUR_MS = 3_600_000
const WRITTEN_AT = Date.UTC(2026, 0, 1)
const LAYOUT = {
  users: table(),
  orders: table(),
  sessions: table(),
  mail: queue(),
  payments: queue(),
}
const USERS = [
  ['a/b %~é😀', { name: 'Odd', tags: [null, true, 1.5], joined: '2025-05-05T00:00:00.000Z' }],
  ['ada', { name: 'Ada', visits: 30 }],
]
const ORDERS = [
  [['ada', -5], 100],
  [['ada', 9], 200],
  [['ada', 10], 300],
]
const DEAD = { id: 'dead', data: { to: 'dead' }, attempts: 1, error: 'no such mailbox' }

const store = isAbsolute(place)
  ? await load('quorate').createNode({ dataDir: place, limits: { snapshotEntries: 20 } })
  : new (load('quorate/client').EtcdClient)({ endpoints: place.split(',') })

/** Stored jobs and rows contain dates, so the clock is set: a sample then means the same in any year. */
function openAfter(hours, onError) {
  Date.now = () => WRITTEN_AT + hours * HOUR_MS + Math.floor(performance.now())
  return openTables(store, LAYOUT, { onError })
}

async function write() {
  let onError
  const db = openAfter(0, (error) => onError(error))
  const add = (name, id, at) => db.write((tx) => tx[name].add({ to: id }, { id, at }))
  const fail = async (id, attempts) => {
    await add('mail', id)
    const worker = db.work('mail', () => Promise.reject(new Error(DEAD.error)), { attempts })
    await new Promise((resolve) => {
      onError = () => resolve(worker.close())
    })
  }
  // The worker stays busy, and so claims no other job.
  const claim = async (name, id, attempts) => {
    await add(name, id)
    const hang = (begun) => () => new Promise(() => begun())
    await new Promise((begun) => db.work(name, hang(begun), { attempts, claimMs: 2 * HOUR_MS }))
  }
  await db.write(({ users, orders, sessions }) => {
    for (const [key, row] of [...USERS, ['deleted', {}]]) users.set(key, row)
    for (const [key, row] of ORDERS) orders.set(key, row)
    sessions.set('expired', 'ada', { ttlMs: HOUR_MS / 2 })
    sessions.set('open', 'ada', { ttlMs: 2 * HOUR_MS })
  })
  await fail('dead', 1)
  await fail('revived', 1)
  await claim('mail', 'claimed', 20)
  await claim('payments', 'last attempt', 1)
  // The states above are then in a snapshot, and those below in the log.
  for (let visits = 1; visits <= 30; visits++)
    await db.write(({ users }) => users.set('ada', { name: 'Ada', visits }))
  await fail('retried', 20)
  await db.write(({ mail }) => mail.retry('revived'))
  await add('mail', 'waiting')
  await add('mail', 'delayed', new Date(db.now() + 2 * HOUR_MS))
  await add('mail', 'cancelled')
  await db.write(({ users, mail }) => {
    users.delete('deleted')
    mail.cancel('cancelled')
  })
  await db.write(() => ({ receipt: 1 }), { once: 'request' })
}

async function resume() {
  const errors = []
  // The instance that takes a job over reports that its claim ran out.
  const onError = ({ kind, key }) => {
    if (kind !== 'JobFailed' || key !== 'claimed') errors.push(kind)
  }
  let db = openAfter(1, onError)
  deepEqual(await db.read(({ users }) => users.list()), USERS)
  deepEqual(await db.read(({ orders }) => orders.list({ prefix: ['ada'] })), ORDERS)
  deepEqual(await db.read(({ sessions }) => sessions.list()), [['open', 'ada']])
  // The time and the stack are absent in older samples.
  const dead = await db.read(({ mail }) => mail.dead())
  deepEqual(
    dead.map(({ failedAt: _failedAt, stack: _stack, ...rest }) => rest),
    [DEAD],
  )
  deepEqual(await db.write(() => ({ receipt: 2 }), { once: 'request' }), { receipt: 1 })
  deepEqual(await workOff(db, 'mail', ['retried', 'revived', 'waiting']), [
    ['retried', 2],
    ['revived', 1],
    ['waiting', 1],
  ])
  await db.close()

  db = openAfter(26, onError)
  deepEqual(await db.read(({ sessions }) => sessions.list()), [])
  deepEqual(await db.write(() => ({ receipt: 3 }), { once: 'request' }), { receipt: 3 })
  equal(await db.write(({ mail }) => mail.retry('dead')), true)
  deepEqual(await workOff(db, 'mail', ['claimed', 'dead', 'delayed']), [
    ['claimed', 2],
    ['dead', 1],
    ['delayed', 1],
  ])
  deepEqual(await workOff(db, 'payments', ['last attempt'], { attempts: 1 }), [])
  const [lost] = await db.read(({ payments }) => payments.dead())
  deepEqual([lost.id, lost.attempts], ['last attempt', 1])
  await db.close()
  deepEqual(
    errors.filter((kind) => kind !== 'ClaimLost'),
    ['JobDead'],
  )
  await store.close()
}

/** Works until these jobs have ended. Returns the id and attempt of every job that ran. */
async function workOff(db, name, ids, options) {
  const runs = []
  const handler = (data, { id, attempt }) => {
    deepEqual(data, { to: id })
    runs.push([id, attempt])
  }
  const worker = db.work(name, handler, options)
  for (const id of ids) while (await db.read((view) => view[name].has(id))) await sleep(20)
  await worker.close()
  return runs.sort()
}

await { write, resume }[step]()
process.exit(0)
