// `node bench/growth.mjs [rows|viewers|jobs|tables ...] [--scale 1]`, after a build: the CPU of each call of
// tables in two stores, one with ten times the rows, viewers, jobs or tables of the other. It includes the node's CPU.
// A call whose result grows too is counted for each row of that. The bench marks a cost that grows over 2.5 times.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { createNode } from '../dist/index.js'
import { indexed, openTables, queue, table } from '../dist/tables/index.js'
import { exportTables, noTotals } from '../dist/tables/tools/export.js'
import { Importer } from '../dist/tables/tools/import.js'
import { Inspector } from '../dist/tables/tools/inspector.js'
import { report } from './support/report.mjs'

const RATIO_MAX = 2.5
/**
 * The stores take turns, each until it has used so much CPU. The cheapest turn counts, since the compiler and
 * checkpoints add to some.
 */
const [TURNS, TURN_MICROS] = [10, 20_000]
const PATIENT = { timeoutMs: 600_000 }
const DAY_MS = 86_400_000
const INDEXES = { email: { on: ['email'], unique: true }, team: { on: ['team', 'n'] } }
const KINDS = {
  rows: [5_000, rowCalls],
  viewers: [1_000, viewerCalls],
  jobs: [1_000, jobCalls],
  tables: [30, tableCalls],
}

const times = (length, make) => Array.from({ length }, (_, at) => make(at))
const together = (length, work) => Promise.all(times(length, work))
const idOf = (n) => `u${String(n).padStart(8, '0')}`
const emailOf = (n) => `${Math.imul(n + 1, 2_654_435_761) >>> 0}@example.org`
const userOf = (n) => ({ email: emailOf(n), team: n % 10, n, visits: 0 })
/** Passes all numbers below `size` in no order. */
const scattered = (n, size) => (n * 15_485_863) % size
/** `work` gets a new number each time, and has this many rows in its result. */
const repeated = (call, work, rows = 1) => ({ call, work, rows, isRepeated: true })
const single = (call, work, rows) => ({ call, work, rows, isRepeated: false })

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { scale: { type: 'string', default: '1' } },
})
assert(Number(values.scale) >= 0.05, '--scale must be at least 0.05')
for (const name of positionals) assert(name in KINDS, `expected one of ${Object.keys(KINDS)}`)
const scratch = mkdtempSync(join(tmpdir(), 'quorate-growth-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true }))
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(2))

for (const grows of positionals.length > 0 ? positionals : Object.keys(KINDS)) await compare(grows)

async function compare(grows) {
  const [base, callsOf] = KINDS[grows]
  const from = Math.round(base * Number(values.scale))
  const sizes = [from, from, 10 * from]
  const nodes = await together(3, (at) => createNode({ dataDir: join(scratch, grows + at) }))
  const sides = nodes.map((node, at) => callsOf(node, sizes[at]))
  console.log(`µs of CPU with ${from} and ${10 * from} ${grows}`)
  for (;;) {
    const [spare, ...pair] = await together(3, async (at) => (await sides[at].next()).value)
    if (spare === undefined) break
    // A third store warms the code of a call that runs once, or the small store would pay for the compiler.
    if (!spare.isRepeated) await spare.work()
    const [smallMicros, largeMicros] = await measure(pair)
    report({ call: spare.call, grows, from, to: 10 * from, smallMicros, largeMicros })
    const ratio = largeMicros / smallMicros
    const cells = [smallMicros, largeMicros, ratio].map((n) => n.toFixed(1).padStart(9))
    const line = `  ${spare.call.padEnd(48)}${cells.join('')}`
    console.log(ratio > RATIO_MAX ? `${line}  grows with the ${grows}` : line)
  }
  for (const node of nodes) await node.close()
}

async function measure(pair) {
  const { isRepeated } = pair[0]
  const sides = pair.map((step) => ({ ...step, calls: 0, costs: [] }))
  for (let turn = 0; turn < (isRepeated ? TURNS : 1); turn++)
    for (const side of turn % 2 === 0 ? sides : sides.toReversed()) {
      const [began, before] = [cpuMicros(), side.calls]
      do await side.work(++side.calls)
      while (isRepeated && cpuMicros() - began < TURN_MICROS * Math.min(1, Number(values.scale)))
      side.costs.push((cpuMicros() - began) / (side.calls - before) / side.rows)
    }
  return sides.map(({ costs }) => Number(Math.min(...costs).toPrecision(3)))
}

function cpuMicros() {
  const { user, system } = process.cpuUsage()
  return user + system
}

async function fill(db, count, add) {
  for (let from = 0; from < count; from += 500)
    await db.write((tx) => times(Math.min(500, count - from), (at) => add(tx, from + at)), PATIENT)
}

async function lengthOf(items) {
  let length = 0
  for await (const _ of items) length++
  return length
}

async function firstResult(db, query, options) {
  for await (const result of db.watch(query, options)) return result
}

/** `after` resolves once `tick` has been called so many more times. */
function counter() {
  let [left, done] = [0, () => {}]
  return {
    tick: () => --left === 0 && done(),
    after(count, work) {
      left = count
      const counted = new Promise((resolve) => {
        done = resolve
      })
      return Promise.all([counted, work()])
    },
  }
}

/** The calls on some rows of the indexed table `users`, which has `size` of them. */
function* shortCalls(db, size) {
  const read = (call, query, isRight = Boolean) =>
    repeated(call, async (n) =>
      assert(isRight(await db.read(({ users }) => query(users, scattered(n, size - 20))))),
    )
  const write = (call, change, optionsOf = () => ({})) =>
    repeated(call, (n) =>
      db.write(({ users }) => change(users, scattered(n, size), n), optionsOf(n)),
    )
  const visit = (users, n, visits) => users.update(idOf(n), { visits })
  const isPage = (rows) => rows.length === 20
  yield read('get', (users, n) => users.get(idOf(n)))
  yield read('list of 20', (users, n) => users.list({ gte: idOf(n), limit: 20 }), isPage)
  yield read('count', (users) => users.count())
  yield read('get by index', (users, n) => users.by.email.get(emailOf(n)))
  yield read(
    'list of 20 by index',
    (users, n) => users.by.team.list({ prefix: [n % 10], reverse: true, limit: 20 }),
    isPage,
  )
  yield read('count by index', (users, n) => users.by.team.count({ prefix: [n % 10] }))
  yield write('set', (users, n) => users.set(idOf(n), userOf(n)))
  yield write('update', visit)
  yield write('update with once', visit, (n) => ({ once: `visit ${n}` }))
  yield write('update after a count', async (users, n) => visit(users, n, await users.count()))
  yield write('update of 150 scattered rows', (users, n, visits) =>
    together(150, (at) => visit(users, scattered(n + at, size), visits)),
  )
  yield repeated('insert with ttlMs, and delete', async (n) => {
    await db.write(({ users }) => users.set(idOf(size + n), userOf(size + n), { ttlMs: DAY_MS }))
    await db.write(({ users }) => users.delete(idOf(size + n)))
  })
  yield repeated('watch, its first result', () =>
    firstResult(db, ({ users }) => users.get(idOf(0))),
  )
  yield repeated('metrics', () => db.metrics())
}

async function* rowCalls(node, size) {
  const whole = (call, work) =>
    single(`${call}, for each row`, async () => assert.equal(await work(), size), size)
  const tools = new Inspector(node.client, {})
  yield whole('unsorted import', async () => {
    const importer = new Importer(tools, PATIENT)
    for (let line = 1; line <= size; line++) {
      const n = scattered(line, size)
      const [path, text] = [`users/${idOf(n)}`, JSON.stringify({ row: userOf(n) })]
      if (importer.add(line, { type: 'rows', name: 'users', path, text })) await importer.flush()
    }
    await importer.flush()
    return importer.totals.rows
  })
  yield whole('export', async () => {
    const options = { ...PATIENT, totals: noTotals(), onForeign: assert.fail }
    await lengthOf(exportTables(tools, node.client, await tools.overview(), options))
    return options.totals.rows
  })
  await tools.close()
  let db
  yield whole('filling two indexes', () => {
    db = openTables(node, { users: indexed(table(), INDEXES) })
    return db.read(
      async ({ users }) => (await users.by.email.count()) && users.by.team.count(),
      PATIENT,
    )
  })
  yield* shortCalls(db, size)
  yield whole('each', () => lengthOf(db.each('users')))
  yield whole('verifyIndex', async () => (await db.verifyIndex('users', 'email', PATIENT)).rows)
  await db.close()
  db = openTables(node, { users: table() })
  yield whole('dropping two indexes', async () => {
    for (const name in INDEXES) assert(await db.dropIndex('users', name, PATIENT))
    return size
  })
  const change = (user) => ({ ...user, isActive: true })
  yield whole('rewrite', async () => (await db.rewrite('users', { change })).changed)
  yield whole('clear', () => db.clear('users'))
  yield repeated('list after clear', () => db.read(({ users }) => users.list({ limit: 20 })))
  await db.close()
}

async function* viewerCalls(node, size) {
  const queries = {
    'a row': (n) => [({ notes }) => notes.get([n, 0])],
    'a list': (n) => [({ notes }) => notes.list({ prefix: [n], limit: 20 })],
    'a shared query': () => [({ notes }) => notes.get([0, 0]), { share: 'first' }],
  }
  for (const [what, queryOf] of Object.entries(queries)) {
    const db = openTables(node, { notes: table() })
    const { tick, after } = counter()
    const follow = async (query) => {
      for await (const _ of db.watch(...query)) tick()
    }
    await after(size + 1, () => {
      times(size, (n) => follow(queryOf(n)))
      follow([({ notes }) => notes.get('last')])
    })
    yield repeated(`watch of ${what}, its first result`, (n) =>
      firstResult(db, ...queryOf(size + n)),
    )
    // Once the last change has reached its viewer, those before it are worked off.
    const others = (n) =>
      db.write(({ notes }) => {
        times(49, (at) => notes.set([-1, at], n))
        notes.set('last', n)
      })
    yield repeated(`change that no viewer of ${what} sees`, (n) => after(1, () => others(n)), 50)
    const shown = queryOf(0).length > 1 ? size : 1
    const seen = (n) => after(shown, () => db.write(({ notes }) => notes.set([0, 0], n)))
    yield repeated(`change of ${what}, for each result`, seen, shown)
    await db.close()
  }
}

/** So many jobs wait, and as many are delayed. */
async function* jobCalls(node, size) {
  const db = openTables(node, { mail: queue() })
  const later = (n) => ({ id: `later${n}`, at: new Date(Date.now() + DAY_MS + n) })
  const read = (call, query) => repeated(call, (n) => db.read(({ mail }) => query(mail, n)))
  await fill(db, size, ({ mail }, n) => [mail.add(n, { id: idOf(n) }), mail.add(n, later(n))])
  yield repeated('add, and cancel', async (n) => {
    const id = await db.write(({ mail }) => mail.add(n))
    await db.write(({ mail }) => mail.cancel(id))
  })
  yield read('has', async (mail, n) => assert(await mail.has(idOf(scattered(n, size)))))
  yield read('counts', async (mail) => assert.equal((await mail.counts()).waiting, size))
  for (const state of ['waiting', 'delayed'])
    yield read(`list of 20 ${state} jobs`, (mail) => mail.list({ state, limit: 20 }))
  yield repeated('watch of counts, its first result', () =>
    firstResult(db, ({ mail }) => mail.counts()),
  )
  yield repeated('metrics', () => db.metrics())
  yield repeated('cron, crons and removeCron', async () => {
    const worker = db.cron('yearly', '0 0 1 1 *', () => {})
    assert.equal((await db.crons()).length, 1)
    await worker.close()
    await db.removeCron('yearly')
  })
  await db.close()

  // One job in ten fails, and is dead then.
  const { tick, after } = counter()
  const onError = (error) => assert.equal(error.kind, 'JobDead')
  const worked = openTables(node, { mail: queue() }, { onError })
  const handler = (n) => {
    tick()
    if (n % 10 === 0) throw new Error('undeliverable')
  }
  const start = () =>
    worked.work('mail', handler, { concurrency: 64, attempts: 1, claimMs: 600_000 })
  yield single('work, for each job', () => after(size, start), size)
  yield repeated('add, and run', () => after(1, () => worked.write(({ mail }) => mail.add(1))))
  yield repeated('list of 20 dead jobs', () => worked.read(({ mail }) => mail.dead({ limit: 20 })))
  const retry = async () => {
    while (!(await worked.write(({ mail }) => mail.retry(idOf(0)))));
  }
  yield repeated('retry, and run', () => after(1, retry))
  await worked.close()
}

/** Each further table has a row, a unique index and a live query. */
async function* tableCalls(node, size) {
  const names = times(size, (n) => `table${n}`)
  const others = names.map((name) => [name, indexed(table(), { email: INDEXES.email })])
  const layout = { ...Object.fromEntries(others), users: indexed(table(), INDEXES), plain: table() }
  let db
  const open = () => {
    db = openTables(node, layout)
    return db.read(({ users }) => users.by.team.count(), PATIENT)
  }
  yield single('first openTables, for each index', open, size + 2)
  await fill(db, 1_000, ({ users }, n) => users.set(idOf(n), userOf(n)))
  await together(size, async (n) => {
    await db.write((tx) => tx[names[n]].set('a', userOf(n)), PATIENT)
    await db.watch((view) => view[names[n]].get('a')).next()
  })
  yield* shortCalls(db, 1_000)
  yield repeated('set without indexes', (n) => db.write(({ plain }) => plain.set('a', n)))
  yield repeated('indexes, for each index', () => db.indexes(), size + 2)
  await db.close()
}
